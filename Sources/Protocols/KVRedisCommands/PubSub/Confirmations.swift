import KVService
import NIOCore

extension RESPError {
    static let channelDenied = RESPError.own(
        "NOPERM this user lacks permission for the channel; channels follow the user's grants on key prefixes"
    )
}

/// The replies to one subscribe or unsubscribe command, which gets a separate reply for each channel or pattern.
struct Confirmations: Sendable {
    private let word: String
    private var rows: [(name: [UInt8]?, count: Int)] = []

    /// Builds the replies from `before`, the subscriptions that the client had before this command.
    init(_ asked: [Subscription], _ kind: Subscription.Kind, isOn: Bool, _ before: Subscriptions) {
        word = (kind == .pattern ? "p" : kind == .shardChannel ? "s" : "") + (isOn ? "subscribe" : "unsubscribe")
        var count = before.confirmedCount(for: kind)
        var seen: Set<Subscription> = []
        for subscription in asked {
            if before.all.contains(subscription) != isOn, seen.insert(subscription).inserted { count += isOn ? 1 : -1 }
            rows.append((subscription.name, count))
        }
        if asked.isEmpty { rows = [(nil, count)] }
    }

    @Sendable func write(to output: inout ByteBuffer, isRESP3: Bool) {
        for (name, count) in rows {
            output.writePushHead(3, isRESP3: isRESP3)
            output.writeBulk(word)
            if let name { name.withUnsafeBytes { output.writeBulk($0) } } else { output.writeNull(isRESP3: isRESP3) }
            output.writeNumber(Int64(count))
        }
    }
}
