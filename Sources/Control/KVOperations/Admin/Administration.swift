package import KVAdminModel
import KVBase
import KVController
import KVEnvironment
import KVNodeCore
import KVReplication
package import KVRequests
package import KVService
import Logging

/// Checks administrators' requests to change the members or to stop this node.
///
/// The leader of group 0 logs an accepted change as the desired state, and `Reconciliation` carries it out.
///
/// SENDABLE: touched on the home scheduler only.
package final class Administration: @unchecked Sendable {
    /// The maximum time that a joining host waits before it repeats its join request.
    private static let callNanosecondsMax: UInt64 = 4_000_000_000
    /// How long a member change waits for shard moves.
    ///
    /// This is long enough for an election and a few moves, and shorter than kvctl's timeout.
    private static let shardMovesNanosecondsMax: UInt64 = 3_000_000_000

    private let core: NodeCore
    private let reports: Reports
    private let quorumCheck: QuorumCheck
    private let memberList: MemberList
    private let placementRunner: PlacementRunner

    package var onStopRequested: (@Sendable () -> Void)?

    init(
        _ core: NodeCore,
        _ reports: Reports,
        _ quorumCheck: QuorumCheck,
        _ memberList: MemberList,
        _ placementRunner: PlacementRunner
    ) {
        self.core = core
        self.reports = reports
        self.quorumCheck = quorumCheck
        self.memberList = memberList
        self.placementRunner = placementRunner
    }

    package func members(completion: @escaping @Sendable (Result<ClusterMembers, ServiceError>) -> Void) {
        core.home.perform { [self] in
            // If this node was removed from the cluster, its member list is out of date, so return an error instead.
            if let retirement = core.lifecycle.retirement, core.lifecycle.isRemoved {
                return completion(.failure(retirement))
            }
            var list = memberList.currentMembers
            if let noteOnDividing = placementRunner.noteOnDividing { list.notes.append(noteOnDividing) }
            completion(.success(list))
        }
    }

    package func change(
        _ change: MemberChange,
        completion: @escaping @Sendable (Result<Bool, ServiceError>) -> Void
    ) {
        core.home.perform { [self] in
            guard case .replace(let node, let new, _, isKnownLost: false) = change, new == node, memberList.isAway(node)
            else {
                return checkAndCarryOut(change, completion)
            }
            // The new host may have just started, so wait for its next join request. Only the leader records join
            // requests, so other nodes skip the wait.
            core.lifecycle.wait(until: core.clock.monotonicNanoseconds + Self.callNanosecondsMax) { [self] in
                memberList.hasNewIncarnation(node) || !memberList.isAway(node)
                    || core.groups[.controller]?.isLeader != true
            } then: { [self] in
                checkAndCarryOut(change, completion)
            }
        }
    }

    private func checkAndCarryOut(
        _ change: MemberChange,
        _ completion: @escaping @Sendable (Result<Bool, ServiceError>) -> Void
    ) {
        guard core.groups[.controller]?.isLeader == true else { return callRollAndCarryOut(change, completion) }
        afterShardMoves(blocking: change) { [self] in
            reports.refreshReports { [self] in callRollAndCarryOut(change, completion) }
        }
    }

    /// Waits a limited time for the shard moves that block `change` to finish.
    ///
    /// The placement driver is paused meanwhile, so that it starts no new moves.
    private func afterShardMoves(blocking change: MemberChange, _ next: @escaping @Sendable () -> Void) {
        let node: NodeID
        switch change {
        case .promote(let id), .replace(let id, _, _, _): node = id
        case .add, .remove: return next()
        }
        guard core.controller.state.refusalWhileShardsMove(on: node) != nil else { return next() }
        let deadline = core.clock.monotonicNanoseconds + Self.shardMovesNanosecondsMax
        placementRunner.pauseDriver(until: deadline + Self.shardMovesNanosecondsMax)
        core.lifecycle.wait(until: deadline) { [self] in
            core.controller.state.refusalWhileShardsMove(on: node) == nil || core.groups[.controller]?.isLeader != true
        } then: {
            next()
        }
    }

    private func callRollAndCarryOut(
        _ change: MemberChange,
        _ completion: @escaping @Sendable (Result<Bool, ServiceError>) -> Void
    ) {
        let passes: @Sendable (Set<NodeID>) -> Bool = { [self] silent in
            // A follower only redirects to the leader, so it need not wait for its peers to answer.
            guard core.groups[.controller]?.isLeader == true else { return true }
            return core.controllerClient.controllerLoss(silent: silent) == nil
                && (isAlreadyDone(change) || refusal(of: change, silent: silent) == nil)
        }
        quorumCheck.callRoll(until: passes) { [self] silent in
            let hadPassed = passes(silent)
            core.controllerClient.whenControllerIsIdle { [self] in
                // The roll call ended early, and a node that it did not wait for may have become a voter since.
                if hadPassed, !passes(silent) { return callRollAndCarryOut(change, completion) }
                carryOut(change, silent: silent, completion)
            }
        }
    }

    private func carryOut(
        _ change: MemberChange,
        silent: Set<NodeID>,
        _ completion: @escaping @Sendable (Result<Bool, ServiceError>) -> Void
    ) {
        let group: GroupReplica
        do throws(ServiceError) { group = try core.controllerClient.controllerForOrders(silent: silent) } catch {
            return completion(.failure(error))
        }
        if isAlreadyDone(change) { return completion(.success(false)) }
        if let refusal = refusal(of: change, silent: silent) { return completion(.failure(refusal)) }
        let command: ControllerCommand =
            switch change {
            case .add(let node, let address, let staysLearner):
                .nodeAdded(node, isVoter: !staysLearner, addresses: ["peer": address])
            case .promote(let node): .nodePromoted(node)
            case .remove(let node): .nodeRemoved(node)
            case .replace(let old, let new, let address, _):
                .nodeReplaced(old, by: new, addresses: ["peer": address])
            }
        placementRunner.noteOrder(command)
        core.log.notice("changing the membership", metadata: ["change": "\(change)"])
        core.controllerClient.order(command, group) { completion($0.map { .failure($0) } ?? .success(true)) }
    }

    package func stopNode(force: Bool, completion: @escaping @Sendable (ServiceError?) -> Void) {
        core.home.perform { [self] in
            guard let onStopRequested else {
                return completion(ServiceError(.unavailable, "this process does not support remote stop requests"))
            }
            core.lifecycle.shutdown.stopRequested()
            // Skip the quorum check for a removed or superseded node, because such a node is not part of any majority.
            guard !force, !core.lifecycle.isRemoved, !core.lifecycle.participation.isSuperseded else {
                completion(nil)
                return onStopRequested()
            }
            quorumCheck.callRoll { [self] silent in
                quorumCheck.quorumLoss(without: core.settings.node, isRemoval: false, silent: silent) == nil
            } then: { [self] silent in
                if let reason = quorumCheck.quorumLoss(without: core.settings.node, isRemoval: false, silent: silent) {
                    core.lifecycle.shutdown.stopRefused()
                    return completion(
                        ServiceError(.conflict, "\(reason); use --force (over HTTP, \"force\": true) to stop it anyway")
                    )
                }
                completion(nil)
                onStopRequested()
            }
        }
    }

    // MARK: Checks

    private func isAlreadyDone(_ change: MemberChange) -> Bool {
        let nodes = core.controller.state.nodes
        func isSteady(_ id: NodeID) -> Bool {
            nodes[id].map { memberList.memberState(id, $0, memberList.replicas(of: id)) == .steady } ?? false
        }
        switch change {
        case .add(let node, let address, let staysLearner):
            guard let known = nodes[node], known.addresses["peer"] == address, known.isVoter == !staysLearner else {
                return false
            }
            return isSteady(node) && refusalOfKnown(node, known, true) == nil
        case .promote(let node):
            return nodes[node]?.isVoter == true && isSteady(node) && !core.controller.state.isStandby(node)
        case .remove: return false
        case .replace(let old, let new, let address, let isKnownLost):
            if let present = nodes[new], present.replaces == old {
                // This replacement is already in progress, so the request is usually a duplicate. The exception is a
                // node that rejoined with the same id and then lost its data again.
                return new != old || present.incarnation == nil
                    || !(memberList.isAway(new) && (isKnownLost || memberList.hasNewIncarnation(new)))
            }
            // If the node is already running with the incarnation that group 0 has recorded, the replacement is
            // complete and this request is a duplicate.
            if new == old, !isKnownLost, !memberList.isAway(old), !memberList.hasNewIncarnation(old) {
                return nodes[old] != nil
            }
            return nodes[old] == nil && nodes[new]?.addresses["peer"] == address && nodes[new]?.isLeaving == false
        }
    }

    /// Returns the error for adding a node that is already a member, or nil if the request repeats an earlier request.
    private func refusalOfKnown(_ id: NodeID, _ known: ControllerState.Node, _ isSame: Bool) -> ServiceError? {
        if memberList.hasNewIncarnation(id), !core.cluster.isAwaited(id) {
            let text =
                "node \(id) is already a member, and a host with another data directory asks to join as node \(id). If the node lost its data,"
                + " run 'kvctl member replace \(id) \(id)'; otherwise give the host another node.id"
            return ServiceError(.conflict, text)
        }
        return isSame ? nil : ServiceError(.conflict, "node \(id) is already a member: see 'kvctl member list'")
    }

    /// Returns the reason why a change cannot be made now, or nil if the change is allowed.
    ///
    /// `silent` lists the peers that did not respond; they do not count towards a majority.
    private func refusal(of change: MemberChange, silent: Set<NodeID>) -> ServiceError? {
        let nodes = core.controller.state.nodes
        switch change {
        case .add(let node, let address, let staysLearner):
            if let known = nodes[node], !known.isLeaving {
                let isSame = known.addresses["peer"] == address && known.isVoter == !staysLearner
                return refusalOfKnown(node, known, isSame)
            }
            return refusal(of: address, for: node)
                ?? (core.cluster.isPlaced ? nil : memberList.refusalOfConcurrentChange(besides: nil))
        case .promote(let node):
            guard let known = nodes[node] else { return unknown(node) }
            if known.isVoter, core.controller.state.isStandby(node) {
                let text =
                    "node \(node) is in the standby zone \(known.zone), which has no voters: see 'kvctl zone switch --help'"
                return ServiceError(.conflict, text)
            }
            if known.isVoter { return nil }
            // Refuse to promote an unresponsive node. Leaders postpone a promotion only if the learner is disconnected,
            // and a hung process still looks connected.
            if silent.contains(node) {
                return ServiceError(
                    .conflict,
                    "node \(node) does not answer, so it cannot become a voter; check it and try again"
                )
            }
            return memberList.refusalOfConcurrentChange(besides: node)
        case .remove(let node):
            guard let known = nodes[node] else { return unknown(node) }
            if known.isLeaving { return nil }
            guard core.controller.state.voters.contains(where: { $0 != node }) else {
                return ServiceError(
                    .conflict,
                    "node \(node) is the last voter and cannot be removed; add another voter first"
                )
            }
            if let reason = quorumCheck.quorumLoss(without: node, isRemoval: true, silent: silent) {
                return ServiceError(.conflict, reason)
            }
            if core.cluster.isPlaced, let reason = placementRunner.refusalOfEmptying(node) {
                return ServiceError(.conflict, reason)
            }
            // A non-voting node may be removed even while another change is in progress.
            let votes = memberList.replicas(of: node).contains { $0.role == "voter" }
            return votes ? memberList.refusalOfConcurrentChange(besides: node) : nil
        case .replace(let old, let new, let address, let isKnownLost):
            guard let known = nodes[old] else { return unknown(old) }
            if known.isLeaving { return ServiceError(.conflict, "node \(old) is already leaving") }
            if new != old, nodes[new] != nil { return ServiceError(.conflict, "node \(new) is already a member") }
            if new == old, !isKnownLost, !memberList.isAway(old) {
                let text =
                    "node \(old) is running with its data, and another host asks to join under its id: give that host another node.id, or stop node \(old) first"
                return ServiceError(.conflict, text)
            }
            if new == old, !isKnownLost, !memberList.hasNewIncarnation(old) {
                let text =
                    "node \(old) cannot be reached, and no host with a new data directory asks to replace it. Start that host with --join first. Use --force"
                    + " only if the data is certainly lost: the old data directory will be refused permanently"
                return ServiceError(.conflict, text)
            }
            if new == old, let reason = quorumCheck.quorumLoss(without: old, isRemoval: false, silent: silent) {
                return ServiceError(.conflict, "replacing node \(old) would disconnect it immediately, and \(reason)")
            }
            if let reason = placementRunner.refusalOfReplacing(old) {
                return ServiceError(.conflict, reason)
            }
            return refusal(of: address, for: new, insteadOf: old) ?? memberList.refusalOfConcurrentChange(besides: old)
        }
    }

    private func unknown(_ node: NodeID) -> ServiceError {
        let ids = core.controller.state.nodes.keys.ordered().map(\.description).joined(separator: ", ")
        return ServiceError(.notFound, "node \(node) is not a member; members are \(ids)")
    }

    private func refusal(of address: String, for node: NodeID, insteadOf old: NodeID? = nil) -> ServiceError? {
        let port = address.lastIndex(of: ":").flatMap { Int(address[address.index(after: $0)...]) } ?? 0
        guard (1...65_535).contains(port), address.utf8.count <= ControllerFormat.textBytesMax, !address.hasPrefix(":"),
            address.utf8.allSatisfy({ $0 > 0x20 && $0 < 0x7f }), node.rawValue > 0
        else {
            return ServiceError(.badRequest, "'\(address)' is not a valid peer address; expected host:port")
        }
        let taken = core.controller.state.nodes.first {
            $0.key != node && $0.key != old && $0.value.addresses["peer"] == address
        }
        return taken.map { ServiceError(.conflict, "\(address) is the address of node \($0.key)") }
    }
}

extension Administration {
    var handlers: [AdminHandler] {
        [
            AdminHandler(\.members.list) { _ in try await awaitResult(self.members) },
            AdminHandler(\.members.add) { body, _ in try await self.change(body.parsed()) },
            AdminHandler(\.members.remove) { try await self.change(.remove($0.member())) },
            AdminHandler(\.members.promote) { try await self.change(.promote($0.member())) },
            AdminHandler(\.members.replace) { try await self.change($0.parsed(replacing: $1.member())) },
            AdminHandler(\.members.stop) { body, _ in
                try await awaitSuccess { self.stopNode(force: body.force == true, completion: $0) }
                return true
            },
        ]
    }

    private func change(_ order: MemberChange) async throws -> MemberReceipt {
        MemberReceipt(changed: try await awaitResult { change(order, completion: $0) })
    }
}
