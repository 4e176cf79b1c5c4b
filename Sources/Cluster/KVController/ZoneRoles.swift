package import KVBase

/// The roles that the operator has given to zones. See docs/design/standby.md.
package struct ZoneRoles: Sendable, Equatable {
    /// The zones whose nodes hold no voters. Together, their nodes are *the standby*.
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
}
