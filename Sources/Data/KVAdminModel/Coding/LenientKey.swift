/// Marks the `CodingKeys` of a type that must be readable from nodes of any version.
///
/// A missing field gets its empty value. A number may arrive as a string, and a string as a number.
protocol LenientKey: CodingKey {}

// A synthesized `init(from:)` calls these overloads, because they are more specific than the standard library's.
// A field of any other type is decoded strictly, unless it is optional or gets an overload here.
extension KeyedDecodingContainer where Key: LenientKey {
    func decodeIfPresent(_: String.Type, forKey key: Key) throws -> String? { text(key) }
    func decodeIfPresent(_: UInt64.Type, forKey key: Key) throws -> UInt64? { text(key).flatMap { UInt64($0) } }
    func decodeIfPresent(_: Int.Type, forKey key: Key) throws -> Int? { text(key).flatMap { Int($0) } }

    func decode(_: String.Type, forKey key: Key) throws -> String { text(key) ?? "" }
    func decode(_: UInt64.Type, forKey key: Key) throws -> UInt64 { text(key).flatMap { UInt64($0) } ?? 0 }
    func decode(_: Bool.Type, forKey key: Key) throws -> Bool {
        (try? decodeIfPresent(Bool.self, forKey: key)) ?? false
    }

    func decode<Element: Decodable>(_: [Element].Type, forKey key: Key) throws -> [Element] {
        try decodeIfPresent([Element].self, forKey: key) ?? []
    }

    func decode(_: [String].Type, forKey key: Key) throws -> [String] {
        try decode([StringOrNumber].self, forKey: key).map(\.text)
    }

    func decode(_: [String: String].Type, forKey key: Key) throws -> [String: String] {
        try decodeIfPresent([String: StringOrNumber].self, forKey: key)?.mapValues(\.text) ?? [:]
    }

    func decode(_: [String: UInt64].Type, forKey key: Key) throws -> [String: UInt64] {
        try decode([String: String].self, forKey: key).compactMapValues { UInt64($0) }
    }

    func decode(_: NodeStatus.Storage.Type, forKey key: Key) throws -> NodeStatus.Storage {
        try decodeIfPresent(NodeStatus.Storage.self, forKey: key) ?? NodeStatus.Storage()
    }

    /// Returns a string or numeric field as text.
    ///
    /// A field of any other type counts as missing.
    private func text(_ key: Key) -> String? { (try? decode(StringOrNumber.self, forKey: key))?.text }
}

struct StringOrNumber: Decodable {
    let text: String

    init(from decoder: any Decoder) throws {
        let container = try decoder.singleValueContainer()
        text = try (try? container.decode(UInt64.self)).map { String($0) } ?? container.decode(String.self)
    }
}
