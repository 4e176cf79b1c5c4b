import KVBase
import KVRequests
import Testing

@testable import KVReplication

@Suite("Sequences that wait for cold keys")
struct ColdSequencesTests {
    private let listener = Listener()

    /// The queue does not decode requests, so a GET stands in for a sequence.
    private func request(_ tag: UInt64, deadline: UInt64 = 100) -> HeldRequest {
        var batch = RequestBatch()
        Array("key".utf8).withUnsafeBytes { batch.get($0, tag: tag) }
        return batch.bytes.withUnsafeBytes { bytes in
            let routed = RoutedRequest(bytes: bytes, item: batch.items[0], shard: ShardID(0), epoch: Epoch(1))
            return HeldRequest(routed, Origin(sink: listener, tag: tag, deadline: deadline))
        }
    }

    @Test func `a cold sequence is queued after its last job, ahead of later programs`() {
        var executor = LeaderExecutor()
        let ticket = executor.addCold(request(1), jobCount: 2) ?? 0
        _ = executor.endWarmingJob(ticket)
        #expect(executor.hasColdSequences && !executor.hasWaiting)
        executor.add(request(2, deadline: 200))
        _ = executor.endWarmingJob(ticket)
        let tags = executor.takeRound(after: nil).map(\.origin.tag)
        #expect(tags == [1, 2])
    }

    @Test func `a sequence that timed out or was given back does not run when its worker returns`() {
        var executor = LeaderExecutor()
        let late = executor.addCold(request(1), jobCount: 1) ?? 0
        let returned = executor.addCold(request(2, deadline: 200), jobCount: 1) ?? 0
        executor.expire(at: 100)
        #expect(listener.heard == [1: .overloaded])
        let tags = executor.takeAll().map(\.origin.tag)
        #expect(tags == [2])
        for ticket in [late, returned] { _ = executor.endWarmingJob(ticket) }
        #expect(!executor.hasColdSequences && !executor.hasWaiting)
    }

    @Test func `cold sequences count against the limit of the queue`() {
        var executor = LeaderExecutor()
        let filler = request(1)
        for _ in 0..<LeaderExecutor.countMax { _ = executor.addCold(filler, jobCount: 1) }
        executor.add(request(2))
        _ = executor.addCold(request(3), jobCount: 1)
        #expect(listener.heard == [2: .overloaded, 3: .overloaded])
    }

    @Test func `a split relocates a cold sequence`() {
        var executor = LeaderExecutor()
        _ = executor.addCold(request(1), jobCount: 1)
        executor.relocate { _ in (shard: ShardID(7), group: GroupID(1), epoch: Epoch(2)) }
        let shards = executor.takeAll().map(\.shard)
        #expect(shards == [ShardID(7)])
    }

    @Test func `few sequences are checked until a cold key is found`() {
        var sampling = ColdKeySampling()
        for _ in 0..<1_000 { _ = sampling.checksNext() }
        let whileWarm = (0..<170).filter { _ in sampling.checksNext() }.count
        sampling.noteColdKey()
        let afterColdKey = (0..<170).filter { _ in sampling.checksNext() }.count
        #expect(whileWarm == 10)
        #expect(afterColdKey == 170)
    }
}
