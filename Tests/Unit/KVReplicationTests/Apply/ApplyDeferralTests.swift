import KVBase
import KVRequests
import KVShard
import Testing

@testable import KVReplication

@Suite("A follower's run of entries")
struct ApplyDeferralTests {
    private func entry(_ kind: EntryKind = .commands, _ payload: [UInt8] = []) -> Entry {
        Entry(index: 1, term: 1, kind: kind, time: 0, checksum: 0, payload: payload)
    }

    private func pipeline(_ entries: [Entry]) -> ApplyPipeline {
        var pipeline = ApplyPipeline()
        pipeline.append(entries)
        return pipeline
    }

    @Test func `ends with the sixteenth entry`() {
        #expect(pipeline(Array(repeating: entry(), count: 15)).deferral.mayWait)
        #expect(!pipeline(Array(repeating: entry(), count: 16)).deferral.mayWait)
    }

    @Test func `ends at 32 KiB`() {
        let large = entry(.commands, Array(repeating: 0, count: 16_384))
        #expect(pipeline([large]).deferral.mayWait)
        #expect(!pipeline([large, large]).deferral.mayWait)
    }

    @Test func `ends with a new term, a configuration or a shard order, whatever follows`() {
        var order = EntryBuilder()
        order.append(ShardOrder.freeze, shard: ShardID(0), epoch: Epoch(2))
        for urgent in [entry(.empty), entry(.configuration), entry(.commands, order.payload)] {
            #expect(!pipeline([entry(), urgent, entry()]).deferral.mayWait)
        }
    }

    @Test func `ends at a tick, and the next run begins once all entries are applied`() {
        var pipeline = pipeline([entry(), entry()])
        pipeline.deferral.tick(1)
        pipeline.removeFirst()
        #expect(!pipeline.deferral.mayWait)
        pipeline.removeFirst()
        pipeline.deferral.tick(1)
        pipeline.append([entry()])
        #expect(pipeline.deferral.mayWait)
    }

    @Test func `does not include the entries that a snapshot has replaced`() {
        var pipeline = pipeline([entry(.configuration)])
        pipeline.discardEntries()
        pipeline.append([entry()])
        #expect(pipeline.deferral.mayWait)
    }

    @Test(arguments: [9, 10])
    func `does not form within ten ticks of a stale read`(ticks: Int) {
        var deferral = ApplyDeferral()
        deferral.noteStaleRead()
        deferral.tick(ticks)
        deferral.add(entry())
        #expect(deferral.mayWait == (ticks == 10))
    }
}
