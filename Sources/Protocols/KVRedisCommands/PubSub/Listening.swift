import KVService
import NIOCore

/// The subscriptions of one connection.
struct Subscriptions {
    private(set) var all: Set<Subscription> = []
    private var counts: [Subscription.Kind: Int] = [:]

    var isEmpty: Bool { all.isEmpty }

    func count(of kind: Subscription.Kind) -> Int { counts[kind, default: 0] }

    /// The subscription count to report in a reply.
    ///
    /// Shard channels are counted separately from channels and patterns.
    func confirmedCount(for kind: Subscription.Kind) -> Int {
        kind == .shardChannel ? count(of: kind) : all.count - count(of: .shardChannel)
    }

    mutating func set(_ subscription: Subscription, isOn: Bool) {
        let isChanged = isOn ? all.insert(subscription).inserted : all.remove(subscription) != nil
        if isChanged { counts[subscription.kind, default: 0] += isOn ? 1 : -1 }
    }
}

/// Extra state for a connection that subscribes, tracks keys or receives push messages.
///
/// Other connections do not allocate this object. The connection owns it, and uses it only on the connection's event
/// loop.
final class Listening {
    var subscriptions = Subscriptions()
    /// The subscriptions that the client will have if its current transaction commits.
    var planned: Subscriptions?

    /// The user's permissions at the last check, kept to detect revoked ones.
    var readablePrefixes: [[UInt8]] = []
    var permit: Permit?
}

/// The fields of CLIENT LIST about subscriptions and tracking.
struct ListeningSummary: Sendable {
    var channels = 0
    var patterns = 0
    var shardChannels = 0
    var trackingFlags = ""
    /// The id of the client that receives the invalidations; 0 if they are not redirected, and -1 if tracking is off.
    var redirect: Int64 = -1

    var isSubscriber: Bool { channels + patterns + shardChannels > 0 }
    var flags: String { (isSubscriber ? "P" : "") + trackingFlags }
    var counts: String { "sub=\(channels) psub=\(patterns) ssub=\(shardChannels)" }
}
