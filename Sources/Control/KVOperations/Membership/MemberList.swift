import KVAdminModel
import KVBase
import KVController
import KVEnvironment
import KVNodeCore
import KVRaft
import KVReplication
import KVRequests

/// Describes the members, their replicas and their unfinished changes.
///
/// SENDABLE: touched on the home scheduler only.
final class MemberList: @unchecked Sendable {
    private let core: NodeCore
    private let reports: Reports

    init(_ core: NodeCore, _ reports: Reports) {
        self.core = core
        self.reports = reports
    }

    var currentMembers: ClusterMembers {
        let state = core.controller.state
        guard state.cluster != nil else {
            let first = core.cluster.members.ordered { $0.key < $1.key }.map { id, address in
                ClusterMembers.Member(
                    id: id,
                    incarnation: nil,
                    addresses: ["peer": address],
                    isReachable: core.cluster.isReachable(id),
                    isVoter: true,
                    state: .steady,
                    replicas: []
                )
            }
            return ClusterMembers(cluster: core.identity.cluster, leader: core.cluster.controllerLeader, members: first)
        }
        let all = state.nodes.ordered { $0.key < $1.key }.map { id, node in
            let replicas = replicas(of: id)
            return ClusterMembers.Member(
                id: id,
                incarnation: node.incarnation,
                addresses: node.addresses,
                isReachable: core.cluster.isReachable(id),
                isVoter: node.isVoter,
                isStandby: state.isStandby(id),
                state: memberState(id, node, replicas),
                replicas: replicas
            )
        }
        return ClusterMembers(cluster: core.identity.cluster, leader: core.cluster.controllerLeader, members: all)
    }

    func memberState(
        _ id: NodeID,
        _ node: ControllerState.Node,
        _ replicas: [ClusterMembers.Replica]
    ) -> ClusterMembers.State {
        assert(core.home.isCurrentOrIdle)
        if node.isLeaving { return .leaving }
        if core.cluster.isAwaited(id) { return .awaited }
        // A replacement is not finished until the old node has left.
        if node.replaces != nil { return .catchingUp }
        let isCatchingUp = replicas.contains { replica in
            guard core.cluster.isPlaced else { return replica.role != (node.isVoter ? "voter" : "learner") }
            // Ignore replicas that the placement driver is moving to this member, because such moves are not membership
            // changes.
            let placement = core.controller.state.groups[replica.ids.group]?[replica.ids.replica]
            return placement?.isArriving == true && placement?.replaces == nil
        }
        return isCatchingUp ? .catchingUp : .steady
    }

    func replicas(of id: NodeID) -> [ClusterMembers.Replica] {
        core.controller.state.groups.flatMap { group, placements in
            placements.compactMap { $1.node == id ? describe($0, $1, of: group) : nil }
        }.ordered { $0.ids < $1.ids }
    }

    private func describe(
        _ replica: ReplicaID,
        _ placement: ControllerState.Placement,
        of group: GroupID
    ) -> ClusterMembers.Replica {
        let hosted = core.cluster.informedReplica(of: group)
        var (role, lag) = (role(of: replica, in: hosted?.configuration), UInt64?.none)
        if let hosted, hosted.isLeader {
            lag = hosted.progress.first { $0.replica == replica }.map {
                hosted.lastIndex - min($0.match, hosted.lastIndex)
            }
        } else if core.cluster.isPlaced {
            let reported = reports.report(of: group)?.replicas.first { $0.id == replica }
            lag = reported?.lag
            if !placement.isArriving, !placement.isLeaving {
                role = placement.isVoter ? "voter" : "learner"
            } else if hosted == nil {
                role = reported.map { "\($0.role)" } ?? (placement.isLeaving ? "outgoing" : "planned")
            }
        }
        return ClusterMembers.Replica(group: group, replica: replica, role: role, lag: lag)
    }

    private func role(of replica: ReplicaID, in configuration: Configuration?) -> String {
        guard let configuration else { return "planned" }
        if configuration.voters.contains(replica) { return "voter" }
        if configuration.outgoing.contains(replica) { return "outgoing" }
        return configuration.isLearner(replica) ? "learner" : "planned"
    }

    /// Whether the member is disconnected.
    ///
    /// It also counts as disconnected if the connected host has the member's id but a different data directory.
    func isAway(_ id: NodeID) -> Bool {
        assert(core.home.isCurrentOrIdle)
        guard id != core.settings.node else { return false }
        return core.controller.state.nodes[id].map {
            $0.incarnation == nil || core.cluster.connected[id]?.incarnation != $0.incarnation
        }
            ?? false
    }

    /// Whether a host is asking to join with this member's id, but with a different data directory than the member had.
    func hasNewIncarnation(_ id: NodeID) -> Bool {
        assert(core.home.isCurrentOrIdle)
        let known = core.controller.state.nodes[id]?.incarnation
        return core.peers.unknownCallers.hasOtherIncarnation(of: id, than: known, now: core.clock.monotonicNanoseconds)
    }

    /// Whether the given node may be holding up another member's departure, by failing to take over that member's data.
    ///
    /// If so, the operator must be allowed to remove or replace the node even though the departure is unfinished.
    private func mayBlockDeparture(_ node: NodeID, of leaving: NodeID) -> Bool {
        core.cluster.isPlaced && (isAway(node) || core.controller.state.nodes[node]?.replaces == leaving)
    }

    /// Refuses a membership change while a shard is moving, or while a member other than `node` has an unfinished
    /// change.
    ///
    /// If placement is on, automatic moves are not a reason to refuse. Group 0 then prevents conflicts between shard
    /// moves and replica changes itself. The change of a standby node affects no majority, so it runs next to any other.
    func refusalOfConcurrentChange(besides node: NodeID?) -> ServiceError? {
        assert(core.home.isCurrentOrIdle)
        let state = core.controller.state
        func isOnlyStandby(_ id: NodeID) -> Bool {
            let holder = state.nodes[id]?.replaces ?? id
            return state.isStandby(holder) && !state.hasVote(holder)
        }
        if let node, isOnlyStandby(node) { return nil }
        let hasSpareNode = state.voters.count > state.placement?.replicas ?? .max
        if !core.cluster.isPlaced, let (shard, move) = state.currentMove {
            let text =
                "another change is under way: shard \(shard) is moving to group \(move.target); wait until it has finished"
            return ServiceError(.conflict, text)
        }
        for listed in currentMembers.members where listed.id != node?.description && !listed.isSteady {
            let member = (id: NodeID(reported: listed.id), state: ClusterMembers.State(rawValue: listed.state))
            if isOnlyStandby(member.id) { continue }
            if member.state == .leaving, let node, mayBlockDeparture(node, of: member.id) { continue }
            if hasSpareNode, member.state == .catchingUp, state.nodes[member.id]?.replaces == nil { continue }
            let what =
                switch member.state {
                case .awaited: "node \(member.id) was added and has not joined: start it with --join, or remove it"
                case .catchingUp: "node \(member.id) is catching up"
                default: "node \(member.id) is leaving"
                }
            return ServiceError(.conflict, "another change is under way: \(what); only one change can run at a time")
        }
        return nil
    }
}
