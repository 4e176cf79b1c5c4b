import KVBase
import KVService

/// The state that the driver keeps between rounds.
///
/// It holds only timers and explanations, so a new leader of group 0 can start without it.
struct DriverMemory: Sendable {
    /// A step for which the driver tracks retries itself, because group 0 does not record its failure.
    enum Attempt: Hashable {
        case lead(GroupID, NodeID)
        case link(ShardID, from: GroupID)
    }

    private static let firstDelayNanoseconds: UInt64 = 2_000_000_000
    private static let doublingsMax = 7
    private static let attemptLifeNanoseconds: UInt64 = 600_000_000_000

    /// For each group with a step in progress, the goal and the reason for that step.
    var causes: [GroupID: (goal: PlacementGoal, reason: String)] = [:]
    /// For each group, the nodes on which adding a replica failed.
    var failedTargets: [GroupID: [NodeID]] = [:]
    /// Requested leadership transfers, which are assumed to have succeeded until their deadline.
    var handovers: [GroupID: (target: NodeID, until: UInt64)] = [:]
    /// For each goal that is not reached yet, the time at which progress toward it stopped.
    var unmetSince: [PlacementGoal: UInt64] = [:]
    /// The time at which each leaderless group was first seen without a leader.
    var leaderlessSince: [GroupID: UInt64] = [:]
    /// The groups that moved since the driver was last idle.
    var moved: Set<GroupID> = []
    private(set) var restingSince: [GroupID: UInt64] = [:]
    private var attempts: [Attempt: (count: Int, retryAt: UInt64)] = [:]
    private var liveHolders: [NodeID] = []

    /// Removes expired entries.
    ///
    /// If the set of live nodes has changed, this also ends all cooldowns and retry delays.
    mutating func beginRound(liveHolders: [NodeID], restNanoseconds: UInt64, now: UInt64) {
        if liveHolders != self.liveHolders { endRests() }
        self.liveHolders = liveHolders
        restingSince = restingSince.filter { now - $0.value < restNanoseconds }
        attempts = attempts.filter { now < $0.value.retryAt + Self.attemptLifeNanoseconds }
        handovers = handovers.filter { now < $0.value.until }
    }

    /// Starts the cooldown of the groups that moved; called when the driver becomes idle.
    ///
    /// The cooldown cannot start right after a move, because a group may have to move several times in a row.
    mutating func cameToRest(now: UInt64) {
        for group in moved { restingSince[group] = now }
        (moved, failedTargets) = ([], [:])
    }

    mutating func endRests() { (restingSince, attempts) = ([:], [:]) }

    /// The remaining backoff before a step may be retried, in nanoseconds; nil if it may run now.
    func delay(of attempt: Attempt, now: UInt64) -> UInt64? {
        attempts[attempt].flatMap { $0.retryAt > now ? $0.retryAt - now : nil }
    }

    mutating func note(_ attempt: Attempt, now: UInt64) {
        let count = attempts[attempt]?.count ?? 0
        attempts[attempt] = (min(count + 1, Self.doublingsMax), now + Self.firstDelayNanoseconds << count)
    }
}
