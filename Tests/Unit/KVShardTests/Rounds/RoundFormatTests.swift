import KVBase
import KVRequests
import KVStorage
import Testing

@testable import KVShard

/// Compares the stored formats of rounds with bytes that were worked out from docs/formats.
struct RoundFormatTests {
    private static let round = RoundID(generation: 300, counter: 2)
    private static let roundBytes: [UInt8] = [0xac, 2, 2]
    private static let slots = [Slot(rawValue: 1), Slot(rawValue: 16_383)]
    private static let writesBytes: [UInt8] = [1, 0xe8, 7, 7, 9, 0, 0, 0, 0, 0, 0, 0, 0, 2, 1, 0xaa]

    private static var writes: WriteSet {
        var writes = WriteSet(time: 1_000, revision: 7, secret: 9)
        writes.requests = [1, 0xaa]
        return writes
    }

    private static let steps: [(step: RoundCommand.Step, number: UInt8, fields: [UInt8])] = [
        (.begin, 0, []),
        (.lock(slots, RowQuery()), 1, [2, 1, 0, 0xff, 0x3f, 0, 0, 0]),
        (.part(number: 4, [5, 6]), 3, [4, 2, 5, 6]),
        (
            .decide([.init(shard: ShardID(3), group: GroupID(2), index: 8, writes: writes)]), 4,
            [1, 3, 2, 8] + writesBytes
        ),
        (.finish(writes), 5, writesBytes),
        (.finish(nil), 5, [0]),
        (.resolve(ShardID(3)), 6, [3]),
    ]

    @Test func `logged steps have their documented bytes`() {
        for (step, number, fields) in Self.steps {
            let bytes: [UInt8] = [43, 0, 0, 0, 0, number] + Self.roundBytes + fields
            #expect(RoundCommand(Self.round, step).batch(in: .ofCoordinator).bytes == bytes)
            #expect(bytes.withUnsafeBytes(RoundCommand.init(request:)) == RoundCommand(Self.round, step))
        }
    }

    @Test func `a step with missing or trailing bytes is refused`() {
        for (_, number, fields) in Self.steps {
            let whole = [number] + Self.roundBytes + fields
            for bytes in whole.indices.map({ Array(whole[..<$0]) }) + [whole + [0]] {
                #expect(throws: DecodingError.self) { try bytes.withUnsafeBytes { try RoundCommand($0) } }
            }
        }
    }

    @Test func `rows have their documented keys and bytes`() throws {
        #expect(RoundRows.lock == [0, 0x6c] && RoundRows.closedRound == [0, 0x67])
        #expect(RoundRows.part(258) == [0, 0x70, 0, 0, 1, 2])
        #expect(RoundRows.decision(for: ShardID(3)) == [0, 0x64, 0, 0, 0, 3])
        #expect(TabletMark.Flags.locked.rawValue == 64)
        let lock = ShardLock(round: Self.round, isHeld: true, partCount: 4, slots: Set(Self.slots))
        let row = Self.roundBytes + [1, 4, 2, 1, 0, 0xff, 0x3f]
        #expect(lock.encoded == row)
        #expect(try row.withUnsafeBytes { try ShardLock($0) } == lock)
        #expect(RoundRows.encode(Self.round) == Self.roundBytes)
        #expect(RoundRows.encode(Self.round, Self.writes) == Self.roundBytes + Self.writesBytes)
    }

    @Test func `a coordinated request has slot 0, and wraps only a request for the executor`() {
        func isAccepted(_ bytes: [UInt8]) -> Bool { bytes.withUnsafeBytes { (try? Request($0)) != nil } }
        var (move, pop) = (RequestBatch(), RequestBatch())
        pop.collection(.lpop, [[1]], tag: 0)
        move.collection(.rpoplpush, [[1], [2]], tag: 0)
        move.makeLastSpanSlots()
        let (header, inner) = ([42, 0, 0, 0, 0] as [UInt8], move.bytes)
        move.coordinateLast()
        #expect(move.bytes == header + inner && isAccepted(move.bytes))
        for bytes in [header, header + pop.bytes, header + move.bytes, [42, 0, 1, 0, 0] + inner] {
            #expect(!isAccepted(bytes))
        }
    }
}
