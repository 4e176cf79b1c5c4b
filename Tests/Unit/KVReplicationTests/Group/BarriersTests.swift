import KVBase
import KVRequests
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
