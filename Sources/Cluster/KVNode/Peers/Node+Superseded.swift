package import KVBase
import KVEnvironment
package import KVTransport

// A node stops serving when it learns that `kvctl recover` has replaced its cluster. A file in its data directory keeps it stopped after a
// restart. Nothing else on the disk changes, so the operator can choose this side by deleting the file.

extension Node {
    /// The file that marks a superseded node; its text is for people only.
    var supersededPath: String { settings.dataDirectory + "/SUPERSEDED" }

    package func peerIsInOtherCluster(_ hello: PeerHello, dialedAs member: NodeID?) {
        let own = identityStore.identity
        // A blank node has no history that could diverge.
        guard isFormed, !hello.isBlank, !isStopping, !isRemoved, !isCopy,
            let lineage = Lineage.of(hello, own, controller.state),
            peers.noteRelated(hello, lineage, dialedAs: member, own: own, now: clock.monotonicNanoseconds),
            // A host that is only being added never had a replica here, so it proves nothing about this cluster.
            members[member ?? hello.node] != nil, !isAwaited(member ?? hello.node)
        else { return }
        let evidence = "\(hello.nodeAndAddress) runs in the recovered cluster \(hello.cluster)"
        if !participation.isSuperseded { becomeSuperseded(evidence) }
        guard participation.claimMarker() else { return }
        environment.errands.submit { [self] in
            do {
                try environment.fileSystem.replace(supersededPath, with: Array((evidence + "\n").utf8))
            } catch {
                log.error("cannot record that this node is superseded; will retry", metadata: ["error": "\(error)"])
                home.execute { self.participation.releaseMarker() }
            }
        }
    }

    /// Keeps a node stopped that was superseded before this start.
    func resumeSuperseded() {
        guard environment.fileSystem.exists(supersededPath) else { return }
        becomeSuperseded("\(supersededPath) names the recovered cluster")
    }

    private func becomeSuperseded(_ evidence: String) {
        participation.markSuperseded()
        let text =
            "this node serves no requests, because 'kvctl recover' replaced its cluster: \(evidence). To continue with the recovered"
            + " cluster, stop this node and move its data directory aside; the host can --join with an empty one. To continue with the"
            + " old cluster, stop the recovered one, then delete the file \(supersededPath) on each old host and restart its node"
        health.raise(.superseded, text)
        log.critical("\(text)")
        // Group 0 still applies its log: it holds the users, who must log in to read the alarm.
        for group in sortedGroups where group.id != .controller {
            group.stop("a recovered cluster superseded this one")
        }
        if let retirement { for request in parked.takeAll(.leader) { request.origin.fail(retirement) } }
    }
}
