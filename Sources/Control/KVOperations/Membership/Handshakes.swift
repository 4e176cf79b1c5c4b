package import KVBase
import KVController
import KVEnvironment
import KVNodeCore
import KVReplication
package import KVTransport
import Logging

/// Answers nodes that want to connect or to join, according to the rules in `Admission`.
///
/// SENDABLE: touched on the home scheduler only.
package final class Handshakes: @unchecked Sendable {
    private let core: NodeCore
    private let membership: Membership
    /// The record with which the node has started.
    private let recovery: RecoveryRecord

    init(_ core: NodeCore, _ membership: Membership, recovery: RecoveryRecord) {
        (self.core, self.membership, self.recovery) = (core, membership, recovery)
    }

    private var now: UInt64 { core.clock.monotonicNanoseconds }

    package var hello: PeerHello {
        var hello = helloWithoutProof
        hello.proof = MembershipProof(of: core)
        return hello
    }

    var helloWithoutProof: PeerHello {
        var hello = PeerHello(
            cluster: core.identity.cluster,
            node: core.identity.node,
            incarnation: core.identity.incarnation,
            protocolRange: PeerProtocol.supported,
            featureLevel: core.settings.featureLevel,
            addresses: core.settings.addresses,
            isBlank: !core.lifecycle.isFormed
        )
        hello.process = core.settings.process
        return hello
    }

    package func admit(_ hello: PeerHello, completion: @escaping @Sendable (PeerVerdict) -> Void) {
        assert(core.home.isCurrentOrIdle)
        membership.meetIfSurvivor(hello, of: recovery)
        let verdict = core.peers.answer(hello, admission(of: hello), as: core.identity, now: now)
        // If a node has no replica yet, its incarnation need not be stored here. Such a node cannot vote, and group 0
        // records the incarnation before assigning the node a replica.
        guard verdict == .admitted, !core.cluster.isAwaited(hello.node) else { return completion(verdict) }
        if core.identityStore.identity.peers[hello.node] == hello.incarnation {
            completion(.admitted)
            return
        }
        // Store the peer's incarnation durably before counting any vote or acknowledgement from that peer.
        core.identityStore.remember(hello.node, hello.incarnation) { error in
            if let error {
                completion(
                    .refused(
                        "node \(self.core.settings.node) cannot store the incarnation of node \(hello.node): \(error)"
                    )
                )
            } else {
                completion(.admitted)
            }
        }
    }

    /// Lets a peer's proof stand in for an introduction; the peer sends the real one as soon as it is connected.
    private func admission(of hello: PeerHello) -> Admission {
        let usual = admission(of: hello, introduced: membership.introducedMembers[hello.node]?.incarnation)
        guard usual != .admitted, let proof = hello.proof,
            admission(of: hello, introduced: hello.incarnation) == .admitted
        else { return usual }
        switch proof.finding(at: core) {
        case .nothing: return usual
        case .otherHistory: return .refused(.otherHistory)
        case .member:
            core.outbox.transport?.setPeer(hello.node, address: proof.address)
            return .admitted
        }
    }

    private func admission(of hello: PeerHello, introduced: Incarnation?) -> Admission {
        let facts = Admission.Facts(
            identity: core.identityStore.identity,
            participation: core.lifecycle.participation,
            controller: core.controller.state,
            isMember: core.cluster.members[hello.node] != nil,
            isConnected: core.cluster.isConnected(hello.node),
            levelMin: core.cluster.peerLevelMin,
            introduced: introduced,
            plantedBugs: core.settings.plantedBugs
        )
        return .decide(hello, facts)
    }

    /// Handles a peer that refuses this node's connection.
    ///
    /// The peer may have been down when this node joined, and so may not know this node. The peer can catch up only
    /// from a leader that it knows. So if this node leads group 0, it transfers leadership to the longest-serving
    /// voter.
    ///
    /// If placement is on, no transfer is needed, because other members send the peer an `Introduction`.
    package func peerRefuses(_ node: NodeID, reason: String) {
        assert(core.home.isCurrentOrIdle)
        core.peers.noteRefusal(by: node, reason: reason)
        guard !core.cluster.isPlaced, let control = core.groups[.controller], control.isLeader, !control.isTransferring,
            let elder = control.eldestVoter(where: {
                $0 == core.settings.node || ($0 != node && core.cluster.isConnected($0))
            }),
            elder != core.settings.node, control.replicaNodes.values.contains(node),
            core.peers.claimHandover(now: now)
        else { return }
        core.log.notice("handing over group 0, because a member does not know this node", metadata: ["peer": "\(node)"])
        // Ignore a failure, which can occur during a membership change. The transfer is retried when the peer next
        // refuses this node.
        try? control.transferLeadership(to: elder)
    }

    /// Answers a join request.
    ///
    /// If this node leads group 0, it also records the joining node's incarnation, which causes replicas to be assigned
    /// to that node.
    package func join(_ hello: PeerHello, completion: @escaping @Sendable (JoinAnswer) -> Void) {
        assert(core.home.isCurrentOrIdle)
        completion(answer(to: hello))
    }

    private func answer(to hello: PeerHello) -> JoinAnswer {
        let state = core.controller.state
        var answer = JoinAnswer(
            cluster: core.identity.cluster,
            shardCount: core.cluster.shardMap.ranges.initialCount,
            state: .unknown,
            text: "",
            members: state.nodes.ordered { $0.key < $1.key }.map {
                .init(node: $0.key, address: $0.value.addresses["peer"] ?? "", incarnation: $0.value.incarnation)
            }
        )
        guard !core.lifecycle.participation.isSuperseded else {
            // An empty member list makes the joining host ignore the cluster id in this answer.
            answer.members = []
            answer.text =
                "node \(core.settings.node) was superseded by a recovered cluster; give --join a member of that cluster"
            return answer
        }
        guard state.cluster != nil else {
            answer.text = "the cluster has not formed yet; start its founding nodes without --join"
            return answer
        }
        guard hello.protocolRange.overlaps(PeerProtocol.supported) else {
            answer.state = .refused
            answer.text =
                "node \(hello.node) speaks peer protocols \(hello.protocolRange), the cluster speaks \(PeerProtocol.supported):"
                + " upgrade the older side"
            return answer
        }
        guard hello.featureLevel >= core.cluster.peerLevelMin else {
            answer.state = .refused
            answer.text =
                "node \(hello.node) supports feature level \(hello.featureLevel), the cluster needs"
                + " \(core.cluster.peerLevelMin): run a newer version"
            return answer
        }
        guard let known = state.nodes[hello.node] else {
            answer.text = "node \(hello.node) has not been added yet: run 'kvctl member add \(hello.node) HOST:PORT'"
            return answer
        }
        guard hello.incarnation.rawValue != 0 else {
            answer.text = "node \(hello.node) has been added and can start joining"
            return answer
        }
        guard !state.isRemoved(hello.node, hello.incarnation) else {
            answer.state = .refused
            answer.text = "node \(hello.node) (incarnation \(hello.incarnation)) was removed from the cluster"
            return answer
        }
        if let replicas = state.replicas(of: hello.node, hello.incarnation) {
            answer.state = .placed
            // With placement on, send only the replica of group 0. The joining node creates data replicas from its own
            // copy of group 0's state, which may be newer than this node's copy.
            answer.replicas = replicas.filter { state.placement == nil || $0.key == .controller }
            return answer
        }
        guard core.cluster.isAwaited(hello.node), !known.isLeaving else {
            // An operator may have just asked to replace this node. Only the leader of group 0 is certain to know that,
            // so other nodes tell the host to wait.
            guard core.groups[.controller]?.hasAppliedItsTerm == true else {
                answer.text =
                    "node \(core.settings.node) knows node \(hello.node) under another incarnation; waiting for the leader of group 0"
                return answer
            }
            core.peers.noteOtherIncarnation(hello, now: now)
            // Do not refuse the host: it keeps asking, so an operator can start it before running `member replace`.
            answer.text =
                "node \(hello.node) is already a member, with another data directory: choose another node.id, or run"
                + " 'kvctl member replace \(hello.node) \(hello.node) HOST:PORT' if that directory is lost"
            return answer
        }
        answer.text = "node \(hello.node) is about to get its replicas"
        var newcomer = hello
        let zone = newcomer.addresses.removeValue(forKey: PeerProtocol.zoneName) ?? ""
        guard let group = core.groups[.controller], group.isLeader, !group.hasControlInFlight,
            let command = newcomer.announcement(known: known.addresses)
        else { return answer }
        // The announcement may give the host voters, so group 0 must know first whether the host is in the standby.
        if !state.zoneRoles.standby.isEmpty {
            let zoneSet = ControllerCommand.zoneSet(hello.node, zone)
            var trial = state
            for step in [zoneSet, command] {
                guard case .refused(let reason) = trial.apply(step) else { continue }
                (answer.state, answer.text) = (.refused, reason)
                return answer
            }
            group.proposeControl(zoneSet.encoded)
        }
        group.proposeControl(command.encoded)
        return answer
    }
}
