import KVBase
import Testing

@testable import KVOperations

struct MembershipTests {
    private let bench: ComponentBench
    private let membership: Membership

    init() throws {
        bench = try ComponentBench()
        membership = Membership(bench.core, bench.parking)
    }

    @Test func `a founder takes part only after it has met all other founders`() {
        let formed = [NodeID(2), NodeID(3)].map { peer in
            bench.connect(peer)
            membership.formIfComplete()
            bench.run()
            return bench.core.lifecycle.isFormed
        }
        #expect(formed == [false, true])
    }

    @Test func `a removed node stops serving, raises an alarm and stores its removal`() {
        membership.peerSaysRemoved(NodeID(2), reason: "test")
        bench.run()
        #expect(bench.core.lifecycle.isRetired && bench.core.identityStore.identity.isRemoved)
        #expect(bench.core.health.eventAlarms.map(\.alarm) == [.removed])
    }
}
