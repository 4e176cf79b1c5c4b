import KVBase
package import KVController
package import KVReplication
package import KVTransport

/// The relationship between this node's cluster and a peer's cluster, if either was created by a recovery.
package enum Lineage: Equatable {
    /// This node's cluster was recovered from the peer's cluster.
    case predecessor
    /// The peer's cluster was recovered from this one.
    case successor
    /// This node's cluster and the peer's cluster were both recovered from a common ancestor.
    case sibling

    /// Determines how recoveries relate the peer's cluster to this node's cluster.
    ///
    /// Returns nil if the two clusters are the same or unrelated.
    package static func of(_ hello: PeerHello, _ own: NodeIdentity, _ state: ControllerState) -> Lineage? {
        let other = hello.cluster
        guard other != own.cluster else { return nil }
        // After a recovery, the log and group 0 still carry the original cluster id.
        if other == own.logCluster || other == state.cluster || own.cluster.descends(from: other) {
            return .predecessor
        }
        if other.descends(from: own.cluster) { return .successor }
        if other.sharesAncestor(with: own.cluster) { return .sibling }
        // The first release of kv gave recovered clusters random ids, which reveal no ancestry. Detect such a cluster
        // by the peer's incarnation instead. A known data directory can appear in another cluster only through a
        // recovery.
        guard state.cluster != nil, !hello.isBlank else { return nil }
        if own.peers[hello.node] == hello.incarnation { return .successor }
        guard
            state.nodes[hello.node]?.incarnation == hello.incarnation || state.isRemoved(hello.node, hello.incarnation)
        else { return nil }
        return state.cluster == own.cluster ? .successor : .sibling
    }
}
