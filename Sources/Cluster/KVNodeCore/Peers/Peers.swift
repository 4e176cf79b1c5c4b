package import KVBase
package import KVReplication
package import KVTransport

/// The results of handshakes: the connected peers, and the refusals in both directions.
package final class Peers {
    /// The minimum interval between leadership transfers of group 0 that are caused by peers refusing this node.
    private static let handoverPauseNanoseconds: UInt64 = 10_000_000_000
    /// How long this node waits before it concludes from an incoming connection that its cluster was replaced.
    ///
    /// The connection may come from a recovered copy of a member, at another address. The wait gives the original
    /// member time to connect.
    private static let originalWaitNanoseconds: UInt64 = 5_000_000_000

    /// The hello of each connected member.
    private(set) var connected: [NodeID: PeerHello] = [:]
    /// The reason that each member gave for refusing this node; cleared when that member connects.
    package private(set) var refusals: [NodeID: String] = [:]
    package private(set) var unknownCallers = UnknownCallers()
    package private(set) var duplicates: DuplicateProcesses
    package private(set) var related = RelatedClusters()
    package private(set) var outdated = OutdatedMembers()
    package var sentIntroduction = Introduction()
    /// The most up-to-date list of group 0's voters that a peer has sent.
    package var receivedIntroduction = Introduction()
    /// The last feature level of each member that has been connected since this process started.
    package private(set) var seenLevels: [NodeID: UInt32] = [:]
    private var lastHandover: UInt64?

    /// Creates an empty set of peers.
    ///
    /// `idleNanoseconds` is the time after which the transport closes a silent connection.
    init(idleNanoseconds: UInt64) { duplicates = DuplicateProcesses(idleNanoseconds: idleNanoseconds) }

    package func noteConnected(_ hello: PeerHello) {
        connected[hello.node] = hello
        seenLevels[hello.node] = hello.featureLevel
        refusals[hello.node] = nil
        related.forget(hello)
        outdated.forget(hello.node)
    }

    /// Marks a node as disconnected, and returns whether it was connected before.
    package func noteDisconnected(_ node: NodeID) -> Bool { connected.removeValue(forKey: node) != nil }

    package func noteRefusal(by node: NodeID, reason: String) { refusals[node] = reason }

    /// Records a host that connects under a member's id, but with another data directory.
    package func noteOtherIncarnation(_ hello: PeerHello, now: UInt64) {
        unknownCallers.asksToJoin(hello.node, hello.incarnation, now: now)
    }

    /// Records a node of a related cluster, and returns whether that cluster has replaced the local one.
    ///
    /// If this node connects to a member's address and reaches a recovered cluster, the replacement is certain. An
    /// incoming connection is weaker evidence, because it could come from a recovery drill on copied data. Such a
    /// connection counts only if the caller has a member's incarnation, and this process has never seen that member
    /// running.
    package func noteRelated(
        _ hello: PeerHello,
        _ lineage: Lineage,
        dialedAs member: NodeID?,
        own: NodeIdentity,
        now: UInt64
    ) -> Bool {
        let seenNanoseconds = related.note(hello, lineage, now: now)
        guard lineage == .successor else { return false }
        if let member { return connected[member] == nil }
        return own.peers[hello.node] == hello.incarnation && seenLevels[hello.node] == nil
            && seenNanoseconds >= Self.originalWaitNanoseconds
    }

    /// Rate-limits the leadership transfers caused by refusals; returns whether a transfer may start now.
    package func claimHandover(now: UInt64) -> Bool {
        if let lastHandover, now <= lastHandover + Self.handoverPauseNanoseconds { return false }
        lastHandover = now
        return true
    }

    /// Records an admission decision, and returns the answer to send to the peer.
    package func answer(_ hello: PeerHello, _ admission: Admission, as own: NodeIdentity, now: UInt64) -> PeerVerdict {
        guard case .refused(let refusal) = admission else { return verdict(onProcess: hello, now: now) }
        let reason = refusal.reason(hello, own)
        switch refusal {
        case .removed: return .removed(reason)
        case .otherCluster: unknownCallers.callsAsMember(hello.node, now: now)
        case .notMember: unknownCallers.callsUnlisted(hello.node, now: now)
        case .featureLevelTooLow: outdated.note(hello.node, now: now)
        case .lostData: noteOtherIncarnation(hello, now: now)
        default: break
        }
        return .refused(reason)
    }

    /// Decides whether a connecting peer is a restarted node, or a second process with the identity of a running node.
    private func verdict(onProcess hello: PeerHello, now: UInt64) -> PeerVerdict {
        let original = connected[hello.node]
        switch duplicates.judge(hello, connected: original, now: now) {
        case .alone: return .admitted
        case .waits:
            return .refused(
                "another process is already connected as node \(hello.node); the new process is admitted when the old one stops answering"
            )
        case .copy:
            let address = original?.addresses["peer"].map { " at \($0)" } ?? ""
            return .duplicate(
                "node \(hello.node) is already running\(address), and this process is a copy of it. Stop this process. To add a node"
                    + " instead, give it an empty data directory and its own node.id"
            )
        }
    }
}
