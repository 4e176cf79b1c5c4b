import KVBase
import KVCollections
import KVRequests

@testable import KVShard

/// Fuzzes the requests nested in leader executor requests and in claims, and the rows that the executor logs.
enum ExecutorTargets {
    static let all = [
        FuzzTarget(
            name: "executor-requests",
            seeds: { requestSeeds() + sequenceSeeds() + rowSeeds() + [partsSeed] },
            run: read
        )
    ]

    private static func read(_ bytes: UnsafeRawBufferPointer) {
        let logged = try? Request(bytes, from: .logged)
        if case .rows(let fields)? = logged?.body {
            try? LoggedRows.forEachKey(in: fields) { consume($0.count) }
            consume(try? LoggedRows(fields, in: Slot(rawValue: 1)).changes.keys.count)
        }
        if case .runParts(let fields)? = logged?.body { consume(try? LoggedParts(fields, in: Slot(rawValue: 1)).count) }
        consume(SpaceUse(of: bytes).fits(.bookkeeping))
        var batch = RequestBatch()
        guard (try? batch.append(encoded: bytes, tag: 0, consistency: .linearizable, joinsPrevious: false)) != nil
        else { return }
        require(logged != nil, "a request is accepted that no replica could apply")
        require(!batch.items[0].operation.isInternal, "a client has sent an internal request")
        consume(Request.isForExecutor(bytes, batch.items[0].operation))
        if case .coordinated(let inner)? = logged?.body {
            require((try? Request(inner)) != nil, "the coordinator gets a request that it cannot decode")
            consume(KnownKeys(inner, nil).all.count)
        }
        if case .sequence(let jobs)? = logged?.body {
            let decoded = try? Request.requests(ofTransaction: jobs)
            require(decoded?.allSatisfy { $0.operation.mayBeInSequence } == true, "a sequence has an invalid job")
            consume(KnownKeys(bytes, nil).all.count)
        }
        guard let moved = Request.movingMoments(of: bytes, by: 1_000) else { return }
        require(
            moved.withUnsafeBytes { (try? Request($0, from: .logged)) != nil },
            "moving its moments spoils a request"
        )
    }

    private static func sequenceSeeds() -> [[UInt8]] {
        var batch = RequestBatch()
        [UInt8(1)].withUnsafeBytes { key in
            batch.put(key, key, tag: 0)
            batch.get(key, tag: 0)
            batch.joinForExecutor(from: 0, tag: 0)
            batch.program([3, 4], key: key, tag: 0)
        }
        batch.collection(.lpop, [[1]], tag: 0)
        batch.joinAsSequence()
        let plain = batch.bytes
        batch.coordinateLast()
        return [plain, batch.bytes]
    }

    private static func requestSeeds() -> [[UInt8]] {
        let stamp = ClaimStamp(client: 1, sequence: 300)
        var batch = RequestBatch()
        func move() {
            batch.collection(.rpoplpush, [[1], [2]], tag: 0)
            batch.makeLastSpanSlots()
        }
        [UInt8(1)].withUnsafeBytes { key in
            batch.check(key, .version(7), tag: 0)
            batch.put(key, key, tag: 0, expiry: .at(milliseconds: 5_000))
            batch.program([3, 4], key: key, tag: 0)
        }
        move()
        batch.joinAcrossSlots(from: 0, tag: 0)
        move()
        batch.claimLast(stamp)
        move()
        batch.coordinateLast()
        move()
        batch.claimLast(stamp)
        batch.coordinateLast()
        batch.collection(.lpop, [[1]], tag: 0)
        batch.claimLast(stamp)
        batch.settle(stamp, as: Reply(.absent), in: Slot(rawValue: 1), tag: 0)
        batch.clear(.all, Slot(rawValue: 1), tag: 0)
        for key: UInt8 in [1, 2] { [key].withUnsafeBytes { batch.get($0, tag: 0) } }
        let view = batch.groupRead(of: batch.items.suffix(2))
        return batch.items.map { Array(batch.bytes[Int($0.offset)...].prefix(Int($0.length))) } + [view.bytes]
    }

    private static var partsSeed: [UInt8] {
        let head = PageKey(slot: Slot(rawValue: 1), id: 1 << 63, part: .head)
        return LoggedParts(head: head, count: 200, secret: 3, stagedBytes: 50 << 20).request
    }

    private static func rowSeeds() -> [[UInt8]] {
        let key: [UInt8] = [1]
        var changes = RowChanges()
        changes.keys = [(key[...], nil), (key[...], KeyRow(kind: .string, expiresAt: 9, bytes: [2, 3]))]
        for (number, page) in [nil, [UInt8(4), 5]].enumerated() {
            changes.pages.set(PageKey(slot: Slot(key: key), id: 6, part: .bucket, number: UInt64(number)), to: page)
        }
        key.withUnsafeBytes { changes.events.append(.del, $0) }
        changes.idsUsed = 1
        return LoggedRows.requests(for: changes, revision: 5)
    }
}
