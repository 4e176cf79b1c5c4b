package import KVRequests

package struct Subscription: Hashable, Sendable {
    /// The kind of subscription; the raw values are part of the peer protocol.
    package enum Kind: UInt8, Sendable, CaseIterable {
        case channel = 0
        case pattern = 1
        /// A channel of SSUBSCRIBE and SPUBLISH; patterns never match it.
        case shardChannel = 2
        /// A subscription to the names of all changed keys, which CLIENT TRACKING uses.
        case changes = 3
    }

    package static let changes = Subscription(.changes, [])

    package let kind: Kind
    package let name: [UInt8]

    package init(_ kind: Kind, _ name: [UInt8]) {
        self.kind = kind
        self.name = name
    }

    /// Whether this subscription has the given kind and name; the name is compared without being copied.
    package func equals(_ kind: Kind, _ name: UnsafeRawBufferPointer) -> Bool {
        self.kind == kind && self.name.count == name.count && self.name.elementsEqual(name)
    }

    /// The bytes counted against `MessageLimits.subscriptionBytesMax`.
    var byteCount: Int { name.count + MessageLimits.subscriptionOverheadBytes }

    /// Whether the subscription could match a keyspace notification.
    var mayHearNotifications: Bool {
        switch kind {
        case .channel: name.starts(with: KeyspaceChannel.stem)
        case .pattern: (try? GlobPattern(name))?.mayMatch(prefix: KeyspaceChannel.stem) ?? false
        case .shardChannel, .changes: false
        }
    }
}

/// The nodes that a count of subscribers covers, or whose keyspace events a subscriber gets.
package enum MessageScope: Sendable {
    case cluster
    /// Only this node, as in Redis Cluster, whose clients add up the nodes.
    case node
}

extension GlobPattern {
    /// Whether the pattern could match a name that starts with `other`, judging only by the pattern's literal prefix.
    package func mayMatch(prefix other: [UInt8]) -> Bool { prefix.starts(with: other) || other.starts(with: prefix) }
}

/// The limits on one node's pub/sub messaging.
///
/// See docs/design/messages.md.
package struct MessageLimits: Sendable {
    static let subscriptionOverheadBytes = 128

    /// The memory for the subscriptions of all clients.
    package var subscriptionBytesMax = 64 << 20
    /// The maximum number of distinct patterns; it is limited because each message is compared with every pattern.
    package var patternsMax = 10_000
    /// The size at which a queue starts a new batch.
    package var batchBytes = 256 << 10
    /// Publishers pause while a queue is larger than this.
    package var congestedBytes = 4 << 20
    /// The maximum size of a message queue; a queue that grows larger is dropped.
    ///
    /// The limit must be high enough to queue this node's complete list of subscriptions for a peer.
    package var queueBytesMax = 96 << 20

    package init() {}

    /// Throws if `count` subscriptions would not fit even on an empty node.
    package func check(count: Int, of kind: Subscription.Kind) throws(ServiceError) {
        try check(bytes: count * Self.subscriptionOverheadBytes, patterns: kind == .pattern ? count : 0)
    }

    func check(bytes: Int, patterns: Int) throws(ServiceError) {
        guard patterns <= patternsMax else {
            throw ServiceError(
                .tooLarge,
                "a node holds at most \(patternsMax) different patterns; use channels, or fewer and wider patterns"
            )
        }
        guard bytes <= subscriptionBytesMax else {
            throw ServiceError(
                .tooLarge,
                "the subscriptions of a node may take at most \(subscriptionBytesMax) bytes; unsubscribe, or use another node"
            )
        }
    }
}
