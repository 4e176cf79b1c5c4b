package import KVBase
package import KVController
package import KVReplication
package import KVTransport

package enum Admission: Equatable {
    case admitted
    case refused(Refusal)

    package enum Refusal: Equatable {
        /// Another process is already running as this node, so this process refuses all peers.
        case ownProcessIsCopy
        /// A recovered cluster has replaced this node's cluster.
        case ownClusterIsSuperseded
        case relatedCluster(Lineage)
        case otherCluster
        case sameNodeID
        case removed
        /// The cluster has not formed, and the configuration does not list the peer.
        case notConfigured
        case notMember
        /// The peer has joined after the main site lost entries of group 0 that this node has.
        case otherHistory
        case noCommonProtocol
        case featureLevelTooLow(needed: UInt32)
        /// The peer's incarnation differs from the recorded one, which means that the peer has lost its data.
        case lostData(known: Incarnation)
        /// The peer is meant to replace a lost node that had the same id, but it was started without --join.
        case mustJoin
    }

    /// The facts that this node knows when a peer's hello message arrives.
    package struct Facts {
        var identity: NodeIdentity
        var participation: Participation
        var controller: ControllerState
        var isMember: Bool
        /// Whether another connection already uses the peer's node id.
        var isConnected: Bool
        /// The lowest feature level that the peer must support.
        var levelMin: UInt32
        /// The peer's incarnation, if another member has vouched for the peer.
        ///
        /// That member has a newer copy of group 0, so this value overrides the local copy.
        var introduced: Incarnation?
        var plantedBugs: PlantedBugs

        package init(
            identity: NodeIdentity,
            participation: Participation,
            controller: ControllerState,
            isMember: Bool,
            isConnected: Bool,
            levelMin: UInt32,
            introduced: Incarnation? = nil,
            plantedBugs: PlantedBugs = []
        ) {
            (self.identity, self.participation, self.controller) = (identity, participation, controller)
            (self.isMember, self.isConnected, self.levelMin) = (isMember, isConnected, levelMin)
            (self.introduced, self.plantedBugs) = (introduced, plantedBugs)
        }
    }

    package static func decide(_ hello: PeerHello, _ facts: Facts) -> Admission {
        let (own, state) = (facts.identity, facts.controller)
        if facts.participation.isCopy { return .refused(.ownProcessIsCopy) }
        if hello.cluster != own.cluster {
            return .refused(Lineage.of(hello, own, state).map(Refusal.relatedCluster) ?? .otherCluster)
        }
        if facts.participation.isSuperseded { return .refused(.ownClusterIsSuperseded) }
        if hello.node == own.node { return .refused(.sameNodeID) }
        if state.isRemoved(hello.node, hello.incarnation) { return .refused(.removed) }
        if !facts.isMember, facts.introduced == nil {
            return .refused(state.cluster == nil ? .notConfigured : .notMember)
        }
        if !hello.protocolRange.overlaps(PeerProtocol.supported) { return .refused(.noCommonProtocol) }
        if hello.featureLevel < facts.levelMin { return .refused(.featureLevelTooLow(needed: facts.levelMin)) }
        // Expect the incarnation recorded in group 0. If none is recorded, expect the incarnation from this node's
        // earlier handshake with the peer.
        let replacesItself = state.nodes[hello.node]?.replaces == hello.node
        let met = replacesItself ? nil : own.peers[hello.node]
        if let known = facts.introduced ?? state.nodes[hello.node]?.incarnation ?? met, known != hello.incarnation,
            !facts.plantedBugs.contains(.wipedVoter), !mayMeetAgain(hello, facts)
        {
            return .refused(.lostData(known: known))
        }
        // A node that has lost its data must be started with --join. Otherwise it would act as its old replica, but
        // without that replica's log.
        if replacesItself, hello.isBlank { return .refused(.mustJoin) }
        return .admitted
    }

    /// Whether to accept a peer whose incarnation has changed.
    ///
    /// This is allowed only if neither node has taken part in a cluster yet. Without this exception, a host that was
    /// accidentally started with the wrong id would lock out the real owner of that id.
    ///
    /// The exception is safe, because every member must accept a founding node before that node can take part. So if
    /// the earlier incarnation did take part, a majority remembers it and refuses the new incarnation.
    private static func mayMeetAgain(_ hello: PeerHello, _ facts: Facts) -> Bool {
        facts.participation.isBlank && hello.isBlank && facts.controller.cluster == nil && !facts.isConnected
    }
}

extension Admission.Refusal {
    /// The start of the message for `lostData`, by which the refused node recognizes it; every release sends it.
    package static func lostDataPrefix(of node: NodeID, _ incarnation: Incarnation, knownTo witness: NodeID) -> String {
        "node \(node) has incarnation \(incarnation), but node \(witness) knows it as "
    }

    /// The refusal message, which both nodes log; it names the nodes by id so that it makes sense in either log.
    func reason(_ hello: PeerHello, _ identity: NodeIdentity) -> String {
        let (peer, own) = (hello.node, identity.node)
        switch self {
        case .ownProcessIsCopy:
            return "the process that answered is a copy of node \(own), which runs elsewhere; stop the copy"
        case .ownClusterIsSuperseded:
            return
                "a recovered cluster has replaced the cluster of nodes \(own) and \(peer): see the alarm superseded on node \(own)"
        case .relatedCluster(.predecessor):
            return
                "node \(peer) belongs to the cluster from which node \(own) was recovered. To join the recovered cluster, a host needs"
                + " 'kvctl member add', an empty data directory and --join; keep its old directory"
        case .relatedCluster(.successor):
            return
                "node \(peer) belongs to a cluster that was recovered from the cluster of node \(own): see 'kvctl alarm'"
        case .relatedCluster(.sibling):
            return "nodes \(peer) and \(own) belong to two clusters that were recovered separately: see 'kvctl alarm'"
        case .otherCluster:
            return
                "node \(peer) belongs to cluster \(hello.cluster), node \(own) to \(identity.cluster): compare cluster.name,"
                + " cluster.shards and cluster.nodes in their configurations"
        case .sameNodeID:
            return "two nodes have the id \(own): give each its own node.id"
        case .removed:
            return "node \(peer) (incarnation \(hello.incarnation)) was removed from the cluster"
        case .notConfigured:
            return "node \(peer) is not in cluster.nodes of node \(own): give all founding nodes the same list"
        case .notMember:
            return "node \(peer) is not a member of the cluster: add it with 'kvctl member add'"
        case .otherHistory:
            return
                "node \(peer) joined after the main site had lost writes that are on node \(own), as after a start from older"
                + " disk images: start the main site, or stop one of the two nodes and recover with the other"
        case .noCommonProtocol:
            return
                "node \(peer) speaks peer protocols \(hello.protocolRange), node \(own) speaks \(PeerProtocol.supported):"
                + " upgrade the older node"
        case .featureLevelTooLow(let needed):
            return
                "node \(peer) supports feature level \(hello.featureLevel), node \(own) needs \(needed): upgrade node \(peer)"
        case .lostData(let known):
            return Self.lostDataPrefix(of: peer, hello.incarnation, knownTo: own) + "\(known): this host lost its data"
                + " and must not vote. If its disk is only unmounted, mount it. Otherwise move its data directory aside, start it with"
                + " --join and run 'kvctl member replace \(peer) \(peer) HOST:PORT'. If a majority lost its data, first run"
                + " 'kvctl recover' on a node that still has it"
        case .mustJoin:
            return
                "node \(peer) lost its data and is being replaced: stop it, move its data directory aside and start it with --join"
        }
    }
}
