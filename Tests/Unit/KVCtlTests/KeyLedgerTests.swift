import KVBase
import Testing

@testable import kvctl

struct KeyLedgerTests {
    private static func staleKeys(of ledger: KeyLedger) throws -> Set<[UInt8]> {
        var keys: Set<[UInt8]> = []
        while ledger.hasStaleKeys { keys.formUnion(try ledger.takeStaleKeys()) }
        return keys
    }

    @Test(arguments: [false, true]) func `the keys that a new copy did not overwrite are stale`(isBySlot: Bool) throws {
        let ledger = KeyLedger(isBySlot: isBySlot)
        let (kept, lost, deleted) = (Array("kept".utf8), Array("lost".utf8), Array("deleted".utf8))
        for key in [kept, lost, deleted, []] { try ledger.noteWrite(of: key) }
        try ledger.noteDeletion(of: deleted)
        let generation = ledger.beginGeneration()
        try ledger.noteWrite(of: kept)
        ledger.markStale(0..<Slot.count, before: generation)
        #expect(try Self.staleKeys(of: ledger) == [lost, []])
    }

    @Test func `a first copy leaves nothing to look through`() throws {
        let ledger = KeyLedger(isBySlot: false)
        let generation = ledger.beginGeneration()
        try ledger.noteWrite(of: [1])
        ledger.markStale(0..<Slot.count, before: generation)
        #expect(!ledger.hasStaleKeys)
    }

    @Test func `only the keys of the marked slots are stale, even if their bucket is in a file`() throws {
        let ledger = KeyLedger(isBySlot: true)
        // The tag bar is in slot 5061, and foo in slot 12182. The names fill several pieces of the file.
        let padding = String(repeating: "x", count: 1_000)
        let moved = Set((0..<700).map { Array("{bar}\($0)\(padding)".utf8) })
        for key in moved.union([Array("foo".utf8)]) { try ledger.noteWrite(of: key) }
        ledger.markStale([5_061, 12_181], before: ledger.beginGeneration())
        #expect(try Self.staleKeys(of: ledger) == moved)
    }

    @Test func `keys that share a hash tag are taken in small batches`() throws {
        let ledger = KeyLedger(isBySlot: true, slackRecords: 10)
        let keys = Set((0..<3_000).map { Array("{bar}\($0)".utf8) })
        for key in keys.union([Array("foo".utf8)]) { try ledger.noteWrite(of: key) }
        ledger.markStale([5_061], before: ledger.beginGeneration())
        var batches: [[[UInt8]]] = []
        while ledger.hasStaleKeys { batches.append(try ledger.takeStaleKeys()) }
        #expect(batches.allSatisfy { $0.count < 200 })
        #expect(Set(batches.joined()) == keys)
    }

    @Test func `stale keys are still found after their slot has become crowded`() throws {
        let ledger = KeyLedger(isBySlot: true, slackRecords: 10)
        let keys = (0..<1_000).map { Array("{bar}\($0)".utf8) }
        for key in keys[..<40] { try ledger.noteWrite(of: key) }
        ledger.markStale([5_061], before: ledger.beginGeneration())
        try ledger.noteDeletion(of: keys[0])
        for key in keys[30...] { try ledger.noteWrite(of: key) }
        #expect(try Self.staleKeys(of: ledger) == Set(keys[1..<30]))
    }

    @Test func `keys that come and go do not fill the ledger`() throws {
        let ledger = KeyLedger(isBySlot: true, slackRecords: 10)
        for key in (0..<500).map({ Array("{job}\($0)".utf8) }) {
            try ledger.noteWrite(of: key)
            try ledger.noteDeletion(of: key)
        }
        #expect(ledger.recordCount <= 12)
    }
}
