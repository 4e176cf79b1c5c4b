package import KVBase

/// A Redis Cluster as one of its nodes describes it in CLUSTER NODES.
package struct RedisClusterLayout: Equatable, Sendable {
    package struct Node: Equatable, Sendable {
        package let id: String
        /// The host is empty if the node has never met another node, and so does not know its own address.
        package let address: AnnouncedAddress
        /// The name from `cluster-announce-hostname`, if any.
        package let hostname: String?
        package let isMyself: Bool
        package let isMaster: Bool
        /// The configuration epoch, which grows when a node takes over slots.
        package let epoch: UInt64
        package private(set) var slots: [ClosedRange<Int>] = []
        /// For each slot that this node is migrating, the id of the destination node.
        ///
        /// Only the node that gave the reply reports its migrations.
        package private(set) var migrations: [Int: String] = [:]

        /// Parses a line with the fields id, address, flags, master, ping, pong, epoch, link state and slots.
        init?(_ line: Substring) {
            let words = line.split(separator: " ")
            guard words.count >= 8, let epoch = UInt64(words[6]) else { return nil }
            // The address reads ip:port@bus[,hostname[,name=value…]].
            let names = words[1].split(separator: ",", omittingEmptySubsequences: false)
            guard let address = AnnouncedAddress(names[0].prefix { $0 != "@" }) else { return nil }
            let flags = words[2].split(separator: ",")
            (id, self.address, self.epoch) = (String(words[0]), address, epoch)
            hostname = names.count > 1 && !names[1].isEmpty ? String(names[1]) : nil
            (isMyself, isMaster) = (flags.contains("myself"), flags.contains("master"))
            for word in words.dropFirst(8) {
                if word.hasPrefix("[") {
                    // An open migration reads [slot->-node] at its source, and [slot-<-node] at its destination.
                    let parts = word.dropFirst().dropLast().split(separator: "-")
                    guard parts.count == 3, let slot = Int(parts[0]), slot < Slot.count else { return nil }
                    if parts[1] == ">" { migrations[slot] = String(parts[2]) }
                    continue
                }
                let ends = word.split(separator: "-", maxSplits: 1, omittingEmptySubsequences: false)
                guard let range = Slot.range(from: Int(ends[0]), through: Int(ends[ends.count - 1])) else { return nil }
                slots.append(range)
            }
        }
    }

    package let nodes: [Node]
    /// The node that gave this view.
    package let myself: Node

    /// Parses a reply; nil if it is malformed.
    package init?(_ text: String) {
        let lines = text.split(whereSeparator: \.isNewline)
        nodes = lines.compactMap(Node.init)
        guard nodes.count == lines.count, let myself = nodes.first(where: \.isMyself) else { return nil }
        self.myself = myself
    }
}

/// An address as Redis writes it: `host:port`, without brackets around an IPv6 address.
package struct AnnouncedAddress: Equatable, Sendable {
    /// An empty host stands for the host that sent the address.
    package let host: String
    package let port: Int

    init?(_ text: Substring) {
        guard let colon = text.lastIndex(of: ":"), let port = UInt16(text[colon...].dropFirst()) else { return nil }
        (host, self.port) = (String(text[..<colon]), Int(port))
    }
}

/// A MOVED or ASK error, by which a node of a Redis Cluster names the node that has a key.
package struct Redirection: Equatable, Sendable {
    package let address: AnnouncedAddress
    /// Whether the slot is still migrating, so that the other node serves the key only after ASKING.
    package let needsAsking: Bool

    /// Parses an error; nil if it is not a redirection.
    package init?(code: String, message: String) {
        let words = message.split(separator: " ")
        guard code == "MOVED" || code == "ASK", words.count == 2, let address = AnnouncedAddress(words[1]) else {
            return nil
        }
        (self.address, needsAsking) = (address, code == "ASK")
    }
}

extension Slot {
    /// The slot numbers between two ends; nil unless both are valid and in order.
    package static func range(from first: Int?, through last: Int?) -> ClosedRange<Int>? {
        guard let first, let last, 0 <= first, first <= last, last < count else { return nil }
        return first...last
    }
}
