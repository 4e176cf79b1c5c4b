package import KVBase

package struct PeerStatistics: Sendable, Equatable {
    package var isConnected: Bool
    /// Bytes not yet written to the socket.
    package var queuedBytes: Int
    /// Bytes sent since the peer was added, excluding snapshots.
    package var sentBytes: UInt64
}

extension NIOPeerTransport {
    /// The current counters of each link; call on the transport's event loop.
    package var statistics: [NodeID: PeerStatistics] {
        links.mapValues {
            PeerStatistics(isConnected: $0.isUp, queuedBytes: $0.queuedBytes, sentBytes: $0.sentBytes)
        }
    }
}
