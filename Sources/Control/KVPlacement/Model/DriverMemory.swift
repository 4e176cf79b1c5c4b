import KVBase
import KVService

/// The state that the driver keeps between cycles.
///
/// It holds only timers, measurements and explanations, so a new leader of group 0 can start without it.
struct DriverMemory: Sendable {
    /// A step for which the driver tracks retries itself, because group 0 does not record its failure.
    enum Attempt: Hashable {
        case lead(GroupID, NodeID)
        case link(ShardID, from: GroupID)
    }

    /// Tighter weight limits, which the driver adopts if it cannot balance the nodes with the usual shard and group
    /// sizes.
    struct Grain: Equatable {
        var shardWeightMax = Double.infinity
        var groupWeightMax = Double.infinity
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
    var grain = Grain()
    /// When each shard that exceeds `placement.split_size` began to do so.
    var oversizedSince: [ShardID: UInt64] = [:]
    /// The reason for the split in progress, if the driver began it.
    var splitCause: (shard: ShardID, reason: String)?
    var loadWeights = LoadWeights()
    /// The leaders that load balancing chose recently; they are not moved again until their cooldown ends.
    var restingLeaders: [GroupID: (node: NodeID, since: UInt64)] = [:]
    /// When each node in a preferred zone was last seen down.
    var lastDown: [NodeID: UInt64] = [:]
    /// When no node of the standby answered for the last time.
    var lastStandbyOutage: UInt64?
    private(set) var restingSince: [GroupID: UInt64] = [:]
    private var attempts: [Attempt: (count: Int, retryAt: UInt64)] = [:]
    private var liveHolders: [NodeID] = []

    /// Removes expired entries.
    ///
    /// If the set of live nodes has changed, this also ends all cooldowns and retry delays.
    mutating func beginCycle(liveHolders: [NodeID], restNanoseconds: UInt64, now: UInt64) {
        if liveHolders != self.liveHolders {
            endRests()
            grain = Grain()
        }
        self.liveHolders = liveHolders
        restingSince = restingSince.filter { now - $0.value < restNanoseconds }
        restingLeaders = restingLeaders.filter { now - $0.value.since < restNanoseconds }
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

    mutating func endRests() { (restingSince, restingLeaders, attempts) = ([:], [:], [:]) }

    /// A copy for a forecast, without the timers that would make steps wait.
    var withoutTimers: DriverMemory {
        var memory = DriverMemory()
        (memory.grain, memory.loadWeights, memory.liveHolders) = (grain, loadWeights, liveHolders)
        return memory
    }

    /// Adds the goal and the reason to a step in progress, if the driver began it.
    func explained(_ step: PlacementStep) -> PlacementStep {
        // A standby replica can change together with a voter, and `causes` has the reason for the voter.
        guard step.goal != .standby else { return step.explained(.standby, nil) }
        guard let shard = step.shard else {
            return step.explained(causes[step.group]?.goal, causes[step.group]?.reason)
        }
        return splitCause?.shard == shard ? step.explained(.bytes, splitCause?.reason) : step.explained(nil, nil)
    }

    /// The remaining backoff before a step may be retried, in nanoseconds; nil if it may run now.
    func delay(of attempt: Attempt, now: UInt64) -> UInt64? {
        attempts[attempt].flatMap { $0.retryAt > now ? $0.retryAt - now : nil }
    }

    mutating func note(_ attempt: Attempt, now: UInt64) {
        let count = attempts[attempt]?.count ?? 0
        attempts[attempt] = (min(count + 1, Self.doublingsMax), now + Self.firstDelayNanoseconds << count)
    }
}
