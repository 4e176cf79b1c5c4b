// Each kind of id has its own type, so that a group id cannot be passed as a shard id by mistake.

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

/// A voter's or learner's id within one Raft group.
///
/// Ids are never reused: a host that lost its log rejoins with a new id.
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

/// Identifies a shard, which is a contiguous range of slots.
///
/// Shards are numbered from 0.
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

/// A position in a group's log.
///
/// The first entry has index 1, and 0 means "before the log".
package typealias LogIndex = UInt64

/// Identifies a cluster by 128 random bits.
///
/// A new id is generated when a cluster is created or restored.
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
