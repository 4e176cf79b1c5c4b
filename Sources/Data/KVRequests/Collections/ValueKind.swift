package import KVBase

/// The type of a key's value.
///
/// The raw values are part of the storage and wire formats.
package enum ValueType: UInt8, Sendable, CaseIterable {
    case string = 0
    case hash = 1
    case list = 2
    case set = 3
    case sortedSet = 4
    case stream = 5

    /// The type's name as Redis's TYPE command returns it; all other protocols use the same name.
    package var name: String {
        switch self {
        case .string: "string"
        case .hash: "hash"
        case .list: "list"
        case .set: "set"
        case .sortedSet: "zset"
        case .stream: "stream"
        }
    }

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

    /// The type with this name, in any letter case.
    package init?(name: String) {
        guard let type = Self.allCases.first(where: { $0.name == name.lowercased() }) else { return nil }
        self = type
    }
}

/// The fields in a key's row that describe how the value is encoded.
package struct ValueKind: Equatable, Sendable {
    package var type: ValueType
    /// Whether the value is in pages, which are rows of their own.
    package var isSpread = false
    /// When the first field of a hash expires, in milliseconds since 1970; 0 if none does.
    package var firstFieldExpiry: UInt64 = 0
    /// When the last field expires, which also expires the key; 0 if any field has no expiry.
    package var lastFieldExpiry: UInt64 = 0

    package static var string: ValueKind { ValueKind(.string) }

    package init(_ type: ValueType) { self.type = type }

    package var isPagedString: Bool { isSpread && type == .string }

    /// Whether all fields have expired at `time`, so that the key counts as absent.
    package func hasEnded(at time: UInt64) -> Bool { lastFieldExpiry != 0 && lastFieldExpiry <= time }

    /// Whether any field has expired at `time`.
    package func hasExpiredFields(at time: UInt64) -> Bool { firstFieldExpiry != 0 && firstFieldExpiry <= time }
}
