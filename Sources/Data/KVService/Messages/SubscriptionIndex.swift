import KVRequests

/// Maps channels and patterns to the receivers ("members") that subscribe to them.
package struct SubscriptionIndex<Member: AnyObject> {
    /// A receiver of messages, with the number of subscribers that it serves.
    package struct Share {
        package let member: Member
        package var count: Int
    }

    private var exact: [Subscription: [Share]] = [:]
    private var exactCounts: [Subscription.Kind: Int] = [:]
    private var patterns: [[UInt8]: (glob: GlobPattern, shares: [Share])] = [:]

    package init() {}

    /// All subscriptions that have at least one subscriber.
    package var subscriptions: [Subscription] { exact.keys + patterns.keys.map { Subscription(.pattern, $0) } }

    /// The number of subscriptions of the given kind that have at least one subscriber.
    package func count(of kind: Subscription.Kind) -> Int {
        kind == .pattern ? patterns.count : exactCounts[kind, default: 0]
    }

    package subscript(_ subscription: Subscription) -> [Share] {
        (subscription.kind == .pattern ? patterns[subscription.name]?.shares : exact[subscription]) ?? []
    }

    /// Sets the number of subscribers that a receiver has for a subscription.
    ///
    /// A count of zero removes the receiver. The call is ignored if the subscription is a pattern that is too long.
    package mutating func set(_ count: Int, of member: Member, for subscription: Subscription) {
        guard subscription.kind == .pattern else {
            let before = exact.count
            var shares = exact.removeValue(forKey: subscription) ?? []
            Self.set(count, of: member, in: &shares)
            if !shares.isEmpty { exact[subscription] = shares }
            exactCounts[subscription.kind, default: 0] += exact.count - before
            return
        }
        let name = subscription.name
        guard var entry = patterns.removeValue(forKey: name) ?? (try? (glob: GlobPattern(name), shares: [])) else {
            return
        }
        Self.set(count, of: member, in: &entry.shares)
        if !entry.shares.isEmpty { patterns[name] = entry }
    }

    private static func set(_ count: Int, of member: Member, in shares: inout [Share]) {
        if let index = shares.lastIndex(where: { $0.member === member }) {
            shares.swapAt(index, shares.count - 1)
            shares.removeLast()
        }
        if count > 0 { shares.append(Share(member: member, count: count)) }
    }

    /// Visits the receivers that subscribe to a channel, followed by the receivers of each matching pattern.
    ///
    /// - Complexity: O(patterns).
    package func visit(_ channel: Subscription, _ body: (_ pattern: [UInt8]?, [Share]) -> Void) {
        if let shares = exact[channel] { body(nil, shares) }
        guard channel.kind == .channel, !patterns.isEmpty else { return }
        for (name, entry) in patterns where entry.glob.matches(channel.name) { body(name, entry.shares) }
    }
}
