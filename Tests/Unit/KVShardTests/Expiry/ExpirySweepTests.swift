import KVBase
import KVRequests
import KVStorage
import Testing

@testable import KVShard

struct ExpirySweepTests {
    private let shards: [ShardStateMachine<Tablet>.Seed]

    /// Creates a shard with 2 MB of keys that all expire at 2,000 ms.
    init() throws {
        let store = MemoryRowStore()
        let long = String(repeating: "x", count: 4_000)
        try ApplyBench([store]).run {
            for number in 0..<500 { $0.put("\(number)" + long, "v", .none, .at(milliseconds: 2_000)) }
        }
        shards = [ShardStateMachine(shard: ShardID(0), store: try SweepBench(store).tablet, epoch: Epoch(1)).seed]
    }

    /// Runs all steps that the sweep requests, and returns the number of bytes that it proposes.
    private func drive(_ sweep: inout ExpirySweep) -> Int {
        var bytes = 0
        while sweep.wantsStep, var step = sweep.beginStep(over: shards) {
            step.run()
            sweep.endStep(step, number: sweep.stepNumber)
        }
        while let payload = sweep.nextPayload {
            bytes += payload.count
            sweep.proposed(at: 1)
        }
        return bytes
    }

    @Test func `removals go on as fast as they are applied, and their memory is bounded`() {
        var sweep = ExpirySweep()
        sweep.tick(term: 1, time: 1_999)
        #expect(drive(&sweep) == 0 && !sweep.hasWork)
        sweep.tick(term: 1, time: 2_000)
        var total = 0
        while sweep.hasWork {
            let bytes = drive(&sweep)
            #expect(bytes < 1 << 20)
            #expect(drive(&sweep) == 0)
            total += bytes
            sweep.applied(through: 1)
        }
        #expect((2_000_000..<2_010_000).contains(total))
    }

    @Test func `removals get more of the log than busy clients, and a new term finds lost ones again`() {
        var sweep = ExpirySweep()
        for term: Term in [1, 2] {
            sweep.tick(term: term, time: 2_000)
            sweep.noteWrites(bytes: 1 << 20)
            #expect(drive(&sweep) > 2_000_000)
        }
    }
}
