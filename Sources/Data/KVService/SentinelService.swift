package import KVBase

/// One sentinel's picture of the nodes that have a sentinel.
///
/// See docs/use/sentinel.md.
package struct SentinelPicture: Equatable, Sendable {
    package struct Member: Equatable, Sendable {
        package var id: NodeID
        /// The advertised address of the listener `resp`.
        package var address: String
        /// The advertised address of the listener `resp_sentinel`.
        package var sentinelAddress: String
        /// Whether clients may be sent to the node.
        package var isUsable: Bool
        /// Whether a message from the node's sentinel has arrived recently.
        package var isHeard: Bool

        package init(id: NodeID, address: String, sentinelAddress: String, isUsable: Bool, isHeard: Bool) {
            self.id = id
            self.address = address
            self.sentinelAddress = sentinelAddress
            self.isUsable = isUsable
            self.isHeard = isHeard
        }
    }

    package var cluster: ClusterID
    /// The members in the order of their ids, including this node.
    package var members: [Member] = []
    /// The node that clients are sent to; nil if this sentinel knows no ready node.
    package var masterID: NodeID?
    /// How often this sentinel has replaced the master since its process started.
    package var switchCount: UInt64 = 0
    /// How long the master may be silent or not ready before it is replaced.
    package var patienceMilliseconds: UInt64 = 0

    package init(cluster: ClusterID) { self.cluster = cluster }

    package var master: Member? { members.first { $0.id == masterID } }

    package var replicas: [Member] { members.filter { $0.id != masterID } }
}

/// Why a node closes the connections of its Redis clients, which makes them ask a sentinel again.
package enum ClientDismissal: Sendable {
    /// The node is being drained or removed, or has become a standby node, and still serves requests.
    case drained
    /// The node has lost its leaders, so the commands in flight will probably get no answer.
    case cutOff
    /// The node is still cut off, and clients may have connected since the last dismissal.
    case stillCutOff
}

/// Receives the decisions of a node's sentinel, on the node's home scheduler.
package protocol SentinelObserver: Sendable {
    func pictureChanged(to picture: SentinelPicture)

    func dismissClients(_ dismissal: ClientDismissal)
}

/// The interface through which the listener `resp_sentinel` queries its node's sentinel.
///
/// Thread-safe.
package protocol SentinelService: Sendable {
    /// Reports the current picture; during a failover, it first waits briefly for the next master.
    ///
    /// Set `isForClient` if the answer tells a client where to connect. Until some node has received such a call, no
    /// node disconnects its clients with a `ClientDismissal`. `completion` is called once, on any thread.
    func picture(isForClient: Bool, completion: @escaping @Sendable (SentinelPicture) -> Void)
}
