import KVBase
import KVShard

/// Tells the other standby nodes what a node's replicas have applied.
struct ProgressNotice: Sendable, Equatable {
    struct Replica: Sendable, Equatable {
        var group: GroupID
        var id: ReplicaID
        var prefix: AppliedPrefix
        /// The group that the replica has been waiting for, if the wait is long.
        var awaited: GroupID?
        /// The entries through this index are durably known to be committed, whether they are applied or not.
        var storedIndex: LogIndex = 0
        /// Whether the replica has committed entries that its leader lacks.
        var hasConflict = false
    }

    /// Whether the node has no other standby replicas.
    var isComplete: Bool
    var replicas: [Replica]
    /// The newest horizon that the sender knows.
    var horizon: UInt64 = 0
    /// Only in a complete notice: the indexes of the sender's recovery point.
    var pointIndexes: [GroupID: LogIndex] = [:]
    /// The same for the point that would outlast a restart of the sender; empty while all nodes have data replicas.
    var durablePointIndexes: [GroupID: LogIndex] = [:]
    /// Only in a complete notice: whether the sender has no data replicas, and is not needed.
    var isDispensable = false
}

/// The entries that the standby has durably applied, as far as this node has heard.
///
/// If a group has several standby replicas, the most advanced one counts, because a recovery would choose it.
struct StandbyProgress {
    /// The reason why a wait has not ended.
    enum Obstacle: Equatable {
        /// A replica is still receiving or applying entries.
        case slowReplica
        /// The wait depends on a node that does not answer, but is expected to return.
        case silentNode(NodeID)
        /// No standby replica will apply further entries of the awaited group.
        case noReplica
        /// The awaited group's log has lost the cause, as after `kvctl group recover`.
        case lostCause
    }

    struct Replica {
        let node: NodeID
        var news: ProgressNotice.Replica
    }

    private var groups: [GroupID: [Replica]] = [:]
    private var closedRound = RoundID()
    /// The indexes of each node's recovery point.
    private var points: [NodeID: [GroupID: LogIndex]] = [:]
    /// See `ProgressNotice.durablePointIndexes`.
    private var durablePoints: [NodeID: [GroupID: LogIndex]] = [:]
    /// The nodes that have called themselves dispensable since they last had a data replica.
    private(set) var dispensableNodes: Set<NodeID> = []
    /// The replicas in each node's last complete notice, unless the connection has broken since.
    private var listings: [NodeID: [GroupID: ReplicaID]] = [:]
    /// The logged time through which all data groups apply their entries; a standby node has stored it.
    var horizon: UInt64 = 0

    // MARK: Learning

    mutating func take(_ notice: ProgressNotice, from node: NodeID, _ roster: StandbyRoster) {
        horizon = max(horizon, notice.horizon)
        if notice.isComplete {
            let listed = Dictionary(notice.replicas.map { ($0.group, $0.id) }) { one, _ in one }
            keep { $0.node != node || listed[$0.news.group] == $0.news.id }
            (points[node], durablePoints[node]) = (notice.pointIndexes, notice.durablePointIndexes)
            listings[node] = listed
            if notice.isDispensable, !roster.holdsData(node) { dispensableNodes.insert(node) }
        }
        for news in notice.replicas where roster.counts(news.id, of: news.group, on: node) {
            closedRound = max(closedRound, news.prefix.closedRound)
            guard let known = groups[news.group]?.firstIndex(where: { $0.news.id == news.id }) else {
                groups[news.group, default: []].append(Replica(node: node, news: news))
                continue
            }
            // A restarted replica announces less while it replays its log, but will apply the same entries again.
            if groups[news.group]?[known].news.prefix.index ?? 0 > news.prefix.index {
                groups[news.group]?[known].news.awaited = nil
                groups[news.group]?[known].news.hasConflict = news.hasConflict
                groups[news.group]?[known].news.storedIndex = news.storedIndex
            } else {
                groups[news.group]?[known].news = news
            }
        }
    }

    /// Forgets the replicas that have left the standby.
    mutating func follow(_ roster: StandbyRoster) {
        keep { roster.counts($0.news.id, of: $0.news.group, on: $0.node) }
        dispensableNodes = dispensableNodes.filter { !roster.holdsData($0) }
    }

    mutating func noteDisconnection(of node: NodeID) { listings[node] = nil }

    /// Whether the present state of a replica is known, or it is known that its node has not created it yet.
    func hasHeard(of seat: StandbyRoster.Seat, in group: GroupID) -> Bool {
        guard let listing = listings[seat.node] else { return false }
        return listing[group] != seat.replica || groups[group]?.contains { $0.news.id == seat.replica } == true
    }

    private mutating func keep(where isKept: (Replica) -> Bool) {
        guard !groups.values.joined().allSatisfy(isKept) else { return }
        groups = groups.mapValues { $0.filter(isKept) }.filter { !$0.value.isEmpty }
        closedRound = groups.values.joined().map(\.news.prefix.closedRound).max() ?? RoundID()
        // The successor of a replica may use its indexes for other entries.
        points = [:]
    }

    // MARK: Causes

    func has(_ cause: Cause) -> Bool {
        switch cause {
        case .entry(let group, let index): has(index, of: group)
        case .decision(let round): closedRound >= round
        case .time(let time): horizon >= time
        case .stage(let group, let shard, let stage):
            groups[group]?.contains { $0.news.prefix.stages[shard].map { $0 >= stage } == true } == true
                || isRemoved(group)
        }
    }

    /// A removed group counts as fully applied, because group 0 has waited for all of its shards to move away.
    func has(_ index: LogIndex, of group: GroupID) -> Bool { self.index(of: group) >= index || isRemoved(group) }

    /// Whether the standby has applied an entry before, so that the entry must not wait again.
    ///
    /// Its causes may no longer be announced, if their shard has moved on or their group is deleted. A restarted node has
    /// forgotten its own announcements, but another node's recovery point may depend on them.
    func hasApplied(_ index: LogIndex, of group: GroupID) -> Bool {
        has(index, of: group) || points.values.contains { $0[group] ?? 0 >= index }
    }

    func index(of group: GroupID, besides replica: ReplicaID? = nil) -> LogIndex {
        groups[group]?.reduce(0) { $1.news.id == replica ? $0 : max($0, $1.news.prefix.index) } ?? 0
    }

    var indexes: [GroupID: LogIndex] { groups.mapValues { $0.reduce(0) { max($0, $1.news.prefix.index) } } }

    /// The groups in which the standby has not reached these indexes, in ascending order.
    func groups(behind indexes: [GroupID: LogIndex]) -> [GroupID] {
        indexes.compactMap { has($1, of: $0) ? nil : $0 }.ordered()
    }

    /// The group's most advanced replica among those on the given nodes.
    func best(of group: GroupID, on isUp: (NodeID) -> Bool = { _ in true }) -> Replica? {
        groups[group]?.filter { isUp($0.node) }.max { $0.news.prefix.index < $1.news.prefix.index }
    }

    /// Whether the standby has applied the removal of a group.
    func isRemoved(_ group: GroupID) -> Bool {
        groups[.controller]?.contains { $0.news.prefix.removedGroups.contains(group) } == true
    }

    // MARK: Stored entries

    /// The highest index that a replica of the group stores as committed.
    func storedIndex(of group: GroupID) -> LogIndex {
        groups[group]?.reduce(0) { max($0, $1.news.storedIndex, $1.news.prefix.index) } ?? 0
    }

    var storedIndexes: [GroupID: LogIndex] {
        Dictionary(uniqueKeysWithValues: groups.keys.map { ($0, storedIndex(of: $0)) })
    }

    func stores(_ indexes: [GroupID: LogIndex]) -> Bool {
        indexes.allSatisfy { storedIndex(of: $0) >= $1 || isRemoved($0) }
    }

    /// Whether a node with data replicas has stored a point with these indexes, or later ones.
    func isDurable(_ point: RecoveryPoint, _ roster: StandbyRoster) -> Bool {
        durablePoints.contains { node, stored in
            roster.holdsData(node) && point.indexes.allSatisfy { roster.groups[$0] == nil || stored[$0] ?? 0 >= $1 }
        }
    }

    /// The nodes with a replica whose committed entries its leader lacks.
    var conflictingNodes: Set<NodeID> { Set(groups.values.joined().filter(\.news.hasConflict).map(\.node)) }

    // MARK: Copies of shards

    /// The lowest shard whose newest known state is in no replica, because the shard has moved or was split meanwhile.
    ///
    /// The answer assumes that `replica` has discarded the shards in `needs`, for which it needs these stages elsewhere.
    func missingShard(
        discarding needs: [ShardID: ShardStage] = [:],
        from replica: ReplicaID? = nil,
        of group: GroupID? = nil
    )
        -> ShardID?
    {
        var (needed, held) = (needs, [ShardID: ShardStage]())
        for news in groups.values.joined().lazy.map(\.news) {
            for (shard, stage) in news.prefix.stages {
                if news.group == .controller || news.prefix.released.contains(shard) {
                    let least = ShardStage(stage.epoch, news.group == .controller ? .changing : .settled)
                    needed[shard] = max(needed[shard] ?? least, least)
                } else if news.id != replica || news.group != group || needs[shard] == nil {
                    held[shard] = max(held[shard] ?? stage, stage)
                }
            }
        }
        return needed.filter { shard, least in held[shard].map { $0 >= least } != true }.keys.min()
    }

    // MARK: Long waits

    /// The group whose log should bring the cause; nil for a time, which needs all groups.
    func source(of cause: Cause, _ roster: StandbyRoster) -> GroupID? {
        switch cause {
        case .time: return nil
        case .entry(let group, _), .stage(let group, _, _): return group
        case .decision:
            let holders = groups.values.joined().compactMap { replica in
                replica.news.prefix.stages[.ofCoordinator].map { (stage: $0, group: replica.news.group) }
            }
            let latest = holders.filter { $0.group != .controller }.max { $0.stage < $1.stage }
            return latest.flatMap { $0.stage.phase == .settled ? $0.group : nil } ?? roster.coordinator
        }
    }

    /// Follows the chain of waits that starts at `waiter`.
    ///
    /// `bound` is a commit index of `awaited` that was read after the wait began, and so covers the cause.
    func obstacle(
        of waiter: GroupID,
        awaiting awaited: GroupID,
        bound: LogIndex?,
        _ roster: StandbyRoster,
        isUp: (NodeID) -> Bool
    ) -> Obstacle {
        var (group, visited) = (awaited, Set<GroupID>())
        while visited.insert(group).inserted {
            let news = best(of: group, on: isUp)?.news
            if group == awaited, let bound, let news, news.prefix.index >= bound { return .lostCause }
            guard let next = news?.awaited else {
                let seats = roster.groups[group]
                // A successor on a live node may not exist until the waiting entries of group 0 are applied.
                let staying = seats?.filter { !$0.isLeaving } ?? []
                if news == nil, let seat = staying.first, !staying.contains(where: { isUp($0.node) }) {
                    return .silentNode(seat.node)
                }
                // Further along the chain, the replica that waits for this group gives up instead.
                return group == awaited && (news == nil || seats == nil) ? .noReplica : .slowReplica
            }
            // Causes form no cycle, so one of these replicas waits for an entry that does not exist.
            if group == waiter { return .lostCause }
            group = next
        }
        return .slowReplica
    }
}
