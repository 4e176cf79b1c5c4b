package import KVAdminModel
package import KVBase
import KVController
import KVEnvironment
import KVNodeCore
import KVReplication
package import KVRequests
import KVService
import Logging

/// Transfers leadership, on request or before the node stops.
///
/// SENDABLE: touched on the home scheduler only.
package final class LeaderTransfers: @unchecked Sendable {
    /// The time limit for a transfer of leadership.
    private static let handOverNanosecondsMax: UInt64 = 2_000_000_000

    private let core: NodeCore
    private let reports: Reports
    private let quorumCheck: QuorumCheck

    private var zoneRoles = ZoneRoles()

    init(_ core: NodeCore, _ reports: Reports, _ quorumCheck: QuorumCheck) {
        self.core = core
        self.reports = reports
        self.quorumCheck = quorumCheck
    }

    /// Makes this node's transfers favor the preferred zones and avoid the standby; called when group 0 changes.
    package func followZoneRoles() {
        assert(core.home.isCurrentOrIdle)
        core.host.leaderRanks = core.controller.state.leaderRanks
        // The operator's latest order wins, so new roles end the earlier choices of leaders.
        if zoneRoles != core.controller.state.zoneRoles { reports.forgetLeadersChosenByHand() }
        zoneRoles = core.controller.state.zoneRoles
    }

    package func transferLeadership(
        of group: GroupID?,
        to node: NodeID?,
        completion: @escaping @Sendable (Result<[LeadershipTransfer], ServiceError>) -> Void
    ) {
        core.home.perform { [self] in
            if let retirement = core.lifecycle.retirement { return completion(.failure(retirement)) }
            if let group, core.groups[group] == nil, core.controller.state.groups[group] == nil {
                return completion(.failure(ServiceError(.notFound, "there is no group \(group)")))
            }
            if let node, core.cluster.members[node] == nil {
                return completion(.failure(ServiceError(.notFound, "node \(node) is not a member")))
            }
            let led: @Sendable () -> [GroupReplica] = { [self] in
                let all = core.groups.sorted.filter { ($0.id == group || group == nil) && $0.isLeader }
                guard core.cluster.isPlaced, let node else { return all }
                // Transfer only the groups in which the target votes. If there are none, try all groups, so that the
                // caller gets an error that explains why.
                let shared = all.filter { core.cluster.voterNodes(in: $0).contains(node) }
                return shared.isEmpty ? all : shared
            }
            if let group, led().isEmpty {
                let text = "node \(core.settings.node) does not lead group \(group)"
                return completion(.failure(ServiceError(.notLeader, text, leader: core.leaders.leader(of: group))))
            }
            // Allow two election timeouts, because after each quorum check a leader treats its followers as inactive
            // until they answer again.
            let patience = 2 * UInt64(core.settings.group.electionTicks) * core.settings.group.tickNanoseconds
            let call = RollCall()
            core.lifecycle.wait(until: core.clock.monotonicNanoseconds + patience) { [self] in
                let silent = quorumCheck.poll(call)
                return led().allSatisfy { group in
                    // Give the best successor time to answer before choosing a different node.
                    guard let target = node ?? core.cluster.successor(of: group) else { return false }
                    return target == core.settings.node
                        || (core.cluster.couldLead(target, group) && !silent.contains(target))
                }
            } then: { [self] in
                begin(
                    led().filter { _ in node != core.settings.node },
                    to: node,
                    silent: quorumCheck.poll(call),
                    completion
                )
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
                reports.noteLeaderChosenByHand(of: group.id)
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
        guard let target = node ?? group.successor(where: { core.cluster.couldLead($0, group) && !silent.contains($0) })
        else {
            let text = "group \(group.id) has no other voter that could lead it now"
            return .failure(
                ServiceError(
                    .conflict,
                    text + quorumCheck.shortfallText(of: core.cluster.voterNodes(in: group), in: group, silent: silent)
                )
            )
        }
        guard core.cluster.isConnected(target) else {
            return .failure(ServiceError(.conflict, "node \(target) is not connected, so it cannot lead"))
        }
        guard !silent.contains(target) else {
            return .failure(ServiceError(.conflict, "node \(target) does not answer, so it cannot lead"))
        }
        // Check the disk first: a full disk also makes a node lag, and is the more useful explanation.
        if node != nil, group.isDiskFull(on: target) {
            let text = "the disk of node \(target) is full: as leader of group \(group.id) it would refuse writes"
            return .failure(ServiceError(.conflict, text))
        }
        guard !group.hasSuspectDisk(on: target) else {
            let text =
                "a disk of node \(target) hangs or fails, so it cannot lead group \(group.id); see its alarms and its log"
            return .failure(ServiceError(.conflict, text))
        }
        guard core.cluster.couldLead(target, group) else {
            let text = "node \(target) cannot lead group \(group.id) before it has caught up"
            return .failure(
                ServiceError(.conflict, text + quorumCheck.shortfallText(of: [target], in: group, silent: silent))
            )
        }
        do throws(ServiceError) {
            try group.transferLeadership(to: target)
            return .success(target)
        } catch {
            return .failure(error)
        }
    }

    /// Waits a limited time for the transfers to finish, and then reports each group's leader.
    private func finish(
        _ asked: [(group: GroupID, target: NodeID)],
        _ completion: @escaping @Sendable (Result<[LeadershipTransfer], ServiceError>) -> Void
    ) {
        let until = core.clock.monotonicNanoseconds + Self.handOverNanosecondsMax
        core.lifecycle.wait(until: until) { [self] in
            asked.allSatisfy { transfer in core.groups[transfer.group].map(isHandedOver) ?? true }
        } then: { [self] in
            let done = asked.map {
                LeadershipTransfer(group: $0.group, target: $0.target, leader: core.leaders.leader(of: $0.group))
            }
            completion(.success(done))
        }
    }

    package func handOver(completion: @escaping @Sendable () -> Void) {
        core.home.perform { [self] in
            guard core.lifecycle.shutdown.advance(to: .handingOver) else { return completion() }
            let until = core.clock.monotonicNanoseconds + Self.handOverNanosecondsMax
            core.lifecycle.wait(until: until) { [self] in
                for group in core.groups.sorted where group.isLeader && !group.isTransferring {
                    // A lagging successor would stall writes, so let it catch up first while there is time.
                    if let target = core.cluster.successor(of: group) { handOver(group, to: target) }
                }
                return core.groups.sorted.allSatisfy {
                    isHandedOver($0) || $0.successor(where: core.cluster.isConnected) == nil
                }
            } then: { [self] in
                if !core.lifecycle.isRemoved, !core.lifecycle.isRecovering, core.cluster.members.count > 1,
                    let reason = quorumCheck.quorumLoss(without: core.settings.node, isRemoval: false, silent: [])
                {
                    core.log.warning(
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

    /// Transfers leadership as requested, but only if the target is able to lead.
    ///
    /// A lagging target would stall writes. A target with a full disk or a wrong clock would have to give up leadership
    /// again.
    package func handOverIfFit(_ request: LeadershipRequest) {
        let target = request.target
        let isWanted =
            request.controllerIndex == 0
            ? core.controller.state.voterNodes(of: request.group).contains(target)
            : core.controller.appliedIndex < request.controllerIndex || !core.cluster.reachesController
                || core.groups[request.group]?.mayBeReplaced == true
        guard isWanted, let group = core.groups[request.group], group.isLeader, !group.isTransferring,
            core.cluster.voterNodes(in: group).contains(target), core.cluster.couldLead(target, group),
            !group.isDiskFull(on: target), !core.host.wrongClocks.contains(target)
        else { return }
        handOver(group, to: target)
    }

    /// Hands a group's leadership to the voter on a node.
    func handOver(_ group: GroupReplica, to node: NodeID) {
        do throws(ServiceError) {
            try group.transferLeadership(to: node)
            core.log.info("handing leadership over", metadata: ["group": "\(group.id)", "to": "\(node)"])
        } catch {
            core.log.warning(
                "cannot transfer leadership",
                metadata: ["group": "\(group.id)", "reason": "\(error.message)"]
            )
        }
    }
}

extension LeaderTransfers {
    var handlers: [AdminHandler] {
        [
            AdminHandler(\.members.transferLeadership) { body, _ in
                let (group, node) = try body.parsed()
                return try await awaitResult { self.transferLeadership(of: group, to: node, completion: $0) }
            }
        ]
    }
}
