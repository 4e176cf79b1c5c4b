import KVBase
import Testing

@testable import KVNode

struct RouteTests {
    private typealias Facts = Route.Facts
    private static let other = NodeID(2)

    private static let table: [(Route.Facts, Route)] = [
        (Facts(leader: .here), .submit),
        (Facts(leader: .here, wantsRedirect: true), .submit),
        (Facts(leader: .connected(other)), .forward(to: other)),
        (Facts(leader: .connected(other), wantsRedirect: true), .redirect(to: other)),
        (Facts(leader: .disconnected(other), wantsRedirect: true), .redirect(to: other)),
        (Facts(leader: .disconnected(other)), .awaitLeader),
        (Facts(leader: .unknown, wantsRedirect: true), .awaitLeader),
        // A stale read needs only a replica.
        (Facts(isStaleRead: true, isShardFrozen: true, hasShardQueue: true, hasLeaderQueue: true), .readStale),
        (Facts(replica: .opening, isStaleRead: true), .awaitGroup),
        (Facts(replica: .absent, isStaleRead: true), .refuseNoReplica),
        (Facts(isRetired: true, replica: .opening, isStaleRead: true), .refuseRetired),
        // A new request never overtakes a waiting one, and a retry does not queue again.
        (Facts(leader: .here, hasLeaderQueue: true), .awaitTurn),
        (Facts(leader: .here, hasShardQueue: true, hasLeaderQueue: true, wouldOvertakeWrites: true), .awaitShard),
        (Facts(leader: .here, isRetry: true, hasShardQueue: true, hasLeaderQueue: true), .submit),
        (Facts(leader: .here, isRetry: true, isShardFrozen: true), .awaitShard),
        (Facts(leader: .here, hasLeaderQueue: true, wouldOvertakeWrites: true), .followEarlierWrites),
        (Facts(leader: .here, isRetry: true, wouldOvertakeWrites: true), .awaitFormerLeader),
    ]

    @Test(arguments: table)
    func `a request takes the route of the first rule that applies`(facts: Route.Facts, route: Route) {
        #expect(Route.decide(facts) == route)
    }
}
