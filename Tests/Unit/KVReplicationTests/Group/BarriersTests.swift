import KVBase
import KVRequests
import KVShard
import Synchronization
import Testing

@testable import KVReplication

@Suite struct BarriersTests {
    private final class Outcomes: Sendable {
        let all = Mutex<[String]>([])

        func take() -> [String] { all.withLock { exchange(&$0, with: []) } }
    }

    private let outcomes = Outcomes()

    /// Barriers 1 to 4 with the deadlines 100 to 400; the first three wait for the indexes 9, 7 and 9.
    private func barriers() -> Barriers {
        var barriers = Barriers()
        for context: UInt64 in 1...4 {
            barriers.add(context, deadline: context * 100) { [outcomes] error in
                outcomes.all.withLock { $0.append("\(context) \(error == nil ? "passes" : "fails")") }
            }
        }
        for context: UInt64 in 1...3 { _ = barriers.confirm(context, at: context == 2 ? 7 : 9) }
        return barriers
    }

    @Test func `a barrier passes once its index is applied, even if a higher index was confirmed first`() {
        var barriers = barriers()
        barriers.pass(applied: 8)
        #expect(outcomes.take() == ["2 passes"])
        barriers.pass(applied: 9)
        #expect(outcomes.take() == ["1 passes", "3 passes"] && barriers.count == 1)
    }

    /// A listing and another barrier, both at an index at which round 4 holds a shard.
    private func barriersBehindRound() -> Barriers {
        var barriers = Barriers()
        for (context, name) in [(UInt64(1), "listing"), (2, "other")] {
            barriers.add(context, deadline: 100, isForListing: context == 1) { [outcomes] error in
                outcomes.all.withLock { $0.append("\(name) \(error == nil ? "passes" : "fails")") }
            }
            _ = barriers.confirm(context, at: 7)
        }
        barriers.pass(applied: 7) { [RoundID(counter: 4)] }
        return barriers
    }

    @Test func `a listing waits for the sequence that it finds, but not for the next`() {
        var barriers = barriersBehindRound()
        barriers.pass(applied: 8) { [RoundID(counter: 6), RoundID(counter: 4)] }
        #expect(outcomes.take() == ["other passes"] && barriers.count == 1)
        barriers.pass(applied: 9) { [RoundID(counter: 6)] }
        #expect(outcomes.take() == ["listing passes"] && barriers.count == 0)
    }

    @Test func `a listing behind a sequence fails at its deadline`() {
        var barriers = barriersBehindRound()
        barriers.expire(at: 100, ServiceError(.timeout, "late"))
        #expect(outcomes.take() == ["other passes", "listing fails"] && barriers.count == 0)
    }

    @Test func `each barrier fails at its own deadline`() {
        var barriers = barriers()
        for context: UInt64 in 1...4 {
            barriers.expire(at: context * 100 - 1, ServiceError(.timeout, "late"))
            #expect(outcomes.take() == [])
            barriers.expire(at: context * 100, ServiceError(.timeout, "late"))
            #expect(outcomes.take() == ["\(context) fails"])
        }
    }
}
