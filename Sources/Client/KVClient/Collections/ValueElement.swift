package import KVBase

/// The type of a key's value.
///
/// The raw value is the name that Redis's TYPE returns.
public enum KeyType: String, Sendable, CaseIterable {
    /// One sequence of bytes.
    case string
    /// Fields with values.
    case hash
    /// An ordered sequence of elements.
    case list
    /// Distinct members.
    case set
    /// Distinct members, ordered by their scores.
    case sortedSet = "zset"
    /// Entries with ids, and consumer groups.
    ///
    /// Each element is an entry, or metadata of the stream or a group. To copy a stream, pass its elements to `load`
    /// unchanged.
    case stream

    package var traits: TypeTraits {
        switch self {
        case .string: .string
        case .hash: .hash
        case .list: .list
        case .set: .set
        case .sortedSet: .sortedSet
        case .stream: .stream
        }
    }
}

/// One element of a value of any type; a string counts as one element.
public struct ValueElement: Sendable, Equatable {
    /// The field of a hash, the member of a set or a sorted set, the element of a list, or the string.
    public var member: [UInt8]
    /// The value of a hash's field, or the content of a stream's element.
    public var value: [UInt8]
    /// The score in a sorted set.
    public var score: Double
    /// When a hash's field expires, in milliseconds since 1970; 0 for never.
    public var expiresAt: UInt64

    /// Creates an element; each type ignores the fields that it does not use.
    public init(_ member: [UInt8], value: [UInt8] = [], score: Double = 0, expiresAt: UInt64 = 0) {
        self.member = member
        self.value = value
        self.score = score
        self.expiresAt = expiresAt
    }

    /// The score in its shortest form that parses back exactly, without a trailing `.0`.
    package var scoreText: String {
        let text = score.description
        return text.hasSuffix(".0") ? String(text.dropLast(2)) : text
    }

    package var byteCount: Int { member.count + value.count }
}

/// The way that ``KVClient/KVClient/load(_:type:elements:mode:expiry:)`` treats an existing key.
public enum LoadMode: Sendable {
    /// Any existing value is deleted, together with its expiry.
    case replace
    /// The elements are added to the old value, which must have the same type. A list grows at its end.
    case extend
}

/// When a key expires.
public enum KeyExpiry: Sendable, Equatable {
    /// A key that is extended keeps its expiry; a new or replaced key has none.
    case keep
    /// At this time, in milliseconds since 1970. A time in the past deletes the key.
    case at(milliseconds: UInt64)
    /// The key expires after this duration, which is at least one millisecond.
    case after(Duration)
}
