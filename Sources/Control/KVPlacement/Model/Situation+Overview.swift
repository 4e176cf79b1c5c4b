package import KVAdminModel
import KVBase
import KVController
import KVService

extension Situation {
    /// The nodes and groups as they are now, without the driver's goals and steps.
    package var overview: ClusterPlacement {
        var nodes: [NodeID: ClusterPlacement.Node] = [:]
        for (id, member) in state.nodes {
            let report = observations.nodes[id]
            var node = ClusterPlacement.Node(id: id)
            node.zone = zone(of: id)
            node.isStandby = state.isStandby(id)
            node.isReachable = report != nil
            node.isDraining = member.isDraining || member.isLeaving
            node.usedBytes = report?.usedBytes ?? 0
            node.capacityBytes = report?.capacityBytes ?? 0
            nodes[id] = node
        }
        let owners = state.shardMap?.owners ?? []
        let shards = Dictionary(grouping: owners.indices) { owners[$0].group }
        var overview = ClusterPlacement()
        for id in state.dataGroups {
            let leader = observations.groups[id]?.leader
            let holders = Set((state.groups[id] ?? [:]).values.map(\.node)).ordered()
            let owned = (shards[id] ?? []).map { ShardID(UInt32($0)) }
            var group = ClusterPlacement.Group(id: id)
            group.leader = leader?.description
            group.nodes = holders.map(\.description)
            group.standbyNodes = Set(state.standbyReplicas(of: id).map(\.placement.node)).ordered().map(\.description)
            group.shards = owned.map(\.description)
            group.bytes = owned.reduce(0) { $0 + observations.sizes.bytes(of: $1) }
            group.isPinned = state.pinnedGroups.contains(id)
            for node in holders {
                nodes[node]?.bytes += group.bytes
                nodes[node]?.replicas += 1
            }
            if let leader { nodes[leader]?.leaders += 1 }
            overview.groups.append(group)
        }
        overview.nodes = nodes.ordered { $0.key < $1.key }.map(\.value)
        overview.isEnabled = state.placement != nil
        overview.isPaused = state.placement?.isPaused == true
        overview.replicas = replicas
        overview.driver = observations.groups[.controller]?.leader.description
        overview.controllers = state.voterNodes(of: .controller).map(\.description)
        overview.standbyZones = state.zoneRoles.standby.ordered()
        overview.preferredZones = state.zoneRoles.preferred.ordered()
        return overview
    }

    /// The steps that are recorded in group 0 but not finished; their explanations are not filled in.
    var stepsUnderWay: [PlacementStep] {
        let divisions = Set(state.shardsInTransit.map(\.source)).ordered().map { PlacementStep(.divide, $0) }
        let changes = state.groups.keys.filter(state.isChanging).ordered().flatMap(stepsUnderWay)
        return [splitUnderWay].compactMap(\.self) + divisions + changes
    }

    var splitUnderWay: PlacementStep? {
        guard let shard = state.plannedSplit?.shard, let map = state.shardMap else { return nil }
        var step = PlacementStep(.split, map.owner(of: shard).group)
        step.shard = shard
        return step
    }

    private func stepsUnderWay(in group: GroupID) -> [PlacementStep] {
        let placements = state.groups[group] ?? [:]
        let report = observations.groups[group]
        let replaced = placements.values.filter(\.isArriving).compactMap(\.replaces)
        return placements.ordered { $0.key < $1.key }.compactMap { id, placement in
            let node = placement.node
            let goal: PlacementGoal? = group != .controller && state.isStandbyPlacement(placement) ? .standby : nil
            if placement.isLeaving {
                return replaced.contains(id) ? nil : PlacementStep(.drop, group, from: node).serving(goal)
            }
            guard placement.isArriving else { return nil }
            if group == .controller || placement.isLosingVote {
                return placement.isVoter
                    ? PlacementStep(.vote, group, to: node) : PlacementStep(.vote, group, from: node)
            }
            let source = placement.replaces.flatMap { placements[$0]?.node }
            var step = PlacementStep(source == nil ? .add : .move, group, from: source, to: node).serving(goal)
            step.bytes = report?.shardBytes.values.reduce(0, +) ?? 0
            if let replica = report?.replica(id) {
                step.arrivedBytes = replica.isCaughtUp ? step.bytes : min(replica.arrivedBytes, step.bytes)
            }
            return step
        }
    }

    /// How many nodes can be lost without any data group losing its majority.
    var lossesSurvived: Int { max((state.dataGroups.map { state.voterNodes(of: $0).count }.min() ?? 0) - 1, 0) / 2 }
}
