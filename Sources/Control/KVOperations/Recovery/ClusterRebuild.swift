import KVAdminModel
import KVBase
import KVController
import KVNodeCore
import KVRaft
import KVRequests

/// Decides how the survivors form a new cluster: each group's survivor, each log's end, and the new state of group 0.
struct ClusterRebuild {
    private let state: ControllerState
    private let survivors: Survivors
    /// The nodes that can enter the new cluster.
    let members: Survivors
    private(set) var layout: RecoveredLayout
    private var steps: [NodeID: [GroupID: RecoveryPlan.Step]] = [:]
    /// How each group continues, in the order of the groups' ids.
    private(set) var groups: [ClusterRecovery.Group] = []
    /// Each data group's survivor, with the last index that it keeps.
    private(set) var kept: [GroupID: (survivor: ReplicaSurvey, index: LogIndex)] = [:]
    /// The slots of which no copy is left, and that the plan would start empty; nil if there are none.
    private(set) var loss: (slots: [Range<Int>], refusal: String)?
    /// Why a group continues without a replica that survives.
    private var damage: ServiceError?
    /// Whether the chosen replicas form a consistent standby, which a copy from beyond its cut would spoil.
    private var isWholeCut = false
    /// How many entries the other replicas of group 0 are ahead, because they have followed another history.
    private var controllerLead: LogIndex = 0

    /// `state` is the state after the log of the newest replica of group 0.
    ///
    /// - Throws: `conflict` if the survivors cannot form a cluster, even without the slots in `loss`.
    init(_ state: ControllerState, _ survivors: Survivors, standby: SettledStandby?) throws(ServiceError) {
        (self.state, self.survivors) = (state, survivors)
        members = Survivors(survivors.surveys.filter { Self.canStay($0, in: state) })
        guard let control = members.newestController, control.node == survivors.newestController?.node else {
            throw ServiceError(
                .conflict,
                "the node with the newest log of group 0 is not a member of the cluster: stop that node"
            )
        }
        if let history = members.lostHistory { try Self.requireOnlyStandby(members, history) }
        let replicas = members.surveys.flatMap(\.replicas.values)
        let ids = replicas.flatMap { $0.summary.configuration.replicas + [$0.summary.replica] }.map(\.rawValue)
        layout = RecoveredLayout(
            survivors: Dictionary(uniqueKeysWithValues: members.replicas(of: .controller).map { ($0.node, $0.id) }),
            voter: control.node,
            firstNewReplica: (ids + replicas.map(\.lowestPeerReplica)).reduce(state.nextReplica, max) + 1
        )
        try restart(.controller, from: control, at: control.survey.end)
        describe(.controller, from: control, at: control.survey.end)
        let chosen = chooseSurvivors()
        let projection = ShardProjection(chosen)
        isWholeCut =
            standby.map { $0.inconsistency == nil } == true && chosen.values.allSatisfy(\.survey.isStandbyOrEmpty)
        for group in dataGroups {
            guard let survivor = chosen[group], let end = projection.ends[group] else {
                refound(group, from: lostHistory == nil ? nil : members.newestReplica(of: group))
                continue
            }
            let losesNothing = describe(group, from: survivor, at: end)
            kept[group] = (survivor.survey, end.index)
            guard !losesNothing || !mayContinue(group, controllerIndex: control.survey.end.index) else { continue }
            layout.groups[group] = RecoveredLayout.Survivor(survivor.id, on: survivor.node)
            try restart(group, from: survivor, at: end)
        }
        try assignShards(projection)
        if let damage, loss == nil { throw damage }
    }

    var lostHistory: LostHistory? { members.lostHistory }

    /// Whether shards can come from kept tablets, or start empty.
    var mayUseRemains: Bool { state.placement != nil && members.surveys.allSatisfy { $0.copies != nil } }

    /// Returns the plan that the survivors store.
    func plan(for cluster: ClusterID, ballot: UInt64) -> RecoveryPlan {
        var plan = RecoveryPlan(cluster: cluster, steps: steps)
        plan.ballot = ballot
        plan.term = RecoveryTerms.first(after: members.surveys.flatMap(\.replicas.values).map(\.term).max() ?? 0)
        plan.firstNewReplica = state.placement == nil ? 0 : layout.firstNewReplica

        // Repeating the first command changes nothing, but takes the log past all others, so that they accept its snapshot.
        let raises = repeatElement(
            ControllerCommand.levelRaised(FeatureLevel.floor).encoded,
            count: 1 + Int(controllerLead)
        )
        plan.commands = raises + [ControllerCommand.clusterRecovered(layout).encoded]
        return plan
    }

    /// Whether a node is a member, has finished joining, and can follow group 0.
    private static func canStay(_ survey: NodeSurvey, in state: ControllerState) -> Bool {
        guard let member = state.nodes[survey.node], let control = survey.replicas[.controller] else { return false }
        return member.incarnation ?? survey.incarnation == survey.incarnation && control.end.index > 0
            && control.summary.condition != .stopped
    }

    /// The main site's replicas could outvote the lost history, so the operator must choose one side.
    private static func requireOnlyStandby(_ members: Survivors, _ history: LostHistory) throws(ServiceError) {
        let main = members.nodes { $0.conflicts.isEmpty && $0.replicas[.controller]?.standbyIndex == nil }
        guard !main.isEmpty else { return }
        throw ServiceError(
            .conflict,
            "the standby has writes that the main site has lost: to keep them, stop \(listText("node", main))."
                + " To give them up, stop \(listText("node", history.nodes))"
        )
    }

    // MARK: Groups

    /// The data groups, including those that were added after the end of group 0's log.
    private var dataGroups: [GroupID] {
        Set(members.surveys.flatMap(\.replicas.keys).filter { $0 >= state.nextGroup }).union(state.dataGroups).ordered()
    }

    /// Chooses for each group the intact replica that can apply most of its log.
    private mutating func chooseSurvivors() -> [GroupID: LocatedReplica] {
        var ends: [NodeID: [GroupID: LogEnd]] = [:]
        for survey in members.surveys {
            let own = survey.replicas.filter(\.value.isIntact).mapValues {
                LocatedReplica(node: survey.node, survey: $0)
            }
            ends[survey.node] = ShardProjection(own, guardsLastCopies: false).ends
        }
        var chosen: [GroupID: LocatedReplica] = [:]
        for group in dataGroups {
            var replicas = members.replicas(of: group, in: state)
            if let lostHistory, mayUseRemains {
                let newest = lostHistory.newest(of: group, among: members.replicas(of: group)).map(\.node)
                replicas.removeAll { !newest.contains($0.node) }
            }
            // Prefer one node at a tie, because a shard can finish its move only within a node.
            func rank(_ replica: LocatedReplica) -> (Term, LogIndex, Int) {
                let end = ends[replica.node]?[group] ?? replica.survey.end
                return (end.term, end.index, replica.node == layout.voter ? 1 : 0)
            }
            chosen[group] = replicas.filter(\.survey.isIntact).max { rank($0) < rank($1) }
            if chosen[group] == nil, !replicas.isEmpty, damage == nil {
                let reason = "every surviving replica of group \(group) is damaged or stopped"
                damage = Self.refusal(reason + survivors.adviceOnStopped([group]), state, [group])
            }
        }
        return chosen
    }

    /// Adds a group to the preview, and returns whether it keeps every acknowledged write.
    @discardableResult
    private mutating func describe(_ group: GroupID, from survivor: LocatedReplica, at end: LogEnd) -> Bool {
        let replicas = members.replicas(of: group, in: state).map(\.survey)
        // The newest log of a majority has every committed entry, unless the majority was about to change.
        let losesNothing =
            SurvivingReplica.haveMajority(replicas.map(\.summary))
            && replicas.allSatisfy { $0.end <= end && !($0.isChangingMembers && $0.end.index == end.index) }
        groups.append(
            .init(
                group,
                survivor: survivor.node,
                lastIndex: end.index,
                lastTimeMs: end.milliseconds,
                losesNothing: losesNothing
            )
        )
        return losesNothing
    }

    /// Whether a group with a majority can keep its replicas and elect a leader as usual.
    ///
    /// Otherwise it continues from its newest replica, which loses nothing but makes the others take a snapshot.
    private func mayContinue(_ group: GroupID, controllerIndex: LogIndex) -> Bool {
        guard state.placement != nil, state.groups[group] != nil, state.recoveringReplica(of: group) == nil else {
            return false
        }
        // A frozen shard may return to this group, whose key versions must then skip those of the lost group.
        return members.replicas(of: group, in: state).map(\.survey).allSatisfy { replica in
            replica.controllerIndex <= controllerIndex && !replica.isChangingMembers && replica.orders.isEmpty
                && !replica.tablets.values.contains { $0.isFrozen && !$0.isReleased }
        }
    }

    private mutating func restart(_ group: GroupID, from survivor: LocatedReplica, at end: LogEnd) throws(ServiceError)
    {
        steps[survivor.node, default: [:]][group] = .init(standsAlone: true, end: end.index)
        for other in members.replicas(of: group) where other.node != survivor.node {
            let replica = other.survey
            if group == .controller, lostHistory != nil {
                // The two logs may be of different histories, even if their terms are equal.
                controllerLead = max(controllerLead, replica.heldIndex - min(replica.heldIndex, end.index))
                steps[other.node, default: [:]][group] = .init(standsAlone: false, end: replica.heldIndex)
                continue
            }
            // With placement on, the other replicas of a data group are deleted. All others take a snapshot, and Raft
            // ignores a snapshot that is older than the replica's state.
            guard replica.heldIndex <= end.index || (state.placement != nil && group != .controller) else {
                throw ServiceError(
                    .conflict,
                    "node \(other.node) has a newer replica of group \(group) than node \(survivor.node), but that replica"
                        + " cannot be used: stop node \(other.node)"
                )
            }
            // A replica applies its whole log once it has forgotten its configuration, so keep only what is safe.
            let isPrefix = replica.end.term == end.term
            let safe = min(
                isPrefix ? replica.end.index : replica.commitIndex,
                replica.orders.first?.before.index ?? .max
            )
            let kept = max(replica.heldIndex, min(safe, replica.end.index, end.index))
            steps[other.node, default: [:]][group] = .init(standsAlone: false, end: kept)
        }
    }

    /// Starts a group anew that no replica can continue; `assignShards` finds out whether its data is needed.
    ///
    /// `former` is a replica whose tablets the group may adopt.
    private mutating func refound(_ group: GroupID, on node: NodeID? = nil, from former: LocatedReplica? = nil) {
        let id = state.placement == nil ? layout.survivors[layout.voter] : nil
        let fresh = ReplicaID(layout.firstNewReplica + UInt64(layout.groups.count))
        layout.groups[group] = RecoveredLayout.Survivor(id ?? fresh, on: former?.node ?? node ?? layout.voter)
        if let former {
            describe(group, from: former, at: former.survey.end)
            return
        }
        // The lost entries of group 0 may have given the group a shard.
        let wasEmpty = state.shardMap?.shards(of: group).isEmpty == true && groups[0].losesNothing
        groups.append(.init(group, survivor: nil, lastIndex: 0, lastTimeMs: 0, losesNothing: wasEmpty))
    }

    // MARK: Shards

    private mutating func assignShards(_ projection: ShardProjection) throws(ServiceError) {
        let copies: [LocatedCopy] =
            mayUseRemains ? members.surveys.flatMap { own in (own.copies ?? []).map { (own.node, $0) } } : []
        let halves =
            projection.halves
            + copies.compactMap { node, copy in
                lostHistory?.includes((node, copy)) == false ? nil : copy.markedSlots.map { (copy.shard, $0) }
            }
        guard let cuts = MissedSplits(halves: halves).cuts(missingFrom: state, maySubstitute: mayUseRemains) else {
            throw Self.refusal(
                "the survivors have split shards in a way that their log of group 0 does not describe",
                state,
                []
            )
        }
        layout.missedCuts = cuts
        if let lostHistory, var ranges = state.shardMap?.ranges {
            for cut in cuts { ranges.split(at: cut) }
            layout.missedCuts += lostHistory.cuts(missingFrom: ranges, for: copies)
        }
        var draft = state
        if case .refused(let reason) = draft.apply(.clusterRecovered(layout)) { throw Self.refusal(reason, state, []) }
        var missing = projection.assignShards(of: draft, in: &layout)
        guard let map = draft.shardMap else { return }
        let epochMax = copies.reduce(Epoch(0)) { max($0, $1.1.version.epoch) }
        for shard in map.ranges.shards {
            guard let (node, copy) = betterCopy(of: shard, among: copies, map.ranges, projection, missing) else {
                continue
            }
            missing.removeAll { $0 == shard }
            let epoch = max(map.owner(of: shard).epoch, projection.epoch(of: shard), epochMax)
            let remains = RecoveredLayout.Remains.keptTablet(loggedTime: lostHistory == nil ? 0 : copy.loggedTime)
            rebuild(shard, of: map.owner(of: shard).group, from: remains, on: node, after: epoch)
        }
        if !missing.isEmpty {
            let owners = Set(missing.map { map.owner(of: $0).group }).ordered()
            let text =
                "no running node has a usable replica of \(listText("group", owners)), with \(listText("shard", missing))"
            let refusal = damage ?? Self.refusal(text + survivors.adviceOnStopped(owners), state, owners)
            guard mayUseRemains else { throw refusal }
            loss = (missing.map(map.ranges.slots), refusal.message)
            for shard in missing {
                let (owner, epoch) = (map.owner(of: shard), projection.epoch(of: shard))
                let node = layout.groups[owner.group]?.node ?? layout.voter
                rebuild(shard, of: owner.group, from: .nothing, on: node, after: max(owner.epoch, epoch, epochMax))
            }
        }
        if let reason = state.refusal(of: .clusterRecovered(layout)) { throw Self.refusal(reason, state, []) }
    }

    /// The copy that should replace the shard's tablet in the chosen replicas; nil if there is none.
    private func betterCopy(
        of shard: ShardID,
        among copies: [LocatedCopy],
        _ ranges: ShardRanges,
        _ projection: ShardProjection,
        _ missing: [ShardID]
    ) -> LocatedCopy? {
        let best = copies.filter { $0.copy.covers(shard, among: ranges) }.max {
            lostHistory?.isWorse($0, than: $1) ?? ($0.copy.version < $1.copy.version)
        }
        guard let best, !missing.contains(shard), let present = projection.version(of: shard, among: ranges) else {
            return best
        }
        return !isWholeCut && present < best.copy.version ? best : nil
    }

    /// Gives a shard to a group whose only voter is on `node`; the group is added if there is none.
    private mutating func rebuild(
        _ shard: ShardID,
        of owner: GroupID,
        from remains: RecoveredLayout.Remains,
        on node: NodeID,
        after epoch: Epoch
    ) {
        let local = layout.groups.filter { $0.value.node == node }.keys
        let new = max(state.nextGroup, GroupID((layout.groups.keys.max() ?? .controller).rawValue + 1))
        let group = local.contains(owner) ? owner : local.min() ?? new
        if group == new { refound(group, on: node) }
        layout.owners[shard] = RecoveredLayout.Owner(group, epoch: epoch.next, heldEpoch: nil)
        layout.remains[shard] = remains
    }

    private static func refusal(_ reason: String, _ state: ControllerState, _ groups: [GroupID]) -> ServiceError {
        let nodes = Set(groups.flatMap { state.nodes(of: $0) }).ordered()
        let wanted = nodes.isEmpty ? "another of the lost nodes" : "one of \(listText("node", nodes)) with its data"
        return ServiceError(.conflict, "\(reason). Start \(wanted), or restore the cluster from a backup")
    }
}
