package import KVBase
import KVController
import KVEnvironment
package import KVNodeCore
import KVReplication
import KVRouting
package import KVTransport
import Logging

/// Keeps this node connected to the members, and decides when it starts and stops taking part.
///
/// A node stops serving when it learns that `kvctl recover` has replaced its cluster. A file in its data directory
/// keeps it stopped after a restart. Nothing else on the disk changes, so the operator can go back to the old cluster
/// by deleting the file.
///
/// SENDABLE: touched on the home scheduler only.
package final class Membership: @unchecked Sendable {
    private let core: NodeCore
    private let parking: RequestParking

    init(_ core: NodeCore, _ parking: RequestParking) {
        self.core = core
        self.parking = parking
    }

    // MARK: Connections

    /// Keeps connections to the members and to the nodes listed in an `Introduction`, and closes all others.
    package func syncPeers() {
        assert(core.home.isCurrentOrIdle)
        let state = core.controller.state
        guard let transport = core.outbox.transport, state.cluster != nil, !core.lifecycle.isRemoved,
            !core.lifecycle.isStopping
        else {
            return
        }
        if state.isRemoved(core.settings.node, core.identity.incarnation) {
            return becomeRemoved("recorded in group 0")
        }
        if core.identity.isJoined, !core.identityStore.identity.isFormed, !core.lifecycle.participation.isForming {
            noteJoined()
        }
        let introduced = introducedMembers
        for (id, node) in state.nodes.ordered(by: { $0.key < $1.key })
        where id != core.settings.node && introduced[id] == nil {
            // The connected incarnation is not the one that group 0 records, so force a new handshake.
            if let hello = core.cluster.connected[id], let incarnation = node.incarnation,
                incarnation != hello.incarnation
            {
                transport.removePeer(id)
            }
            if let address = node.addresses["peer"], !address.isEmpty { transport.setPeer(id, address: address) }
        }
        for peer in transport.peers where state.nodes[peer] == nil && introduced[peer] == nil {
            transport.removePeer(peer)
        }
        introduceMembers()
    }

    /// Records that the join is complete: the node has group 0's state, and no longer needs --join to find its peers.
    private func noteJoined() {
        core.lifecycle.participation.beginForming()
        core.log.notice("joined", metadata: ["cluster": "\(core.identity.cluster)"])
        core.identityStore.markFormed { [self] error in
            core.lifecycle.participation.endForming(isStored: error == nil)
            if let error { core.log.error("cannot record that the node joined", metadata: ["error": "\(error)"]) }
        }
    }

    /// Stops all groups, raises an alarm and records durably that the cluster has removed this node.
    private func becomeRemoved(_ reason: String) {
        guard !core.lifecycle.isRemoved, !core.lifecycle.isStopping else { return }
        core.lifecycle.participation.markRemoved()
        let text =
            "node \(core.settings.node) was removed from the cluster (\(reason)); stop it and move its data directory aside"
        core.health.raise(.removed, text)
        core.log.critical("\(text)")
        core.identityStore.markRemoved { [log = core.log] error in
            if let error { log.error("cannot record that the node was removed", metadata: ["error": "\(error)"]) }
        }
        for group in core.groups.sorted { group.stop("the node was removed from the cluster") }
        if let retirement = core.lifecycle.retirement { parking.failAll(.leader, with: retirement) }
    }

    /// Stops this process from serving and voting, after a peer reports that it is a duplicate of a running node.
    ///
    /// Two processes with the same identity could vote twice in one term, and so elect two leaders.
    package func peerSaysDuplicate(_ node: NodeID, reason: String) {
        assert(core.home.isCurrentOrIdle)
        guard !core.lifecycle.isCopy, !core.lifecycle.isRemoved, !core.lifecycle.isStopping else { return }
        core.lifecycle.participation.markCopy()
        let text = "node \(node) says: \(reason)"
        core.health.raise(.nodeDuplicated, "this process has stopped serving: \(text)")
        core.log.critical("this process has stopped serving: \(text)")
        for group in core.groups.sorted { group.stop("this process is a copy of node \(core.settings.node)") }
        if let retirement = core.lifecycle.retirement { parking.failAll(.leader, with: retirement) }
    }

    package func peerSaysRemoved(_ node: NodeID, reason: String) {
        assert(core.home.isCurrentOrIdle)
        becomeRemoved("node \(node) says: \(reason)")
    }

    /// Lets this node take part once every founding member has connected to it and stored its incarnation.
    ///
    /// If the node later loses its data, every member will notice, so it cannot vote with an empty log. See
    /// docs/design/core.md, "Identity and membership".
    package func formIfComplete() {
        assert(core.home.isCurrentOrIdle)
        guard !core.lifecycle.isFormed else { return }
        let missing = core.cluster.unmetFounders
        guard missing.isEmpty || core.settings.plantedBugs.contains(.wipedVoter) else {
            core.log.info("waiting to meet every member for the first time", metadata: ["missing": "\(missing)"])
            return
        }
        guard !core.lifecycle.participation.isForming else { return }
        core.lifecycle.participation.beginForming()
        core.identityStore.markFormed { error in
            self.core.lifecycle.participation.endForming(isStored: error == nil)
            if let error {
                self.core.log.error(
                    "cannot record that the cluster has formed; check the disk and restart the node",
                    metadata: ["error": "\(error)"]
                )
                return
            }
            self.core.log.info("met every member: taking part")
            self.core.turnEnd.ask()
        }
    }

    // MARK: Introductions

    /// Group 0's voters and the standby, as reported by a more up-to-date peer; empty once this node has caught up.
    var introducedMembers: [NodeID: Introduction.Member] {
        core.peers.receivedIntroduction.controllerIndex > core.controller.appliedIndex
            ? core.peers.receivedIntroduction.members : [:]
    }

    /// Sends an `Introduction` to a newly connected `peer`, or to all peers if its list has changed.
    ///
    /// A node that is behind passes on the list that it has received, because the sender may be lost by now.
    package func introduceMembers(to peer: NodeID? = nil) {
        assert(core.home.isCurrentOrIdle)
        guard core.cluster.isPlaced else { return }
        let introduction =
            introducedMembers.isEmpty
            ? Introduction(core.controller.state, controllerIndex: core.controller.appliedIndex)
            : core.peers.receivedIntroduction
        let isNews = introduction.members != core.peers.sentIntroduction.members
        core.peers.sentIntroduction = introduction
        for node in core.cluster.connected.keys.ordered() where isNews || node == peer {
            core.calls.tell(node, .introduction, introduction.encoded)
        }
    }

    /// Connects to the nodes listed in `introduction`, unless this node's own information is at least as new.
    package func meet(_ introduction: Introduction) {
        assert(core.home.isCurrentOrIdle)
        guard
            introduction.controllerIndex
                > max(core.controller.appliedIndex, core.peers.receivedIntroduction.controllerIndex),
            !core.lifecycle.isStopping, !core.lifecycle.participation.isExcluded
        else { return }
        core.peers.receivedIntroduction = introduction
        for (id, member) in introduction.members.ordered(by: { $0.key < $1.key }) where id != core.settings.node {
            core.outbox.transport?.setPeer(id, address: member.address)
        }
        introduceMembers()
    }

    // MARK: Recovered clusters

    /// Takes a fellow survivor's word for its incarnation and address, while this node waits for the recovered state.
    ///
    /// The node may have known that survivor only by an introduction, which its restart has forgotten.
    func meetIfSurvivor(_ hello: PeerHello, of recovery: RecoveryRecord) {
        assert(core.home.isCurrentOrIdle)
        let known = introducedMembers[hello.node]?.incarnation ?? core.controller.state.nodes[hello.node]?.incarnation
        guard recovery.awaitedIndex > core.controller.appliedIndex, recovery.survivors.contains(hello.node),
            hello.cluster == core.identity.cluster, hello.node != core.settings.node, !hello.isBlank,
            known != hello.incarnation
        else { return }
        let address = hello.addresses["peer"] ?? ""
        core.peers.receivedIntroduction.add(
            hello.node,
            hello.incarnation,
            address: address,
            asOf: recovery.awaitedIndex
        )
        core.outbox.transport?.setPeer(hello.node, address: address)
    }

    package func peerIsInOtherCluster(_ hello: PeerHello, dialedAs member: NodeID?) {
        let own = core.identityStore.identity
        // Ignore a peer that has never taken part in a cluster, because it has no history that could conflict with this
        // cluster's.
        guard core.lifecycle.isFormed, !hello.isBlank, !core.lifecycle.isStopping, !core.lifecycle.isRemoved,
            !core.lifecycle.isCopy,
            let lineage = Lineage.of(hello, own, core.controller.state),
            core.peers.noteRelated(hello, lineage, dialedAs: member, own: own, now: core.clock.monotonicNanoseconds),
            // Ignore a host that is still being added. It never held this cluster's data, so it is not evidence that
            // the cluster was replaced.
            core.cluster.members[member ?? hello.node] != nil, !core.cluster.isAwaited(member ?? hello.node)
        else { return }
        let evidence = "\(hello.nodeAndAddress) runs in the recovered cluster \(hello.cluster)"
        if !core.lifecycle.participation.isSuperseded { becomeSuperseded(evidence) }
        guard core.lifecycle.participation.claimMarker() else { return }
        core.environment.errands.submit { [self] in
            do {
                try core.environment.fileSystem.replace(
                    core.settings.supersededPath,
                    with: Array((evidence + "\n").utf8)
                )
            } catch {
                core.log.error(
                    "cannot record that this node is superseded; will retry",
                    metadata: ["error": "\(error)"]
                )
                core.home.execute { self.core.lifecycle.participation.releaseMarker() }
            }
        }
    }

    /// At startup, stops serving if an earlier process recorded that this node was superseded.
    package func resumeSuperseded() {
        assert(core.home.isCurrentOrIdle)
        guard core.environment.fileSystem.exists(core.settings.supersededPath) else { return }
        becomeSuperseded("\(core.settings.supersededPath) names the recovered cluster")
    }

    private func becomeSuperseded(_ evidence: String) {
        core.lifecycle.participation.markSuperseded()
        let text =
            "this node serves no requests, because a recovery replaced its cluster: \(evidence). To continue with the recovered"
            + " cluster, use 'kvctl host reset' if 'kvctl init' made this host's folder. Otherwise stop this node and move its data directory aside. If this host should become the standby, run 'kvctl zone standby ZONE'"
            + " in the recovered cluster first; otherwise it gets voters. Then run 'kvctl member add \(core.settings.node) HOST:PORT'"
            + " there, and start this host with --join and an empty directory. To continue with the"
            + " old cluster, stop the recovered one, then delete the file \(core.settings.supersededPath) on each old host and restart its node"
        core.health.raise(.superseded, text)
        core.log.critical("\(text)")
        // Keep group 0 running, because it stores the user accounts, and an operator must log in to read the alarm.
        for group in core.groups.sorted where group.id != .controller {
            group.stop("a recovered cluster superseded this one")
        }
        if let retirement = core.lifecycle.retirement { parking.failAll(.leader, with: retirement) }
    }
}

extension PeerHello {
    /// The addresses to record in group 0; nil if they exceed the limits of its format.
    func announcedAddresses(known: [String: String]) -> [String: String]? {
        var announced = addresses
        announced["peer"] = addresses["peer"] ?? known["peer"]
        let isPlain = announced.allSatisfy {
            max($0.key.utf8.count, $0.value.utf8.count) <= ControllerFormat.textBytesMax
        }
        return isPlain && announced.count <= ControllerFormat.addressesMax ? announced : nil
    }

    /// The command that records the sender's incarnation and addresses in group 0.
    func announcement(known: [String: String]) -> ControllerCommand? {
        announcedAddresses(known: known).map { .nodeAnnounced(node, incarnation, addresses: $0) }
    }
}

extension NodeSettings {
    /// The path of the file whose presence marks this node as superseded.
    ///
    /// The file's content is only an explanation for the operator.
    var supersededPath: String { dataDirectory + "/SUPERSEDED" }
}
