import KVBase
import KVReplication
import NIOCore

/// The connections to one peer (outgoing stream, incoming stream and bulk), and the redial backoff.
///
/// The link is up while both streams are ready. When either ends, the other is closed too and both sides redial, so a
/// link does not stay half up.
final class PeerLink: @unchecked Sendable {
    // SENDABLE: confined to the transport's event loop; closures carry it only back to that loop.
    let node: NodeID
    /// The node's address as recorded by the cluster.
    private(set) var address: PeerAddress
    /// The node's previous or self-reported addresses.
    ///
    /// While the node is unreachable, connection attempts rotate through `address` and these alternatives.
    private var others: [PeerAddress] = []
    private var turn = 0
    /// The address that was last dialed for the outgoing stream.
    var dialled: PeerAddress?
    /// The stream that is being opened.
    var dialing: PeerConnection?
    /// The stream that this node sends on.
    var outgoing: PeerConnection?
    /// The stream that this node receives on.
    var incoming: PeerConnection?
    /// The peer's bulk connection to this node.
    var incomingBulk: PeerConnection?
    /// This node's bulk connection to the peer.
    let bulk: BulkSender
    /// True between the calls to `peerConnected` and `peerDisconnected`.
    var isUp = false
    /// Bytes not yet written to the socket.
    var queuedBytes: Int { outgoing?.queuedBytes ?? 0 }
    /// Bytes sent since the link was created.
    var sentBytes: UInt64 = 0
    /// Why the last attempt failed or the last connection ended.
    var lastProblem: String?
    /// Why the peer's last connection was refused; kept so that its retries are not logged again.
    var lastRefusal: String?
    private var attempts = 0
    private var redial: Scheduled<Void>?

    init(node: NodeID, address: PeerAddress, bulk: BulkSender) {
        self.node = node
        self.address = address
        self.bulk = bulk
    }

    /// Where to dial next.
    var target: PeerAddress { turn == 0 ? address : others[turn - 1] }

    /// Adopts a new address that the cluster recorded for the node.
    func move(to new: PeerAddress) {
        guard new != address else { return }
        others.removeAll { $0 == new }
        others = [address] + others.prefix(1)
        address = new
        turn = 0
    }

    /// Adds the address that the node advertises, which may be newer than the address recorded by the cluster.
    func says(_ said: PeerAddress) {
        guard said != address, !others.contains(said) else { return }
        others = [said] + others.prefix(1)
        turn = 0
    }

    /// Switches `target` to the next candidate address.
    func attemptFailed() { turn = (turn + 1) % (others.count + 1) }

    /// Whether both streams are ready.
    var isWhole: Bool { outgoing?.isReady == true && incoming?.isReady == true }

    /// Closes every connection, with a goodbye if `reason` is given.
    func closeAll(_ reason: String?, isStopping: Bool = false) {
        let all = [dialing, outgoing, incoming, incomingBulk]
        dialing = nil
        outgoing = nil
        incoming = nil
        incomingBulk = nil
        for connection in all { connection?.abandon(reason, isStopping: isStopping) }
        bulk.close(reason, isStopping: isStopping)
    }

    /// Resets the redial delay to its minimum.
    func resetBackOff() { attempts = 0 }

    /// Calls `dial` after a delay that grows with the number of failed attempts.
    func scheduleRedial(on loop: any EventLoop, _ settings: PeerSettings, _ dial: @escaping @Sendable () -> Void) {
        redial?.cancel()
        let shortest = max(1, TimeAmount(settings.backOffMin).nanoseconds)
        let longest = max(shortest, TimeAmount(settings.backOffMax).nanoseconds)
        let ceiling = min(longest, shortest << min(attempts, 10))
        attempts += 1
        redial = loop.scheduleTask(in: .nanoseconds(Int64.random(in: (ceiling / 2)...ceiling)), dial)
    }

    func cancelRedial() {
        redial?.cancel()
        redial = nil
    }
}
