package import KVBase
import KVController
import KVRaft
import KVReplication
package import KVService

// What administrators ask for. A change of members is checked against what this node sees as leader of group 0, and then written down
// as an aim; see Node+Membership.

extension Node: AdminService {
    package func members(completion: @escaping @Sendable (Result<ClusterMembers, ServiceError>) -> Void) {
        onHome { [self] in
            // What it knows is as old as its removal.
            if let retirement, isRemoved { return completion(.failure(retirement)) }
            completion(.success(currentMembers))
        }
    }

    package func change(
        _ change: MemberChange,
        completion: @escaping @Sendable (Result<Bool, ServiceError>) -> Void
    ) {
        onHome { [self] in
            guard case .replace(let node, let new, _, isKnownLost: false) = change, new == node, isAway(node) else {
                return waitForStandings { [self] in carryOut(change, completion) }
            }
            // The host may have been started a moment ago, and calls again within a second.
            wait(until: clock.monotonicNanoseconds + Self.callNanosecondsMax) { [self] in
                hasNewLife(node) || !isAway(node)
            } then: { [self] in
                carryOut(change, completion)
            }
        }
    }

    /// How long a host that asks to join may take until it asks again.
    private static let callNanosecondsMax: UInt64 = 4_000_000_000

    private func carryOut(
        _ change: MemberChange,
        _ completion: @escaping @Sendable (Result<Bool, ServiceError>) -> Void
    ) {
        let group: GroupReplica
        do throws(ServiceError) { group = try controllerForOrders() } catch { return completion(.failure(error)) }
        if isSo(change) { return completion(.success(false)) }
        if let refusal = refusal(of: change) { return completion(.failure(refusal)) }
        let command: ControllerCommand =
            switch change {
            case .add(let node, let address, let staysLearner):
                .nodeAdded(node, isVoter: !staysLearner, addresses: ["peer": address])
            case .promote(let node): .nodePromoted(node)
            case .remove(let node): .nodeRemoved(node)
            case .replace(let old, let new, let address, _):
                .nodeReplaced(old, by: new, addresses: ["peer": address])
            }
        log.notice("changing the members", metadata: ["change": "\(change)"])
        order(command, group) { completion($0.map { .failure($0) } ?? .success(true)) }
    }

    /// Group 0's replica here, which leads and sees all that was ordered before.
    /// - Throws: where that is not so, with who leads or what to do.
    func controllerForOrders() throws(ServiceError) -> GroupReplica {
        if let retirement { throw retirement }
        if let controllerLoss { throw controllerLoss }
        guard let group = groups[.controller], group.isLeader else {
            let text = "changes of members, groups and shards go to the leader of group 0"
            throw ServiceError(.notLeader, text, leader: controllerLeader)
        }
        // Its state is not all applied before its term's first entry is.
        guard controller.state.cluster != nil, group.hasAppliedItsTerm else {
            throw ServiceError(.noLeader, "the leader of group 0 has just been elected; try again")
        }
        // What is on its way is not in what is seen yet, and two changes at once could each be right and both together wrong.
        guard group.appliedIndex == group.lastIndex else {
            throw ServiceError(.overloaded, "another command to group 0 is on its way; try again")
        }
        return group
    }

    /// Proposes a command to group 0 and says what became of it.
    func order(
        _ command: ControllerCommand,
        _ group: GroupReplica,
        _ completion: @escaping @Sendable (ServiceError?) -> Void
    ) {
        let deadline = clock.monotonicNanoseconds + settings.group.requestTimeoutNanoseconds
        group.proposeControl(
            command.encoded,
            origin: Origin(sink: ControlSink(completion), tag: 0, deadline: deadline)
        )
    }

    package func transferLeadership(
        of group: GroupID?,
        to node: NodeID?,
        completion: @escaping @Sendable (Result<[LeadershipTransfer], ServiceError>) -> Void
    ) {
        onHome { [self] in
            if let retirement { return completion(.failure(retirement)) }
            if let group, groups[group] == nil {
                return completion(.failure(ServiceError(.notFound, "there is no group \(group)")))
            }
            if let node, members[node] == nil {
                return completion(.failure(ServiceError(.notFound, "node \(node) is no member")))
            }
            let led: @Sendable () -> [GroupReplica] = { [self] in
                sortedGroups.filter { ($0.id == group || group == nil) && $0.isLeader }
            }
            if let group, led().isEmpty {
                let text = "node \(settings.node) does not lead group \(group)"
                return completion(.failure(ServiceError(.notLeader, text, leader: groups[group]?.leaderNode)))
            }
            // From each look at the quorum to the next answers nobody was heard from lately.
            let patience = 2 * UInt64(settings.group.electionTicks) * settings.group.tickNanoseconds
            wait(until: clock.monotonicNanoseconds + patience) { [self] in
                led().allSatisfy { group in
                    node.map { $0 == settings.node || couldLead($0, group) } ?? (successor(of: group) != nil)
                }
            } then: { [self] in
                begin(led().filter { _ in node != settings.node }, to: node, completion)
            }
        }
    }

    private func begin(
        _ led: [GroupReplica],
        to node: NodeID?,
        _ completion: @escaping @Sendable (Result<[LeadershipTransfer], ServiceError>) -> Void
    ) {
        var asked: [LeadershipTransfer] = []
        for group in led {
            switch beginTransfer(of: group, to: node) {
            case .failure(let error): return completion(.failure(error))
            case .success(let target):
                asked.append(LeadershipTransfer(group: group.id, target: target, leader: nil))
            }
        }
        finish(asked, completion)
    }

    private func beginTransfer(of group: GroupReplica, to node: NodeID?) -> Result<NodeID, ServiceError> {
        guard let target = node ?? successor(of: group) else {
            let text = "group \(group.id) has no other voter that could lead it now"
            return .failure(ServiceError(.conflict, text + shortfallText(of: voterNodes(in: group), in: group)))
        }
        guard isConnected(target) else {
            return .failure(ServiceError(.conflict, "node \(target) is not connected, so it cannot lead"))
        }
        guard couldLead(target, group) else {
            let text = "node \(target) cannot lead group \(group.id) before it has caught up"
            return .failure(ServiceError(.conflict, text + shortfallText(of: [target], in: group)))
        }
        if node != nil, group.isDiskFull(on: target) {
            let text = "the disk of node \(target) is full: as leader of group \(group.id) it would refuse writes"
            return .failure(ServiceError(.conflict, text))
        }
        do throws(ServiceError) {
            try group.transferLeadership(to: target)
            return .success(target)
        } catch {
            return .failure(error)
        }
    }

    /// Waits until others lead, or that did not come about in time.
    private func finish(
        _ asked: [LeadershipTransfer],
        _ completion: @escaping @Sendable (Result<[LeadershipTransfer], ServiceError>) -> Void
    ) {
        let until = clock.monotonicNanoseconds + Self.handOverNanosecondsMax
        wait(until: until) { [self] in
            asked.allSatisfy { transfer in groups[transfer.group].map(isHandedOver) ?? true }
        } then: { [self] in
            let done = asked.map {
                LeadershipTransfer(group: $0.group, target: $0.target, leader: groups[$0.group]?.leaderNode)
            }
            completion(.success(done))
        }
    }

    package func stopNode(force: Bool, completion: @escaping @Sendable (ServiceError?) -> Void) {
        onHome { [self] in
            guard let onStopRequested else {
                return completion(ServiceError(.unavailable, "this process cannot be stopped from here"))
            }
            // Who was removed is in nobody's majority.
            guard !force, !isRemoved else {
                completion(nil)
                return onStopRequested()
            }
            waitForStandings { [self] in
                if let reason = quorumLoss(without: settings.node, isRemoval: false) {
                    return completion(
                        ServiceError(.conflict, "\(reason); --force (over HTTP \"force\": true) does it all the same")
                    )
                }
                completion(nil)
                onStopRequested()
            }
        }
    }

    // MARK: Handing over

    /// How long the groups that a node leads have to find another leader.
    private static let handOverNanosecondsMax: UInt64 = 2_000_000_000
    private static let handOverCheckNanoseconds: UInt64 = 2_000_000

    /// Hands the leadership of every group over and waits until others lead, so that the node can stop without a client noticing.
    ///
    /// `completion` is called on the home scheduler, at the latest after two seconds.
    package func handOver(completion: @escaping @Sendable () -> Void) {
        onHome { [self] in
            guard !isStopping, !isHandingOver else { return completion() }
            isHandingOver = true
            let until = clock.monotonicNanoseconds + Self.handOverNanosecondsMax
            wait(until: until) { [self] in
                for group in sortedGroups where group.isLeader && !group.isTransferring {
                    // One that is behind would keep writes waiting: it gets what it lacks, as long as there is time.
                    if let target = successor(of: group) { handOver(group, to: target) }
                }
                return sortedGroups.allSatisfy { isHandedOver($0) || $0.successor(where: isConnected) == nil }
            } then: { [self] in
                if !isRemoved, members.count > 1, let reason = quorumLoss(without: settings.node, isRemoval: false) {
                    log.warning("the node stops, and writes wait for others", metadata: ["reason": "\(reason)"])
                }
                completion()
            }
        }
    }

    private func isHandedOver(_ group: GroupReplica) -> Bool {
        group.stopReason != nil || (!group.isLeader && group.leaderNode != nil)
    }

    func wait(
        until deadline: UInt64,
        _ condition: @escaping @Sendable () -> Bool,
        then completion: @escaping @Sendable () -> Void
    ) {
        turnEnd.ask()
        guard !condition(), clock.monotonicNanoseconds < deadline, !isStopping else { return completion() }
        _ = home.schedule(afterNanoseconds: Self.handOverCheckNanoseconds) { [weak self] in
            guard let self else { return completion() }
            self.wait(until: deadline, condition, then: completion)
        }
    }

    // MARK: What is refused

    var controllerLeader: NodeID? { groups[.controller]?.leaderNode }

    /// Why nobody can take changes now, as far as this node sees; nil where somebody may.
    private var controllerLoss: ServiceError? {
        let (voters, leader) = (voterNodes, controllerLeader)
        let reachable = voters.filter(isReachable)
        let leads = groups[.controller]?.isLeader == true
        guard leads ? reachable.count * 2 <= voters.count : !(leader.map(isReachable) ?? false) else { return nil }
        return ServiceError(
            .noLeader,
            "group 0 has no leader that could take this: node \(settings.node) reaches \(reachable.count) of \(voters.count)"
                + " voters\(Self.names(reachable)), a majority is \(voters.count / 2 + 1). Start the others; see 'kvctl status'"
        )
    }

    /// Whether things stand already as a change is to bring them about.
    private func isSo(_ change: MemberChange) -> Bool {
        let nodes = controller.state.nodes
        func isSteady(_ id: NodeID) -> Bool {
            nodes[id].map { memberState(id, $0, replicas(of: id)) == .steady } ?? false
        }
        switch change {
        case .add(let node, let address, let staysLearner):
            guard let known = nodes[node], known.addresses["peer"] == address, known.isVoter == !staysLearner else {
                return false
            }
            return isSteady(node) && refusalOfKnown(node, known, true) == nil
        case .promote(let node): return nodes[node]?.isVoter == true && isSteady(node)
        case .remove: return false
        case .replace(let old, let new, let address, let isKnownLost):
            if let present = nodes[new], present.replaces == old {
                // A life that has come in its own place, and is not there now, may be about to start again.
                return new != old || present.incarnation == nil || !(isAway(new) && (isKnownLost || hasNewLife(new)))
            }
            // Whoever gives the order again after it was carried out finds the new life at work.
            if new == old, !isKnownLost, !isAway(old), !hasNewLife(old) { return nodes[old] != nil }
            return nodes[old] == nil && nodes[new]?.addresses["peer"] == address && nodes[new]?.isLeaving == false
        }
    }

    /// Whether the life of a member's data directory that the cluster knows is not connected.
    private func isAway(_ id: NodeID) -> Bool {
        guard id != settings.node else { return false }
        return controller.state.nodes[id].map { $0.incarnation == nil || connected[id]?.incarnation != $0.incarnation }
            ?? false
    }

    /// Whether a host with another data directory asks for a member's place.
    private func hasNewLife(_ id: NodeID) -> Bool {
        let known = controller.state.nodes[id]?.incarnation
        return peers.strangers.hasOtherLife(of: id, than: known, now: clock.monotonicNanoseconds)
    }

    /// Why a member is not added that is there already; nil where it is what was asked for.
    private func refusalOfKnown(_ id: NodeID, _ known: ControllerState.Node, _ isSame: Bool) -> ServiceError? {
        if hasNewLife(id), !isAwaited(id) {
            let text =
                "node \(id) is a member already, and a host with another data directory asks to join as node \(id): where it lost its data,"
                + " give 'kvctl member replace \(id) \(id)'; else give it another node.id"
            return ServiceError(.conflict, text)
        }
        return isSame ? nil : ServiceError(.conflict, "node \(id) is a member already: see 'kvctl member list'")
    }

    /// Why a change cannot be made now; nil where it can.
    private func refusal(of change: MemberChange) -> ServiceError? {
        let nodes = controller.state.nodes
        switch change {
        case .add(let node, let address, let staysLearner):
            if let known = nodes[node], !known.isLeaving {
                let isSame = known.addresses["peer"] == address && known.isVoter == !staysLearner
                return refusalOfKnown(node, known, isSame)
            }
            return refusal(of: address, for: node) ?? refusalOfSecond(besides: nil)
        case .promote(let node):
            guard let known = nodes[node] else { return unknown(node) }
            if known.isVoter { return nil }
            return refusalOfSecond(besides: node)
        case .remove(let node):
            guard let known = nodes[node] else { return unknown(node) }
            if known.isLeaving { return nil }
            guard controller.state.voters.contains(where: { $0 != node }) else {
                return ServiceError(.conflict, "node \(node) is the last voter: a cluster needs one")
            }
            if let reason = quorumLoss(without: node, isRemoval: true) { return ServiceError(.conflict, reason) }
            // Who votes nowhere may go whatever else is under way.
            let votes = sortedGroups.contains { group in
                group.configuration.voters.contains { group.node(of: $0) == node }
            }
            return votes ? refusalOfSecond(besides: node) : nil
        case .replace(let old, let new, let address, let isKnownLost):
            guard let known = nodes[old] else { return unknown(old) }
            if known.isLeaving { return ServiceError(.conflict, "node \(old) is leaving already") }
            if new != old, nodes[new] != nil { return ServiceError(.conflict, "node \(new) is a member already") }
            if new == old, !isKnownLost, !isAway(old) {
                let text =
                    "node \(old) runs with its data, and another host asks for its place: give that one another node.id, or stop node \(old) first"
                return ServiceError(.conflict, text)
            }
            if new == old, !isKnownLost, !hasNewLife(old) {
                let text =
                    "node \(old) cannot be reached, and no host with a new data directory asks for its place: start it with --join first. Force it"
                    + " where its data is certainly lost: the directory that it had is refused for ever"
                return ServiceError(.conflict, text)
            }
            if new == old, let reason = quorumLoss(without: old, isRemoval: false) {
                return ServiceError(.conflict, "the present life of node \(old) is cut off at once, and \(reason)")
            }
            return refusal(of: address, for: new, insteadOf: old) ?? refusalOfSecond(besides: old)
        }
    }

    private func unknown(_ node: NodeID) -> ServiceError {
        let ids = controller.state.nodes.keys.sorted().map(\.description).joined(separator: ", ")
        return ServiceError(.notFound, "node \(node) is no member; members are \(ids)")
    }

    private func refusal(of address: String, for node: NodeID, insteadOf old: NodeID? = nil) -> ServiceError? {
        let port = address.lastIndex(of: ":").flatMap { Int(address[address.index(after: $0)...]) } ?? 0
        guard (1...65_535).contains(port), address.utf8.count <= ControllerFormat.textBytesMax, !address.hasPrefix(":"),
            address.utf8.allSatisfy({ $0 > 0x20 && $0 < 0x7f }), node.rawValue > 0
        else {
            return ServiceError(.badRequest, "'\(address)' is no peer address of a node; expected host:port")
        }
        let taken = controller.state.nodes.first {
            $0.key != node && $0.key != old && $0.value.addresses["peer"] == address
        }
        return taken.map { ServiceError(.conflict, "\(address) is the address of node \($0.key)") }
    }

    /// Why no other change may begin: one is under way that is not about `node`.
    func refusalOfSecond(besides node: NodeID?) -> ServiceError? {
        if let (shard, move) = controller.state.currentMove {
            let text = "another change is under way: shard \(shard) is moving to group \(move.target); one at a time"
            return ServiceError(.conflict, text)
        }
        for member in currentMembers.members where member.id != node && member.state != .steady {
            let what =
                switch member.state {
                case .awaited: "node \(member.id) was added and has not joined: start it with --join, or remove it"
                case .catchingUp: "node \(member.id) is catching up"
                default: "node \(member.id) is leaving"
                }
            return ServiceError(.conflict, "another change is under way: \(what); one at a time")
        }
        return nil
    }

    // MARK: How members stand

    private var currentMembers: ClusterMembers {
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

    private func memberState(
        _ id: NodeID,
        _ node: ControllerState.Node,
        _ replicas: [ClusterMembers.Replica]
    ) -> ClusterMembers.State {
        if node.isLeaving { return .leaving }
        if isAwaited(id) { return .awaited }
        let wanted = node.isVoter ? "voter" : "learner"
        // Where it takes another's place it is not done before that one is out.
        return replicas.contains { $0.role != wanted } || node.replaces != nil ? .catchingUp : .steady
    }

    private func replicas(of id: NodeID) -> [ClusterMembers.Replica] {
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

/// Tells a caller how a command to the controller went.
private final class ControlSink: ReplySink {
    private let completion: @Sendable (ServiceError?) -> Void

    init(_ completion: @escaping @Sendable (ServiceError?) -> Void) {
        self.completion = completion
    }

    func complete(_ tag: UInt64, _ reply: borrowing Reply) {
        completion(reply.error)
    }
}
