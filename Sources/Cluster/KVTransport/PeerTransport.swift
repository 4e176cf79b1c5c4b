package import KVBase

/// Sends messages to other nodes.
///
/// Called on the node's home scheduler; never blocks.
package protocol PeerTransport: AnyObject, Sendable {
    /// Queues messages for a node, in one frame if they fit; returns whether they were queued.
    ///
    /// Messages are dropped if the node is not connected or its queue is full. Raft retries lost messages by itself. A
    /// lost forwarded request fails on `peerDisconnected` or at its deadline.
    @discardableResult
    func send(_ messages: [PeerMessage], to node: NodeID) -> Bool
    /// Whether the node is connected and the handshake is complete.
    func isConnected(_ node: NodeID) -> Bool
    /// Maintains a connection to a node at `host:port`; a changed address applies from the next dial.
    func setPeer(_ node: NodeID, address: String)
    /// Closes all connections to a node and stops dialing it.
    func removePeer(_ node: NodeID)
    /// Offers one handshake to a node that is not a peer; neither a failure nor a refusal is reported.
    func greet(_ node: NodeID, address: String)
    /// The nodes to which the transport maintains connections.
    var peers: [NodeID] { get }
    func queuedBytes(to node: NodeID) -> Int
}

extension PeerTransport {
    package func queuedBytes(to node: NodeID) -> Int { 0 }

    package func greet(_ node: NodeID, address: String) {}
}

/// Receives messages and connection events from a transport, always on the node's home scheduler.
package protocol PeerReceiver: AnyObject, Sendable {
    /// This node's handshake message.
    var hello: PeerHello { get }
    /// Decides whether a peer may connect.
    ///
    /// A refusal is sent to the peer and logged at both ends. `completion` runs on the home scheduler, possibly after
    /// the receiver has synced the peer's identity to disk.
    func admit(_ hello: PeerHello, completion: @escaping @Sendable (PeerVerdict) -> Void)
    /// Answers a node that wants to join; `completion` runs on the home scheduler.
    func join(_ hello: PeerHello, completion: @escaping @Sendable (JoinAnswer) -> Void)
    /// A peer says that this node was removed from the cluster.
    func peerSaysRemoved(_ node: NodeID, reason: String)
    /// A peer refused this node for a reason other than removal or duplication; the transport will retry.
    func peerRefuses(_ node: NodeID, reason: String)
    /// Called when a peer reports that it is already connected to another running process with this node's identity.
    func peerSaysDuplicate(_ node: NodeID, reason: String)
    /// Called on a handshake with a node of another cluster.
    ///
    /// `member` is the node whose address was dialed, or nil if the connection is incoming.
    func peerIsInOtherCluster(_ hello: PeerHello, dialedAs member: NodeID?)
    /// A connection is established, and both sides admitted each other.
    func peerConnected(_ hello: PeerHello)
    /// The last connection to a node ended.
    ///
    /// `closedByPeer` is true if the peer died or stopped, and false after a timeout or a local close.
    func peerDisconnected(_ node: NodeID, closedByPeer: Bool)
    /// This node's answer to a ping.
    var clockReading: ClockReading { get }
    /// A node answered a ping with this clock reading.
    func peerClock(_ node: NodeID, shows reading: ClockReading, roundTripNanoseconds: UInt64)
    /// Handles messages from a node, in the order in which they were sent.
    func receive(_ messages: [PeerMessage], from node: NodeID)
}

/// The handshake message with which a node identifies itself.
package struct PeerHello: Sendable, Equatable {
    package var cluster: ClusterID
    package var node: NodeID
    /// The incarnation of the node's data directory.
    package var incarnation: Incarnation
    /// The versions of the peer protocol that the node supports.
    package var protocolRange: ClosedRange<UInt32>
    /// The highest feature level that the node supports.
    package var featureLevel: UInt32
    /// The node's addresses by protocol: `resp` and `http` for clients, `peer` for other nodes.
    package var addresses: [String: String]
    /// Whether the node has never voted or acknowledged anything.
    ///
    /// Such a node can safely connect with a known node id but a new incarnation.
    package var isBlank: Bool
    /// A random id chosen at process start; 0 if not sent.
    ///
    /// Peers use it to detect two running processes with the same node identity.
    package var process: UInt64 = 0
    /// Nil unless the cluster has a standby.
    package var proof: MembershipProof?
    /// The peer's network address as the receiver sees it; this field is not part of the wire format.
    package var source = ""

    package init(
        cluster: ClusterID,
        node: NodeID,
        incarnation: Incarnation,
        protocolRange: ClosedRange<UInt32>,
        featureLevel: UInt32,
        addresses: [String: String],
        isBlank: Bool
    ) {
        self.cluster = cluster
        self.node = node
        self.incarnation = incarnation
        self.protocolRange = protocolRange
        self.featureLevel = featureLevel
        self.addresses = addresses
        self.isBlank = isBlank
    }
}

package enum PeerVerdict: Sendable, Equatable {
    case admitted
    /// The peer is refused; the string gives the reason and the remedy.
    case refused(String)
    /// The peer was removed from the cluster.
    case removed(String)
    /// Another live process with the peer's identity is already connected.
    case duplicate(String)
}
