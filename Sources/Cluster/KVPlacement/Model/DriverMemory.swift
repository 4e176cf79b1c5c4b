import KVBase
import KVService

/// The state that the driver keeps between rounds.
///
/// It only delays and explains steps, so a new leader of group 0 can start without it.
struct DriverMemory: Sendable {
    /// A step whose failure group 0 does not record, so the driver tracks its retries.
    enum Attempt: Hashable {
        case lead(GroupID, NodeID)
        case link(ShardID, from: GroupID)
    }

    private static let firstDelayNanoseconds: UInt64 = 2_000_000_000
    private static let doublingsMax = 7
    private static let attemptLifeNanoseconds: UInt64 = 600_000_000_000

    /// The goal and the reason of each group's step that is under way.
    var causes: [GroupID: (goal: PlacementGoal, reason: String)] = [:]
    /// The nodes on which adding a replica of each group failed.
    var failedTargets: [GroupID: [NodeID]] = [:]
    /// Requested leadership transfers, which are assumed to have succeeded until their deadline.
    var handovers: [GroupID: (target: NodeID, until: UInt64)] = [:]
    /// Since when each goal has been unmet without a new step.
    var unmetSince: [PlacementGoal: UInt64] = [:]
    /// Since when each group has had no leader.
    var leaderlessSince: [GroupID: UInt64] = [:]
    /// The groups that moved since the driver was last idle.
    var moved: Set<GroupID> = []
    private(set) var restingSince: [GroupID: UInt64] = [:]
    private var attempts: [Attempt: (count: Int, retryAt: UInt64)] = [:]
    private var liveHolders: [NodeID] = []

    /// Removes expired entries; a change of the live nodes ends all cooldowns and retry delays.
    mutating func beginRound(liveHolders: [NodeID], restNanoseconds: UInt64, now: UInt64) {
        if liveHolders != self.liveHolders { endRests() }
        self.liveHolders = liveHolders
        restingSince = restingSince.filter { now - $0.value < restNanoseconds }
        attempts = attempts.filter { now < $0.value.retryAt + Self.attemptLifeNanoseconds }
        handovers = handovers.filter { now < $0.value.until }
    }

    /// Starts the cooldown of the groups that moved.
    ///
    /// It does not start with each move, because one change of the cluster may need several moves of one group.
    mutating func cameToRest(now: UInt64) {
        for group in moved { restingSince[group] = now }
        (moved, failedTargets) = ([], [:])
    }

    mutating func endRests() { (restingSince, attempts) = ([:], [:]) }

    /// How many nanoseconds a step must wait because it was tried before; nil if it may be taken.
    func delay(of attempt: Attempt, now: UInt64) -> UInt64? {
        attempts[attempt].flatMap { $0.retryAt > now ? $0.retryAt - now : nil }
    }

    mutating func note(_ attempt: Attempt, now: UInt64) {
        let count = attempts[attempt]?.count ?? 0
        attempts[attempt] = (min(count + 1, Self.doublingsMax), now + Self.firstDelayNanoseconds << count)
    }
}
