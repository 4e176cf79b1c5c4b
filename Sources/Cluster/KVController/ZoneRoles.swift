package import KVBase

/// The roles that the operator has given to zones.
///
/// See docs/design/standby.md.
package struct ZoneRoles: Sendable, Equatable {
    /// The zones whose nodes hold no voters; together, their nodes are *the standby*.
    package var standby: Set<String> = []
    /// The zones that should hold the leaders; empty if any zone may.
    package var preferred: Set<String> = []

    package init(standby: Set<String> = [], preferred: Set<String> = []) {
        self.standby = standby
        self.preferred = preferred
    }
}

extension ControllerState {
    /// Whether a node is in a standby zone.
    ///
    /// After a switch of sites, such a node keeps its voters until the placement driver has moved them.
    package func isStandby(_ node: NodeID) -> Bool {
        !zoneRoles.standby.isEmpty && nodes[node].map { zoneRoles.standby.contains($0.zone) } == true
    }

    /// The members in standby zones, in ascending order.
    package var standbyNodes: [NodeID] { zoneRoles.standby.isEmpty ? [] : nodes.keys.filter(isStandby).ordered() }

    /// A group's replicas that are in a standby zone and do not vote, oldest first.
    ///
    /// A data group normally has one, and two while that replica moves. Group 0 has one on every standby node.
    package func standbyReplicas(of group: GroupID) -> [(id: ReplicaID, placement: Placement)] {
        guard !zoneRoles.standby.isEmpty, let replicas = groups[group] else { return [] }
        return replicas.filter { !$0.value.isVoter && isStandby($0.value.node) }.ordered { $0.key < $1.key }
            .map { ($0.key, $0.value) }
    }

    /// Whether a replica of a data group is a standby replica, or was one until its zone joined the main site.
    ///
    /// Such a replica has no vote, and no change of voters or shards waits for it.
    package func isStandbyPlacement(_ placement: Placement) -> Bool {
        hasHadZoneRoles && !placement.mayVote && (nodes[placement.node]?.isVoter == true || isStandby(placement.node))
    }

    /// The result of `nodes(of:)` for a data group, without the nodes of its standby replicas.
    package func mainNodes(of group: GroupID) -> [NodeID] {
        placements(of: group).filter { !$0.isLeaving && !isStandbyPlacement($0) }.map(\.node).ordered()
    }

    /// Whether a node is in a zone that should hold the leaders; false for all nodes if no zone is preferred.
    package func isPreferred(_ node: NodeID) -> Bool {
        !zoneRoles.preferred.isEmpty && nodes[node].map { zoneRoles.preferred.contains($0.zone) } == true
    }

    /// Whether any replica on a node should vote, or has yet to stop voting.
    package func hasVote(_ node: NodeID) -> Bool {
        groups.values.contains { $0.values.contains { $0.node == node && $0.mayVote } }
    }

    /// Ranks the nodes as leaders; a lower number is better, and a node that is not listed has the rank 0.
    package var leaderRanks: [NodeID: Int] {
        var ranks: [NodeID: Int] = [:]
        for id in nodes.keys where isPreferred(id) || isStandby(id) { ranks[id] = isStandby(id) ? 1 : -1 }
        return ranks
    }
}
