import KVBase
import KVRequests
import Testing

@testable import KVReplication

@Suite("Reads of a leader on their way")
struct PendingReadsTests {
    private let listener = Listener()

    private func add(_ reads: inout PendingReads, tag: UInt64, deadline: UInt64) {
        var batch = RequestBatch()
        Array("key".utf8).withUnsafeBytes { batch.get($0, tag: tag) }
        batch.bytes.withUnsafeBytes { bytes in
            reads.add(
                RoutedRequest(bytes: bytes, item: batch.items[0], shard: ShardID(0), epoch: Epoch(1)),
                origin: Origin(sink: listener, tag: tag, deadline: deadline),
                isLeased: false
            )
        }
    }

    @Test func `a read is told when its time is up, whether it waits for the others or for what it must see`() {
        var reads = PendingReads()
        add(&reads, tag: 1, deadline: 100)
        let confirmed = reads.beginRound(now: 0)
        reads.confirm(confirmed, at: 7, now: 1)
        add(&reads, tag: 2, deadline: 200)
        _ = reads.beginRound(now: 2)
        add(&reads, tag: 3, deadline: 300)
        let last = reads.beginRound(now: 3)
        reads.confirm(last, at: 8, now: 4)
        reads.expire(at: 99)
        #expect(listener.heard == [:])
        reads.expire(at: 200)
        #expect(listener.heard == [1: .timeout, 2: .timeout])
        #expect(reads.count == 1)
        #expect(reads.takeServable(applied: 8)?.items.map(\.origin.tag) == [3])
    }

    @Test func `a backlog of reads is served in order, without copying it in every turn`() {
        var (reads, served, copiedCount) = (PendingReads(), [UInt64](), 0)
        for tag: UInt64 in 0..<10_000 { add(&reads, tag: tag, deadline: 100) }
        let round = reads.beginRound(now: 0)
        reads.confirm(round, at: 7, now: 1)
        while var batch = reads.takeServable(applied: 7) {
            let rest = batch.serve { _, origin in
                served.append(origin.tag)
                return !served.count.isMultiple(of: 256)
            }
            guard let rest else { continue }
            copiedCount += rest.items.count
            reads.putBack(rest)
        }
        #expect(served == Array(0..<10_000) && reads.count == 0)
        #expect(copiedCount < 20_000)
    }

    @Test func `a read that finds its key expired does not go by a time that was proposed before`() {
        var reads = ExpiryReads()
        func add(tag: UInt64, deadline: UInt64) {
            var batch = RequestBatch()
            batch.collection(.hget, [[1], [2]], tag: tag)
            batch.bytes.withUnsafeBytes { bytes in
                let request = RoutedRequest(bytes: bytes, item: batch.items[0], shard: ShardID(0), epoch: Epoch(1))
                reads.append(HeldRequest(request, Origin(sink: listener, tag: tag, deadline: deadline)))
            }
        }
        add(tag: 1, deadline: 100)
        add(tag: 2, deadline: 200)
        reads.timeProposed(at: 7)
        add(tag: 3, deadline: 300)
        #expect(reads.takeLate(at: 100).map(\.origin.tag) == [1])
        #expect(reads.takeCovered().map(\.origin.tag) == [2])
        #expect(!reads.isTimeLogged(applied: 7) && reads.entryToPropose != nil)
        reads.timeProposed(at: 8)
        #expect(reads.takeCovered().map(\.origin.tag) == [3])
    }

    @Test func `reads that a turn had no room for are the next, in their order`() throws {
        var reads = PendingReads()
        for tag in 1...5 { add(&reads, tag: UInt64(tag), deadline: 100) }
        reads.confirm(reads.beginRound(now: 0), at: 7, now: 1)
        add(&reads, tag: 6, deadline: 100)
        reads.confirm(reads.beginRound(now: 2), at: 7, now: 3)
        var served: [[UInt64]] = []
        while var batch = reads.takeServable(applied: 7) {
            var turn: [UInt64] = []
            let rest = batch.serve { _, origin in
                turn.append(origin.tag)
                return turn.count < 2
            }
            #expect(batch.items.map(\.origin.tag) == turn)
            served.append(turn)
            if let rest { reads.putBack(rest) }
            #expect(reads.count == 6 - served.joined().count)
        }
        #expect(served == [[1, 2], [3, 4], [5], [6]])
    }
}
