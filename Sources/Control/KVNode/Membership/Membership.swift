import KVBase
import KVController
import KVEnvironment
import KVReplication
import KVTransport
import Logging

/// Keeps this node connected to the members, and decides when it starts and stops taking part.
///
/// A node stops serving when it learns that `kvctl recover` has replaced its cluster. A file in its data directory
/// keeps it stopped after a restart. Nothing else on the disk changes, so the operator can go back to the old cluster
/// by deleting the file.
///
/// SENDABLE: touched on the home scheduler only.
final class Membership: @unchecked Sendable {
    private let settings: NodeSettings
    private let identity: NodeIdentity
    private let environment: NodeEnvironment
    private let home: any Scheduler
    private let clock: any Clock
    private let log: Logger
    private let turnEnd: TurnEnd
    private let outbox: Outbox
    private let controller: ControllerStateMachine
    private let identityStore: IdentityStore
    private let groups: HostedGroups
    private let peers: Peers
    private let health: HealthReports
    private let lifecycle: Lifecycle
    private let cluster: ClusterView
    private let calls: PeerCalls
    private let parking: RequestParking

    init(
        _ context: NodeContext,
        _ outbox: Outbox,
        _ controller: ControllerStateMachine,
        _ identityStore: IdentityStore,
        _ groups: HostedGroups,
        _ peers: Peers,
        _ health: HealthReports,
        _ lifecycle: Lifecycle,
        _ cluster: ClusterView,
        _ calls: PeerCalls,
        _ parking: RequestParking
    ) {
        settings = context.settings
        identity = context.identity
        environment = context.environment
        home = context.home
        clock = context.clock
        log = context.log
        turnEnd = context.turnEnd
        self.outbox = outbox
        self.controller = controller
        self.identityStore = identityStore
        self.groups = groups
        self.peers = peers
        self.health = health
        self.lifecycle = lifecycle
        self.cluster = cluster
        self.calls = calls
        self.parking = parking
    }

    // MARK: Connections

    /// Keeps connections to the members and to the voters listed in an `Introduction`, and closes all others.
    func syncPeers() {
        let state = controller.state
        guard let transport = outbox.transport, state.cluster != nil, !lifecycle.isRemoved, !lifecycle.isStopping else {
            return
        }
        if state.isRemoved(settings.node, identity.incarnation) {
            return becomeRemoved("recorded in group 0")
        }
        if identity.isJoined, !identityStore.identity.isFormed, !lifecycle.participation.isForming { noteJoined() }
        let introduced = introducedVoters
        for (id, node) in state.nodes.ordered(by: { $0.key < $1.key })
        where id != settings.node && introduced[id] == nil {
            // The connected incarnation is not the one that group 0 records, so force a new handshake.
            if let hello = cluster.connected[id], let incarnation = node.incarnation, incarnation != hello.incarnation {
                transport.removePeer(id)
            }
            if let address = node.addresses["peer"], !address.isEmpty { transport.setPeer(id, address: address) }
        }
        for peer in transport.peers where state.nodes[peer] == nil && introduced[peer] == nil {
            transport.removePeer(peer)
        }
        introduceVoters()
    }

    /// Records that the join is complete: the node has group 0's state, and no longer needs --join to find its peers.
    private func noteJoined() {
        lifecycle.participation.beginForming()
        log.notice("joined", metadata: ["cluster": "\(identity.cluster)"])
        identityStore.markFormed { [self] error in
            lifecycle.participation.endForming(isStored: error == nil)
            if let error { log.error("cannot record that the node joined", metadata: ["error": "\(error)"]) }
        }
    }

    /// Stops all groups, raises an alarm and records durably that the cluster has removed this node.
    private func becomeRemoved(_ reason: String) {
        guard !lifecycle.isRemoved, !lifecycle.isStopping else { return }
        lifecycle.participation.markRemoved()
        let text =
            "node \(settings.node) was removed from the cluster (\(reason)); stop it and move its data directory aside"
        health.raise(.removed, text)
        log.critical("\(text)")
        identityStore.markRemoved { [log] error in
            if let error { log.error("cannot record that the node was removed", metadata: ["error": "\(error)"]) }
        }
        for group in groups.sorted { group.stop("the node was removed from the cluster") }
        if let retirement = lifecycle.retirement { parking.failAll(.leader, with: retirement) }
    }

    /// Stops this process from serving and voting, after a peer reports that it is a duplicate of a running node.
    ///
    /// Two processes with the same identity could vote twice in one term, and so elect two leaders.
    func peerSaysDuplicate(_ node: NodeID, reason: String) {
        guard !lifecycle.isCopy, !lifecycle.isRemoved, !lifecycle.isStopping else { return }
        lifecycle.participation.markCopy()
        let text = "node \(node) says: \(reason)"
        health.raise(.nodeDuplicated, "this process has stopped serving: \(text)")
        log.critical("this process has stopped serving: \(text)")
        for group in groups.sorted { group.stop("this process is a copy of node \(settings.node)") }
        if let retirement = lifecycle.retirement { parking.failAll(.leader, with: retirement) }
    }

    func peerSaysRemoved(_ node: NodeID, reason: String) {
        becomeRemoved("node \(node) says: \(reason)")
    }

    /// Lets this node take part once every founding member has connected to it and stored its incarnation.
    ///
    /// If the node later loses its data, every member will notice, so it cannot vote with an empty log. See
    /// docs/design/core.md, "Identity and membership".
    func formIfComplete() {
        guard !lifecycle.isFormed else { return }
        let missing = cluster.unmetFounders
        guard missing.isEmpty || settings.plantedBugs.contains(.wipedVoter) else {
            log.info("waiting to meet every member for the first time", metadata: ["missing": "\(missing)"])
            return
        }
        guard !lifecycle.participation.isForming else { return }
        lifecycle.participation.beginForming()
        identityStore.markFormed { error in
            self.lifecycle.participation.endForming(isStored: error == nil)
            if let error {
                self.log.error(
                    "cannot record that the cluster has formed; check the disk and restart the node",
                    metadata: ["error": "\(error)"]
                )
                return
            }
            self.log.info("met every member: taking part")
            self.turnEnd.ask()
        }
    }

    // MARK: Introductions

    /// The voters of group 0 as reported by a more up-to-date peer; empty once this node has caught up.
    var introducedVoters: [NodeID: Introduction.Voter] {
        peers.receivedIntroduction.viewIndex > controller.appliedIndex ? peers.receivedIntroduction.voters : [:]
    }

    /// Sends the list of group 0's voters to a newly connected `peer`, or to all peers if the list has changed.
    func introduceVoters(to peer: NodeID? = nil) {
        guard cluster.isPlaced else { return }
        let introduction = Introduction(controller.state, viewIndex: controller.appliedIndex)
        let isNews = introduction.voters != peers.sentIntroduction.voters
        peers.sentIntroduction = introduction
        for node in cluster.connected.keys.ordered() where isNews || node == peer {
            calls.tell(node, .introduction, introduction.encoded)
        }
    }

    /// Connects to the voters listed in `introduction`, unless this node's own information is at least as new.
    func meet(_ introduction: Introduction) {
        guard introduction.viewIndex > max(controller.appliedIndex, peers.receivedIntroduction.viewIndex),
            lifecycle.retirement == nil
        else { return }
        peers.receivedIntroduction = introduction
        for (id, voter) in introduction.voters.ordered(by: { $0.key < $1.key }) where id != settings.node {
            outbox.transport?.setPeer(id, address: voter.address)
        }
    }

    // MARK: Recovered clusters

    func peerIsInOtherCluster(_ hello: PeerHello, dialedAs member: NodeID?) {
        let own = identityStore.identity
        // Ignore a peer that has never taken part in a cluster, because it has no history that could conflict with this
        // cluster's.
        guard lifecycle.isFormed, !hello.isBlank, !lifecycle.isStopping, !lifecycle.isRemoved, !lifecycle.isCopy,
            let lineage = Lineage.of(hello, own, controller.state),
            peers.noteRelated(hello, lineage, dialedAs: member, own: own, now: clock.monotonicNanoseconds),
            // Ignore a host that is still being added. It never held this cluster's data, so it is not evidence that
            // the cluster was replaced.
            cluster.members[member ?? hello.node] != nil, !cluster.isAwaited(member ?? hello.node)
        else { return }
        let evidence = "\(hello.nodeAndAddress) runs in the recovered cluster \(hello.cluster)"
        if !lifecycle.participation.isSuperseded { becomeSuperseded(evidence) }
        guard lifecycle.participation.claimMarker() else { return }
        environment.errands.submit { [self] in
            do {
                try environment.fileSystem.replace(settings.supersededPath, with: Array((evidence + "\n").utf8))
            } catch {
                log.error("cannot record that this node is superseded; will retry", metadata: ["error": "\(error)"])
                home.execute { self.lifecycle.participation.releaseMarker() }
            }
        }
    }

    /// At startup, stops serving if an earlier process recorded that this node was superseded.
    func resumeSuperseded() {
        guard environment.fileSystem.exists(settings.supersededPath) else { return }
        becomeSuperseded("\(settings.supersededPath) names the recovered cluster")
    }

    private func becomeSuperseded(_ evidence: String) {
        lifecycle.participation.markSuperseded()
        let text =
            "this node serves no requests, because 'kvctl recover' replaced its cluster: \(evidence). To continue with the recovered"
            + " cluster, stop this node and move its data directory aside; the host can --join with an empty one. To continue with the"
            + " old cluster, stop the recovered one, then delete the file \(settings.supersededPath) on each old host and restart its node"
        health.raise(.superseded, text)
        log.critical("\(text)")
        // Keep group 0 running, because it stores the user accounts, and an operator must log in to read the alarm.
        for group in groups.sorted where group.id != .controller {
            group.stop("a recovered cluster superseded this one")
        }
        if let retirement = lifecycle.retirement { parking.failAll(.leader, with: retirement) }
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
