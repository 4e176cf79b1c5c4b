import KVBase
import KVReplication
import KVRequests
import KVService
import KVShard
import Testing

@testable import KVRouting

@Suite struct JobQueueTests {
    private func job(_ number: UInt64) -> Job {
        var batch = RequestBatch()
        Array("key".utf8).withUnsafeBytes { batch.get($0, tag: number) }
        return Job(
            request: [],
            item: batch.items[0],
            origin: Origin(sink: GatheringSink(count: 1) { _ in }, tag: number, deadline: number),
            keys: KnownKeys(UnsafeRawBufferPointer(start: nil, count: 0), nil),
            isOptional: false,
            seed: number,
            deadline: number,
            lastDeadline: number,
            shards: []
        )
    }

    @Test func `jobs for a silent group are examined once, and keep their place and their deadline`() {
        let locate: ShardLocator = { _ in (ShardID(0), GroupID(1), Epoch(1)) }
        let work = RoundWork(.init(locate: locate, limits: GroupSettings().atomicLimits, time: 0, secret: 0))
        var (queue, examinedCount) = (JobQueue(), 0)
        for number: UInt64 in 1...4 {
            queue.add(job(number))
            _ = queue.takeRound(for: work) { _ in
                examinedCount += 1
                return false
            }
        }
        #expect(examinedCount == 4 && queue.count == 4)
        let late = queue.take { $0.deadline <= 1 }
        #expect(late.map(\.seed) == [1])
        queue.add(job(5))
        queue.reconsiderSkipped()
        let round = queue.takeRound(for: work) { _ in true }
        #expect(round.map(\.seed) == [2, 3, 4, 5] && queue.count == 0)
    }
}
