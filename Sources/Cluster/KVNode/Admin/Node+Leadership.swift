package import KVAdminModel
package import KVBase
import KVController
import KVReplication
package import KVRequests
import KVService

// Transfers leadership, on request or before the node stops.

extension Node {
    package func transferLeadership(
        of group: GroupID?,
        to node: NodeID?,
        completion: @escaping @Sendable (Result<[LeadershipTransfer], ServiceError>) -> Void
    ) {
        onHome { [self] in
            if let retirement { return completion(.failure(retirement)) }
            if let group, groups[group] == nil, controller.state.groups[group] == nil {
                return completion(.failure(ServiceError(.notFound, "there is no group \(group)")))
            }
            if let node, members[node] == nil {
                return completion(.failure(ServiceError(.notFound, "node \(node) is not a member")))
            }
            let led: @Sendable () -> [GroupReplica] = { [self] in
                let all = sortedGroups.filter { ($0.id == group || group == nil) && $0.isLeader }
                guard isPlaced, let node else { return all }
                // The target takes the groups in which it votes; if there are none, the refusal says so.
                let shared = all.filter { voterNodes(in: $0).contains(node) }
                return shared.isEmpty ? all : shared
            }
            if let group, led().isEmpty {
                let text = "node \(settings.node) does not lead group \(group)"
                return completion(.failure(ServiceError(.notLeader, text, leader: leader(of: group))))
            }
            // After each check of its quorum, a leader counts followers as inactive until they answer again.
            let patience = 2 * UInt64(settings.group.electionTicks) * settings.group.tickNanoseconds
            let call = RollCall()
            wait(until: clock.monotonicNanoseconds + patience) { [self] in
                let silent = poll(call)
                return led().allSatisfy { group in
                    // The best successor gets time to answer before another is chosen.
                    guard let target = node ?? successor(of: group) else { return false }
                    return target == settings.node || (couldLead(target, group) && !silent.contains(target))
                }
            } then: { [self] in
                begin(led().filter { _ in node != settings.node }, to: node, silent: poll(call), completion)
            }
        }
    }

    private func begin(
        _ led: [GroupReplica],
        to node: NodeID?,
        silent: Set<NodeID>,
        _ completion: @escaping @Sendable (Result<[LeadershipTransfer], ServiceError>) -> Void
    ) {
        var asked: [(group: GroupID, target: NodeID)] = []
        for group in led {
            switch beginTransfer(of: group, to: node, silent: silent) {
            case .failure(let error): return completion(.failure(error))
            case .success(let target):
                noteLeaderChosenByHand(of: group.id)
                asked.append((group.id, target))
            }
        }
        finish(asked, completion)
    }

    private func beginTransfer(
        of group: GroupReplica,
        to node: NodeID?,
        silent: Set<NodeID>
    ) -> Result<NodeID, ServiceError> {
        guard let target = node ?? group.successor(where: { couldLead($0, group) && !silent.contains($0) }) else {
            let text = "group \(group.id) has no other voter that could lead it now"
            return .failure(
                ServiceError(.conflict, text + shortfallText(of: voterNodes(in: group), in: group, silent: silent))
            )
        }
        guard isConnected(target) else {
            return .failure(ServiceError(.conflict, "node \(target) is not connected, so it cannot lead"))
        }
        guard !silent.contains(target) else {
            return .failure(ServiceError(.conflict, "node \(target) does not answer, so it cannot lead"))
        }
        // A full node also falls behind, so the disk is the cause to name.
        if node != nil, group.isDiskFull(on: target) {
            let text = "the disk of node \(target) is full: as leader of group \(group.id) it would refuse writes"
            return .failure(ServiceError(.conflict, text))
        }
        guard couldLead(target, group) else {
            let text = "node \(target) cannot lead group \(group.id) before it has caught up"
            return .failure(ServiceError(.conflict, text + shortfallText(of: [target], in: group, silent: silent)))
        }
        do throws(ServiceError) {
            try group.transferLeadership(to: target)
            return .success(target)
        } catch {
            return .failure(error)
        }
    }

    /// Waits a bounded time until other nodes lead.
    private func finish(
        _ asked: [(group: GroupID, target: NodeID)],
        _ completion: @escaping @Sendable (Result<[LeadershipTransfer], ServiceError>) -> Void
    ) {
        let until = clock.monotonicNanoseconds + Self.handOverNanosecondsMax
        wait(until: until) { [self] in
            asked.allSatisfy { transfer in groups[transfer.group].map(isHandedOver) ?? true }
        } then: { [self] in
            let done = asked.map {
                LeadershipTransfer(group: $0.group, target: $0.target, leader: leader(of: $0.group))
            }
            completion(.success(done))
        }
    }

    /// How long the groups that a node leads have to find another leader.
    private static let handOverNanosecondsMax: UInt64 = 2_000_000_000

    /// Hands the leadership of every group over and waits until others lead, so that the node can stop without a client noticing.
    ///
    /// `completion` is called on the home scheduler, at the latest after two seconds.
    package func handOver(completion: @escaping @Sendable () -> Void) {
        onHome { [self] in
            guard shutdown.advance(to: .handingOver) else { return completion() }
            let until = clock.monotonicNanoseconds + Self.handOverNanosecondsMax
            wait(until: until) { [self] in
                for group in sortedGroups where group.isLeader && !group.isTransferring {
                    // A successor that is behind would stall writes, so it catches up first while there is time.
                    if let target = successor(of: group) { handOver(group, to: target) }
                }
                return sortedGroups.allSatisfy { isHandedOver($0) || $0.successor(where: isConnected) == nil }
            } then: { [self] in
                if !isRemoved, members.count > 1,
                    let reason = quorumLoss(without: settings.node, isRemoval: false, silent: [])
                {
                    log.warning(
                        "stopping this node leaves no majority: writes will fail until more nodes are available",
                        metadata: ["reason": "\(reason)"]
                    )
                }
                completion()
            }
        }
    }

    private func isHandedOver(_ group: GroupReplica) -> Bool {
        group.stopReason != nil || (!group.isLeader && group.leaderNode != nil)
    }

    /// Asks a group's leader, which may be this node, to hand the group to `target`; there is no answer.
    func requestLeadership(of group: GroupID, for target: NodeID, from leader: NodeID) {
        tell(leader, .leadership, LeadershipRequest(group: group, target: target).encoded)
    }

    /// Hands a group over, unless the target would stall writes or pass the group on.
    func handOverIfFit(_ request: LeadershipRequest) {
        let target = request.target
        let isWanted =
            request.viewIndex == 0
            ? controller.state.voterNodes(of: request.group).contains(target)
            : controller.appliedIndex < request.viewIndex || !reachesController
                || groups[request.group]?.mayBeReplaced == true
        guard isWanted, let group = groups[request.group], group.isLeader, !group.isTransferring,
            voterNodes(in: group).contains(target), couldLead(target, group),
            !group.isDiskFull(on: target), !host.wrongClocks.contains(target)
        else { return }
        handOver(group, to: target)
    }

    /// Hands a group's leadership to the voter on a node.
    func handOver(_ group: GroupReplica, to node: NodeID) {
        do throws(ServiceError) {
            try group.transferLeadership(to: node)
            log.info("handing leadership over", metadata: ["group": "\(group.id)", "to": "\(node)"])
        } catch {
            log.warning("cannot transfer leadership", metadata: ["group": "\(group.id)", "reason": "\(error.message)"])
        }
    }
}
