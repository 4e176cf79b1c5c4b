// The ids of the system, each a type of its own, so that a group is never passed where a shard is meant.

/// A node's id, chosen by the operator; at least 1, and never reused for another node.
@usableFromInline
package struct NodeID: Hashable, Comparable, Sendable, RawRepresentable, CustomStringConvertible {
    @usableFromInline package let rawValue: UInt64
    @inlinable
    package init(rawValue: UInt64) { self.rawValue = rawValue }
    @inlinable
    package init(_ rawValue: UInt64) { self.rawValue = rawValue }
    @inlinable
    package static func < (a: Self, b: Self) -> Bool { a.rawValue < b.rawValue }
    @usableFromInline package var description: String { String(rawValue) }
}

/// A voter's or learner's id inside one Raft group.
///
/// Never reused: a host that lost its log comes back under a new one.
@usableFromInline
package struct ReplicaID: Hashable, Comparable, Sendable, RawRepresentable, CustomStringConvertible {
    /// At least 1; on disk and on the wire, 0 means no replica.
    @usableFromInline package let rawValue: UInt64
    @inlinable
    package init(rawValue: UInt64) { self.rawValue = rawValue }
    @inlinable
    package init(_ rawValue: UInt64) { self.rawValue = rawValue }
    @inlinable
    package static func < (a: Self, b: Self) -> Bool { a.rawValue < b.rawValue }
    @usableFromInline package var description: String { String(rawValue) }
}

/// A Raft group; group 0 is the controller, and all others own shards.
@usableFromInline
package struct GroupID: Hashable, Comparable, Sendable, RawRepresentable, CustomStringConvertible {
    @usableFromInline package let rawValue: UInt32
    @inlinable
    package init(rawValue: UInt32) { self.rawValue = rawValue }
    @inlinable
    package init(_ rawValue: UInt32) { self.rawValue = rawValue }
    @inlinable
    package static func < (a: Self, b: Self) -> Bool { a.rawValue < b.rawValue }
    @usableFromInline package var description: String { String(rawValue) }
    /// The group that holds the cluster id, the nodes and the shard map.
    package static let controller = GroupID(0)
}

/// A fixed, contiguous range of slots; 0 ..< the cluster's shard count.
@usableFromInline
package struct ShardID: Hashable, Comparable, Sendable, RawRepresentable, CustomStringConvertible {
    @usableFromInline package let rawValue: UInt32
    @inlinable
    package init(rawValue: UInt32) { self.rawValue = rawValue }
    @inlinable
    package init(_ rawValue: UInt32) { self.rawValue = rawValue }
    @inlinable
    package static func < (a: Self, b: Self) -> Bool { a.rawValue < b.rawValue }
    @usableFromInline package var description: String { String(rawValue) }
}

/// The version of a shard's ownership; it starts at 1, and every attempt to move the shard increments it.
@usableFromInline
package struct Epoch: Hashable, Comparable, Sendable, RawRepresentable, CustomStringConvertible {
    @usableFromInline package let rawValue: UInt64
    @inlinable
    package init(rawValue: UInt64) { self.rawValue = rawValue }
    @inlinable
    package init(_ rawValue: UInt64) { self.rawValue = rawValue }
    @inlinable
    package static func < (a: Self, b: Self) -> Bool { a.rawValue < b.rawValue }
    @usableFromInline package var description: String { String(rawValue) }
}

/// A Raft term (Ongaro, "Consensus: Bridging Theory and Practice", 3.3); 0 before the first election.
package typealias Term = UInt64

/// A place in a group's log; the first entry has 1, and 0 means "before the log".
package typealias LogIndex = UInt64

/// Which cluster a node belongs to: 128 random bits, drawn when the cluster is created and again by a restore.
package struct ClusterID: Hashable, Sendable, CustomStringConvertible {
    package let high: UInt64
    package let low: UInt64
    package init(high: UInt64, low: UInt64) {
        self.high = high
        self.low = low
    }
    /// Parses 32 hexadecimal digits.
    package init?(_ text: String) {
        guard text.utf8.count == 32, let high = UInt64(text.prefix(16), radix: 16),
            let low = UInt64(text.suffix(16), radix: 16)
        else { return nil }
        self.init(high: high, low: low)
    }
    /// 32 hexadecimal digits.
    package var description: String { hexadecimal(high) + hexadecimal(low) }
}

/// Identifies a data directory by 64 random bits, drawn when the directory is created.
///
/// A known node that presents a different incarnation has lost its data, and is refused.
package struct Incarnation: Hashable, Sendable, RawRepresentable, CustomStringConvertible {
    package let rawValue: UInt64
    package init(rawValue: UInt64) { self.rawValue = rawValue }
    package init(_ rawValue: UInt64) { self.rawValue = rawValue }
    /// Parses 16 hexadecimal digits.
    package init?(_ text: String) {
        guard text.utf8.count == 16, let bits = UInt64(text, radix: 16) else { return nil }
        self.init(bits)
    }
    /// 16 hexadecimal digits.
    package var description: String { hexadecimal(rawValue) }
}

/// 16 hexadecimal digits of a number.
package func hexadecimal(_ value: UInt64) -> String {
    String(unsafeUninitializedCapacity: 16) { text in
        for place in 0..<16 {
            let digit = UInt8(truncatingIfNeeded: value >> (60 - 4 * place)) & 15
            text[place] = digit + (digit < 10 ? UInt8(ascii: "0") : UInt8(ascii: "a") - 10)
        }
        return 16
    }
}
