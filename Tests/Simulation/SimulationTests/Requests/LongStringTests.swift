import KVBase
import KVNode
import KVRequests
import KVService
import KVSimulation
import Testing

@testable import KVClusterSimulation

/// Plays the rare moments of uploads and downloads as fixed steps, with and without their planted bugs.
struct LongStringTests {
    @Test func `a download keeps its snapshot while the key is edited, deleted and collected`() throws {
        let stage = try LongStringStage()
        try stage.store(LongStringStage.first)
        let download = try stage.open()
        try stage.edit()
        _ = try stage.placed.submit(RequestBatch([.delete(LongStringStage.key)]), at: stage.client)[0].get()
        #expect(try stage.placed.auditCollections()[.orphanedPage, default: 0] > 0)
        #expect(try stage.finish(download) == LongStringStage.first)
    }

    @Test func `a read in the log keeps the value that it found between the writes of its entry`() throws {
        let stage = try LongStringStage()
        try stage.store(LongStringStage.first)
        let download = try stage.openInLog(between: (Array("before".utf8), Array("after".utf8)))
        _ = try stage.placed.submit(RequestBatch([.delete(LongStringStage.key)]), at: stage.client)[0].get()
        _ = try stage.placed.auditCollections()
        #expect(try stage.finish(download) == Array("before".utf8) + LongStringStage.first.dropFirst(6))
    }

    @Test func `a download without a snapshot mixes two values`() throws {
        let stage = try LongStringStage([.readsStringWithoutSnapshot])
        try stage.store(LongStringStage.first)
        let download = try stage.open()
        try stage.edit()
        #expect(try stage.finish(download) == LongStringStage.mixed(after: download.firstPart.count))
    }

    @Test func `a download resumes at another replica if its key is unchanged`() throws {
        let stage = try LongStringStage()
        try stage.store(LongStringStage.first)
        let download = try stage.open()
        try stage.crashLeader()
        #expect(try stage.finish(download) == LongStringStage.first)
    }

    @Test(arguments: [false, true]) func `a download that has lost its snapshot fails if its key has changed`(
        isBuggy: Bool
    ) throws {
        let stage = try LongStringStage(isBuggy ? [.resumesChangedString] : [])
        try stage.store(LongStringStage.first)
        let download = try stage.open()
        try stage.edit()
        try stage.crashLeader()
        if isBuggy {
            #expect(try stage.finish(download) == LongStringStage.mixed(after: download.firstPart.count))
        } else {
            #expect(#expect(throws: ServiceError.self) { try stage.finish(download) }?.code == .conflict)
        }
    }

    @Test func `an upload survives a change of leader, and the collector leaves its pages alone`() throws {
        let stage = try LongStringStage()
        try stage.store(LongStringStage.first, midway: stage.crashLeader)
        try stage.placed.run(for: .seconds(10))
        _ = try stage.placed.auditCollections()
        let download = try stage.open()
        #expect(try stage.finish(download) == LongStringStage.first)
    }

    @Test func `the audit notices if an upload keeps the head of its pages`() throws {
        let stage = try LongStringStage([.uploadKeepsHead])
        try stage.store(LongStringStage.first)
        let violation = #expect(throws: SimulationViolation.self) { try stage.placed.auditCollections() }
        #expect(violation?.invariant == "each collection agrees with its pages")
    }
}

/// A cluster with pages of 16 bytes, in which a client at a follower uses one key, and only leaders serve reads.
private struct LongStringStage {
    struct Download {
        let parts: ValueDownload
        let firstPart: [UInt8]
    }

    static let key = "long"
    static let first = (0..<20_000).map { UInt8(1 + $0 % 251) }
    private static let second = first.map { $0 + 1 }

    let placed: ScriptedCluster
    let client: NodeID
    private let group: GroupID
    private let timer: ServiceTimer

    init(_ bugs: PlantedBugs = []) throws {
        let pageSize = try #require(StringPageSize(shift: 4))
        placed = try ScriptedCluster(seed: 1, nodes: 3) {
            ($0.shardCount, $0.limits) = (1, RequestLimits(pageSize: pageSize))
            $0.tablet.memtableBytes = 256 << 10
            ($0.group.followerReads, $0.group.plantedBugs) = (false, bugs)
        }
        group = try #require(placed.cluster.shardMap).locate(Slot(key: Array(Self.key.utf8))).group
        client = NodeID(try placed.leader(of: group).rawValue % 3 + 1)
        timer = ServiceTimer(
            now: { [world = placed.world] in world.now / 1_000_000 },
            after: { [world = placed.world] in world.after($0 * 1_000_000, $1) }
        )
    }

    /// The start of the first value, followed by the rest of the edited value.
    static func mixed(after count: Int) -> [UInt8] { Array(first[..<count] + second[count...]) }

    func crashLeader() throws { placed.crash(try placed.leader(of: group)) }

    /// Uploads a value and writes it; `midway` runs while the first half is being stored.
    func store(_ value: [UInt8], midway: () throws -> Void = {}) throws {
        let (node, key) = (try placed.node(client), Array(Self.key.utf8))
        let upload = try key.withUnsafeBytes { try ValueUpload(for: $0, in: node, owner: 7, timer: timer) }
        value[..<(value.count / 2)].withUnsafeBytes(upload.append)
        try placed.run(for: .milliseconds(5))
        try midway()
        value[(value.count / 2)...].withUnsafeBytes(upload.append)
        if let failure: ServiceError = try placed.ask(client, { upload.finish($1) }) { throw failure }
        var batch = RequestBatch()
        batch.strings = node.stringPolicy
        batch.strings?.uploadOwner = 7
        key.withUnsafeBytes { key in upload.reference.withUnsafeBytes { batch.put(key, $0, tag: 0) } }
        _ = try withExtendedLifetime(upload) { try placed.submit(batch, at: client)[0].get() }
    }

    /// Changes every byte in place, so that the string keeps the identity of its pages.
    func edit() throws {
        var batch = RequestBatch()
        batch.strings = try placed.node(client).stringPolicy
        Array(Self.key.utf8).withUnsafeBytes { key in
            Self.second.withUnsafeBytes { batch.setRange(key, at: 0, $0, tag: 0) }
        }
        _ = try placed.submit(batch, at: client)[0].get()
    }

    /// Opens the string, and reads its first part.
    func open() throws -> Download {
        let node = try placed.node(client)
        var batch = RequestBatch()
        batch.strings = node.stringPolicy
        Array(Self.key.utf8).withUnsafeBytes { batch.get($0, tag: 0, inParts: true) }
        return try begin(try placed.submit(batch, at: client)[0].get())
    }

    /// Like `open`, in one log entry with two writes to the start of the string.
    func openInLog(between edits: (before: [UInt8], after: [UInt8])) throws -> Download {
        var batch = RequestBatch()
        batch.strings = try placed.node(client).stringPolicy
        Array(Self.key.utf8).withUnsafeBytes { key in
            edits.before.withUnsafeBytes { batch.setRange(key, at: 0, $0, tag: 0) }
            batch.get(key, tag: 1, inParts: true)
            _ = batch.joinAsTransaction(from: 1, tag: 1)
            edits.after.withUnsafeBytes { batch.setRange(key, at: 0, $0, tag: 2) }
        }
        return try begin(try placed.submit(batch, at: client)[1].get())
    }

    private func begin(_ reply: OwnedReply) throws -> Download {
        let node = try placed.node(client)
        let parts = try #require(ValueDownload(reply, from: node, consistency: .linearizable, timer: timer))
        return Download(parts: parts, firstPart: try next(of: parts))
    }

    /// Reads the remaining parts, and returns the whole value.
    func finish(_ download: Download) throws -> [UInt8] {
        var bytes = download.firstPart
        while !download.parts.isFinished { bytes += try next(of: download.parts) }
        return bytes
    }

    private func next(of parts: ValueDownload) throws -> [UInt8] {
        Array(try placed.ask(client) { parts.next($1) }.get())
    }
}
