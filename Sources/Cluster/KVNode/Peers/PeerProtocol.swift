/// The versions of the protocol between nodes.
package enum PeerProtocol {
    /// The peer protocols that this version speaks.
    package static let supported: ClosedRange<UInt32> = 1...1
    /// The highest feature level that this version supports.
    package static let featureLevel: UInt32 = 7
    /// The level to which a cluster rises automatically; it still allows a downgrade to the previous release.
    package static let usualFeatureLevel: UInt32 = 1
}
