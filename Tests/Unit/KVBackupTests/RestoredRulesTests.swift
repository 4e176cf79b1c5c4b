import KVBase
import KVInspection
import KVRestore
import KVService
import Testing

@testable import KVBackup

/// The backup ends at 10 seconds, and its log at 16.
@Suite struct `the eviction rules of a restored cluster` {
    private let saved: SavedBackup
    private var folder: BackupFolder { BackupFolder(saved.disk, SavedBackup.path) }

    init() throws {
        saved = try SavedBackup()
        try folder.writeClusterState(Self.state(limit: 100))
    }

    private static func state(limit: UInt64) -> [UInt8] {
        var (state, settings) = (SavedClusterState(), StoredSettings())
        settings.set("limits.connections", to: "\(limit)")
        (state.eviction[.general], state.settings) = (EvictionRule(.allKeysLRU, bytesMax: limit), settings.encoded)
        return state.encoded
    }

    private func see(limit: UInt64, since sinceMs: UInt64?, afterIndex index: UInt64 = 16) throws {
        let mark = LogMark(timeMs: index * 1_000 + 500, indexes: [1: index])
        try folder.note(StateSighting(Self.state(limit: limit), rulesSinceMs: sinceMs, at: mark))
    }

    private func limits(_ ends: WALReplay.ReplayEnd?...) throws -> [UInt64?] {
        try ends.map { try saved.copy(seed: 2).restore(until: $0).state?.eviction[.general]?.bytesMax }
    }

    @Test func `are those of the restored point, and evict nothing if that is unknown`() throws {
        try see(limit: 100, since: 1, afterIndex: 12)
        try see(limit: 900, since: 14_500)
        #expect(try limits(nil, .time(12_000), .index(11)) == [100, 100, 100])
        #expect(try limits(.time(14_000), .index(14)) == [0, 0])
        #expect(try limits(.time(14_500), .index(15), .committed) == [900, 900, 900])
    }

    @Test func `evict nothing if they were changed and then changed back`() throws {
        try see(limit: 100, since: 15_500)
        #expect(try limits(.time(15_000), .committed) == [0, 100])
    }

    @Test(arguments: [false, true]) func `evict nothing if the log is newer than they are`(wereSeen: Bool) throws {
        if wereSeen { try see(limit: 100, since: 1, afterIndex: 12) }
        #expect(try limits(nil, .committed) == [100, 0])
        #expect(try saved.restore(until: .committed).warnings.last?.contains("CONFIG SET maxmemory 100") == true)
    }

    @Test func `are compared if an older node does not say when they changed`() throws {
        try see(limit: 100, since: nil, afterIndex: 12)
        try see(limit: 900, since: nil)
        #expect(try limits(.time(12_000), .time(15_000), .committed) == [100, 0, 900])
    }

    @Test func `come with the later settings, which are stored once`() throws {
        for index: UInt64 in [12, 16] { try see(limit: 900, since: 1, afterIndex: index) }
        #expect(try folder.logIndex()?.states?.count == 1)
        #expect(try saved.restore(until: .committed).state?.summary.settings == ["limits.connections": "900"])
    }
}
