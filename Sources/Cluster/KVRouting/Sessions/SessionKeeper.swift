import KVBase
import KVEnvironment
import KVNodeCore
import KVReplication
import KVRequests
import KVShard

/// Renews busy sessions in all shards, so that a session expires only if it is idle as a whole.
///
/// The leader of the shard in which a session was used sends the renewal. A follower sends it only if no renewal has
/// arrived a little later, because the leader has failed.
///
/// SENDABLE: touched on the home scheduler only.
package final class SessionKeeper: @unchecked Sendable {
    /// The number of requests in flight; one renewal is always allowed, however many shards it goes to.
    private static let requestsMax = 1_024
    /// A renewal fails if a group has no leader; the attempts together span most of the session's lifetime.
    private static let attemptsMax = 5

    private let core: NodeCore
    private let router: Router
    private var inFlightCount = 0

    init(_ core: NodeCore, _ router: Router) {
        self.core = core
        self.router = router
    }

    /// How long the node may sleep, in nanoseconds.
    package func timeUntilDue(at now: UInt64) -> UInt64 { max(now, core.groups.sessionActivity.firstDue) - now }

    package func tick(now: UInt64) {
        assert(core.home.isCurrentOrIdle)
        let activity = core.groups.sessionActivity
        let limit =
            activity.firstDue > now ? 0 : max(1, Self.requestsMax / core.cluster.allShards.count) - inFlightCount
        for var renewal in activity.takeDue(at: now, limit: limit) {
            if let shard = renewal.shard, !renewal.isDeferred, !leads(shard) {
                renewal.isDeferred = true
                activity.add(renewal, after: renewal.lifeMilliseconds / 8)
            } else {
                send(renewal)
            }
        }
    }

    /// A replica can apply the writes of a new shard before this node's map has that shard.
    private func leads(_ shard: ShardID) -> Bool {
        core.groups.sorted.contains {
            $0.isLeader && core.groups.shardMachine(of: $0.id)?.machine(of: shard)?.isReleased == false
        }
    }

    private func send(_ renewal: SessionActivity.Renewal) {
        inFlightCount += 1
        router.submit(.keepSession(renewal.session)) { [self] result in
            core.home.perform { [self] in
                inFlightCount -= 1
                guard case .failure = result, renewal.attemptCount + 1 < Self.attemptsMax else { return }
                var retry = renewal
                (retry.shard, retry.attemptCount) = (nil, renewal.attemptCount + 1)
                core.groups.sessionActivity.add(retry, after: renewal.lifeMilliseconds / 8)
            }
        }
    }
}
