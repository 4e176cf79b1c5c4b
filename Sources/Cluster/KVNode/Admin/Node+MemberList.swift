package import KVAdminModel
import KVBase
import KVController
import KVPlacement
import KVRaft
import KVReplication
package import KVRequests
import KVService

// The members and their replicas, as `kvctl member list` shows them.

extension Node {
    package func members(completion: @escaping @Sendable (Result<ClusterMembers, ServiceError>) -> Void) {
        onHome { [self] in
            // A removed node's list is out of date.
            if let retirement, isRemoved { return completion(.failure(retirement)) }
            var list = currentMembers
            if let noteOnDividing { list.notes.append(noteOnDividing) }
            completion(.success(list))
        }
    }

    var currentMembers: ClusterMembers {
        let state = controller.state
        guard state.cluster != nil else {
            let first = members.ordered { $0.key < $1.key }.map { id, address in
                ClusterMembers.Member(
                    id: id,
                    incarnation: nil,
                    addresses: ["peer": address],
                    isReachable: isReachable(id),
                    isVoter: true,
                    state: .steady,
                    replicas: []
                )
            }
            return ClusterMembers(cluster: identity.cluster, leader: controllerLeader, members: first)
        }
        let all = state.nodes.ordered { $0.key < $1.key }.map { id, node in
            let replicas = replicas(of: id)
            return ClusterMembers.Member(
                id: id,
                incarnation: node.incarnation,
                addresses: node.addresses,
                isReachable: isReachable(id),
                isVoter: node.isVoter,
                state: memberState(id, node, replicas),
                replicas: replicas
            )
        }
        return ClusterMembers(cluster: identity.cluster, leader: controllerLeader, members: all)
    }

    func memberState(
        _ id: NodeID,
        _ node: ControllerState.Node,
        _ replicas: [ClusterMembers.Replica]
    ) -> ClusterMembers.State {
        if node.isLeaving { return .leaving }
        if isAwaited(id) { return .awaited }
        // A replacement is not finished until the old node has left.
        if node.replaces != nil { return .catchingUp }
        let isCatchingUp = replicas.contains { replica in
            guard isPlaced else { return replica.role != (node.isVoter ? "voter" : "learner") }
            // A replica that moves here is routine work of the driver, and not a change of the member.
            let placement = controller.state.groups[replica.ids.group]?[replica.ids.replica]
            return placement?.isArriving == true && placement?.replaces == nil
        }
        return isCatchingUp ? .catchingUp : .steady
    }

    func replicas(of id: NodeID) -> [ClusterMembers.Replica] {
        controller.state.groups.flatMap { group, placements in
            placements.compactMap { $1.node == id ? describe($0, $1, of: group) : nil }
        }.ordered { $0.ids < $1.ids }
    }

    private func describe(
        _ replica: ReplicaID,
        _ placement: ControllerState.Placement,
        of group: GroupID
    ) -> ClusterMembers.Replica {
        let hosted = informedReplica(of: group)
        var (role, lag) = (role(of: replica, in: hosted?.configuration), UInt64?.none)
        if let hosted, hosted.isLeader {
            lag = hosted.progress.first { $0.replica == replica }.map {
                hosted.lastIndex - min($0.match, hosted.lastIndex)
            }
        } else if isPlaced {
            let reported = report(of: group)?.replicas.first { $0.id == replica }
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
}
