import KVBase
import KVRequests
import Testing

@testable import KVRouting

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
        // A follower serves a read only on the first attempt, and only if the leader can be asked.
        (Facts(leader: .connected(other), suitsFollower: true), .readAtFollower),
        (Facts(leader: .connected(other), isRetry: true, suitsFollower: true), .forward(to: other)),
        (Facts(leader: .connected(other), wantsRedirect: true, suitsFollower: true), .redirect(to: other)),
        (Facts(leader: .disconnected(other), suitsFollower: true), .awaitLeader),
        // A stale read needs only a replica.
        (Facts(isStaleRead: true, isShardFrozen: true, hasShardQueue: true, hasLeaderQueue: true), .readStale),
        (Facts(replica: .opening, isStaleRead: true), .awaitGroup),
        (Facts(replica: .absent, isStaleRead: true), .refuseNoReplica),
        (Facts(isRetired: true, replica: .opening, isStaleRead: true), .refuseRetired),
        // Without a usable replica, a stale read goes to another replica, or else to the leader.
        (Facts(replica: .elsewhere, isStaleRead: true, staleSource: other, hasLeaderQueue: true), .forward(to: other)),
        (Facts(replica: .elsewhere, leader: .connected(other), isStaleRead: true), .forward(to: other)),
        (Facts(replica: .elsewhere), .awaitLeader),
        // A forwarded request is never forwarded again, but it waits for a moving shard.
        (Facts(leader: .connected(other), isForwarded: true), .sendBack),
        (Facts(replica: .elsewhere, isStaleRead: true, staleSource: other, isForwarded: true), .sendBack),
        (Facts(isForwarded: true, isShardFrozen: true), .awaitShard),
        (Facts(leader: .here, isForwarded: true, hasShardQueue: true), .awaitShard),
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

    @Test func `an atomic request counts once if it spans several slots`() {
        var batch = RequestBatch()
        for run in [["a"], ["b", "c", "d"], ["{e}1", "{e}2"], ["f"]] {
            for key in run {
                Array(key.utf8).withUnsafeBytes { batch.put($0, $0, tag: 0, joinsPrevious: key != run[0]) }
            }
        }
        #expect(batch.items.firstSlotsOfMultiSlotRuns == [Slot(key: Array("b".utf8))])
    }
}
