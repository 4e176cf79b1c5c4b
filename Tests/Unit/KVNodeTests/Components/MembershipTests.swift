import KVBase
import Testing

@testable import KVNode

struct MembershipTests {
    private let bench: ComponentBench
    private let health = HealthReports()
    private let membership: Membership

    init() throws {
        bench = try ComponentBench()
        membership = Membership(
            bench.context,
            bench.parts.host.outbox,
            bench.parts.controller,
            bench.parts.identityStore,
            bench.groups,
            bench.peers,
            health,
            bench.lifecycle,
            bench.cluster,
            bench.calls,
            bench.parking
        )
    }

    @Test func `a founder takes part only after it has met all other founders`() {
        let formed = [NodeID(2), NodeID(3)].map { peer in
            bench.connect(peer)
            membership.formIfComplete()
            bench.run()
            return bench.lifecycle.isFormed
        }
        #expect(formed == [false, true])
    }

    @Test func `a removed node stops serving, raises an alarm and stores its removal`() {
        membership.peerSaysRemoved(NodeID(2), reason: "test")
        bench.run()
        #expect(bench.lifecycle.isRetired && bench.parts.identityStore.identity.isRemoved)
        #expect(health.eventAlarms.map(\.alarm) == [.removed])
    }
}
