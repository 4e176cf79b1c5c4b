package enum PeerProtocol {
    /// The versions of the messages between nodes; see docs/formats/peer-frame.md.
    package static let supported: ClosedRange<UInt32> = 1...2
    /// The version from which forwarded writes and waits may name their `Writers`.
    package static let writers: UInt32 = 2
    /// The name under which a join request lists the host's zone among its addresses.
    package static let zoneName = "node.zone"
}
