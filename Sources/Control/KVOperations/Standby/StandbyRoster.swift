import KVBase
import KVController

/// The standby's nodes and replicas, as one version of group 0's state lists them.
///
/// A standby node's own replica of group 0 may be waiting, so the node also takes newer rosters from other nodes.
struct StandbyRoster: Sendable, Equatable {
    struct Seat: Sendable, Equatable {
        var replica: ReplicaID
        var node: NodeID
        var isLeaving = false
    }

    /// The index of the last command in that version.
    var index: LogIndex = 0
    var nodes: [NodeID] = []
    /// Every group of the cluster, with its standby replicas.
    var groups: [GroupID: [Seat]] = [:]
    /// The group that owns shard 0.
    var coordinator = GroupID.controller

    /// Whether there are several data groups, whose logs need a common cut.
    var hasFurtherGroups: Bool { groups.count > 2 }

    /// Whether a replica's progress counts; a removed group's replica counts until its node deletes it.
    func counts(_ replica: ReplicaID, of group: GroupID, on node: NodeID) -> Bool {
        nodes.contains(node) && groups[group]?.contains { $0.replica == replica } != false
    }

    /// Whether a node has a replica of a data group.
    func holdsData(_ node: NodeID) -> Bool {
        groups.contains { group, seats in group != .controller && seats.contains { $0.node == node } }
    }

    /// The replicas that a later roster no longer counts, by ascending group.
    func losses(in later: StandbyRoster) -> [(group: GroupID, node: NodeID)] {
        groups.ordered { $0.key < $1.key }.flatMap { group, seats in
            seats.filter { !later.counts($0.replica, of: group, on: $0.node) }.map { (group, $0.node) }
        }
    }
}

extension StandbyRoster {
    init(_ state: ControllerState, at index: LogIndex) {
        (self.index, nodes) = (index, state.standbyNodes)
        coordinator = state.shardMap?.owners.first?.group ?? .controller
        for group in state.groups.keys { groups[group] = Self.seats(of: group, in: state) }
    }

    /// Omits a replica whose node was replaced under the same id, because its data is lost.
    static func seats(of group: GroupID, in state: ControllerState) -> [Seat] {
        let all = state.standbyReplicas(of: group).map {
            Seat(replica: $0.id, node: $0.placement.node, isLeaving: $0.placement.isLeaving)
        }
        return all.filter { old in !all.contains { $0.node == old.node && $0.replica > old.replica } }
    }
}

extension [StandbyRoster.Seat] {
    /// Those leaving replicas of one group that must pass the recovery point on to a replica that stays.
    var outgoing: Self { allSatisfy(\.isLeaving) ? [] : filter(\.isLeaving) }
}
