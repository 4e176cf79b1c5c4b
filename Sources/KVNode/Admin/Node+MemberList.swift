import KVBase
import KVController
import KVRaft
import KVReplication
package import KVService

// The members and their replicas, as `kvctl member list` shows them.

extension Node {
    package func members(completion: @escaping @Sendable (Result<ClusterMembers, ServiceError>) -> Void) {
        onHome { [self] in
            // A removed node's list is out of date.
            if let retirement, isRemoved { return completion(.failure(retirement)) }
            completion(.success(currentMembers))
        }
    }

    var currentMembers: ClusterMembers {
        let state = controller.state
        guard state.cluster != nil else {
            let first = members.sorted { $0.key < $1.key }.map { id, address in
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
        let all = state.nodes.sorted { $0.key < $1.key }.map { id, node in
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
        let wanted = node.isVoter ? "voter" : "learner"
        // A replacement is not finished until the old node has left.
        return replicas.contains { $0.role != wanted } || node.replaces != nil ? .catchingUp : .steady
    }

    func replicas(of id: NodeID) -> [ClusterMembers.Replica] {
        var found: [ClusterMembers.Replica] = []
        for (group, placements) in controller.state.groups.sorted(by: { $0.key < $1.key }) {
            let hosted = groups[group]
            for (replica, placement) in placements.sorted(by: { $0.key < $1.key }) where placement.node == id {
                let progress = hosted?.isLeader == true ? hosted?.progress.first { $0.replica == replica } : nil
                found.append(
                    ClusterMembers.Replica(
                        group: group,
                        replica: replica,
                        role: role(of: replica, in: hosted?.configuration),
                        lag: progress.map { (hosted?.lastIndex ?? 0) - min($0.match, hosted?.lastIndex ?? 0) }
                    )
                )
            }
        }
        return found
    }

    private func role(of replica: ReplicaID, in configuration: Configuration?) -> String {
        guard let configuration else { return "planned" }
        if configuration.voters.contains(replica) { return "voter" }
        if configuration.outgoing.contains(replica) { return "outgoing" }
        return configuration.isLearner(replica) ? "learner" : "planned"
    }
}
