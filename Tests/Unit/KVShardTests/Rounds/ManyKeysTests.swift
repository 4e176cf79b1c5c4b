import KVBase
import KVRequests
import Testing

@testable import KVShard

/// Adds up the BITCOUNT of its keys, and stops at a reply that is not a number, as a script would.
private struct BitCounter: ProgramRunner {
    let names: [String]

    func run(_ program: UnsafeRawBufferPointer, on keys: any ProgramKeys) -> ProgramOutcome {
        var sum: Int64 = 0
        for name in names {
            var result: CollectionResult?
            RequestBatch.command(.bitcount, name).bytes.withUnsafeBytes {
                keys.serve($0) { if $0.error == nil { result = try? CollectionResult(OwnedReply(copying: $0)) } }
            }
            guard case .integer(let count)? = result else { break }
            sum += count
        }
        return ProgramOutcome(answer: Array("\(sum)".utf8), isCommitted: true)
    }
}

@Suite struct `the passes over many paged keys` {
    private let shards = RoundBench()
    private let keys: [String] = (0..<40).map { "day:\($0)" }

    private var keyList: String { keys.joined(separator: " ") }

    /// Gives each key a string of 100 bytes in pages, with a bit of its own and a common bit.
    private func writeBitmaps() throws {
        for (number, key) in keys.enumerated() {
            let batch = RequestBatch(StringRules(pageSize: StringBench.smallPages)) {
                $0.call(.bitfield, "\(key) SET u1 \(number) 1 SET u1 799 1")
            }
            try shards.write { $0 = batch }
        }
    }

    /// Gives each key an element of its own and 20 common elements.
    private func writeCollections(with command: CollectionCommand) throws {
        let common = (0..<20).map { "\($0)" + String(repeating: "x", count: 60) }.joined(separator: " ")
        for key in keys { try shards.write { $0 = .command(command, "\(key) \(key) \(common)") } }
    }

    private func coordinate(_ command: CollectionCommand, _ line: String) throws -> CollectionResult {
        let replies = try shards.coordinate([.command(command, line, spansSlots: true)])
        let reply: OwnedReply = try #require(replies[0])
        return try CollectionResult(reply)
    }

    @Test func `are few for BITOP`() throws {
        try writeBitmaps()
        #expect(try coordinate(.bitop, "OR all \(keyList)") == .integer(100))
        #expect(shards.passCount > 1 && shards.passCount <= 6)
        #expect(try coordinate(.bitcount, "all") == .integer(41))
    }

    @Test(arguments: [false, true]) func `are few for sets`(isUnion: Bool) throws {
        try writeCollections(with: .sadd)
        let result = try coordinate(isUnion ? .sunionstore : .sinterstore, "all \(keyList)")
        let count: Int64 = isUnion ? 60 : 20
        #expect(result == .integer(count))
        #expect(shards.passCount <= 8)
    }

    @Test func `are few for a script that computes with each reply`() throws {
        try writeBitmaps()
        let program = RequestBatch { $0.program([], key: .empty, tag: 0) }
        let replies = try shards.coordinate([program], runner: BitCounter(names: keys))
        #expect(replies[0]?.value == Array("80".utf8))
        #expect(shards.passCount <= 16)
    }

    @Test func `do not fetch the lists that a pop leaves alone`() throws {
        try writeCollections(with: .rpush)
        _ = try coordinate(.lmpop, "40 \(keyList) LEFT")
        #expect(shards.fetchedBytes < 40 * 20 * 60)
    }

    @Test func `fetch one key after the other if speculation is forbidden`() throws {
        try writeBitmaps()
        shards.speculation = .forbidden
        let line = "OR all " + keys.prefix(10).joined(separator: " ")
        #expect(try coordinate(.bitop, line) == .integer(100))
        #expect(shards.passCount > 10)
    }
}
