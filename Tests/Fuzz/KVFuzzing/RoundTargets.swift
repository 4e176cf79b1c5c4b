import KVBase
import KVRequests

@testable import KVShard

/// Fuzzes the steps, grants and rows of transactions across groups; every decoder gets every input.
enum RoundTargets {
    static let all = [FuzzTarget(name: "rounds", seeds: seeds, run: read)]

    private static func read(_ bytes: UnsafeRawBufferPointer) {
        if let command = try? RoundCommand(bytes) {
            let again = command.batch(in: .ofCoordinator).bytes.withUnsafeBytes(RoundCommand.init(request:))
            require(again == command, "encoding changes a step")
        }
        if let lock = try? ShardLock(bytes) {
            require((try? lock.encoded.withUnsafeBytes({ try ShardLock($0) })) == lock, "encoding changes a lock")
        }
        if let grant = try? Grant(bytes).encoded {
            require((try? grant.withUnsafeBytes({ try Grant($0) }))?.encoded == grant, "encoding changes a grant")
        }
        if let (round, writes) = try? RoundRows.decode(bytes) {
            let again = try? RoundRows.encode(round, writes).withUnsafeBytes({ try RoundRows.decode($0) })
            require(again?.round == round && again?.writes == writes, "encoding changes a decision")
            writes?.requests.withUnsafeBytes { consume(try? Request.requests(ofTransaction: $0).count) }
        }
    }

    private static func seeds() -> [[UInt8]] {
        let (round, slots) = (RoundID(generation: 300, counter: 2), [Slot(rawValue: 1), Slot(rawValue: 16_383)])
        var (push, writes, query) = (RequestBatch(), WriteSet(time: 5_000, revision: 7, secret: 9), RowQuery())
        push.collection(.rpush, [[1], [2]], tag: 0)
        writes.requests.append(lengthPrefixed: push.bytes)
        (query.rowKeys, query.requests) = ([[1, 1]], [push.bytes])
        query.stretches = [RowQuery.Stretch(lower: [1], upper: [2], bytesMax: 4_096)]
        let shares = [writes, nil].map {
            RoundCommand.Share(shard: ShardID(3), group: GroupID(2), index: 8, writes: $0)
        }
        let steps: [RoundCommand.Step] = [
            .begin, .lock(slots, query), .fetch(slots, query), .part(number: 1, push.bytes), .decide(shares),
            .finish(writes), .finish(nil), .resolve(ShardID(3)),
        ]
        var grant = Grant(stamp: .init(group: GroupID(2), index: 8, revision: 7, time: 5_000, millisecondsAhead: 1))
        grant.rows = [([1, 1], [0, 7, 2]), ([1, 2], nil)]
        grant.stretches = [([2], grant.rows)]
        let lock = ShardLock(round: round, isHeld: true, partCount: 1, slots: Set(slots))
        // A request's fields follow its header of five bytes.
        return steps.map { Array(RoundCommand(round, $0).batch(in: .ofCoordinator).bytes.dropFirst(5)) }
            + [grant.encoded, lock.encoded, RoundRows.encode(round), RoundRows.encode(round, writes)]
    }
}
