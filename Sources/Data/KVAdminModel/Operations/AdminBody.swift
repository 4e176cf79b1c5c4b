/// The JSON object in an administrator's request.
///
/// Every field must be optional, because the handler explains a missing one. The audit log lists the fields in the
/// order of their declarations, so none may be a secret. A field named `dryRun` marks the audit line as a dry run.
package protocol AdminBody: Codable, Sendable {}

/// A field that a client sends as text, and that a node also accepts as a number.
@propertyWrapper
package struct TextOrNumber: Codable, Sendable {
    package var wrappedValue: String?

    package init(wrappedValue: String?) { self.wrappedValue = wrappedValue }
}

/// A Boolean field that a client sends as text, and that a node accepts with or without quotes.
@propertyWrapper
package struct TextOrBool: Codable, Sendable {
    package var wrappedValue: Bool?

    package init(wrappedValue: Bool?) { self.wrappedValue = wrappedValue }
}

// The synthesized coding of a body calls these overloads.
extension KeyedDecodingContainer {
    func decode(_: TextOrNumber.Type, forKey key: Key) throws -> TextOrNumber {
        TextOrNumber(wrappedValue: try decodeIfPresent(StringOrNumber.self, forKey: key)?.text)
    }

    func decode(_: TextOrBool.Type, forKey key: Key) throws -> TextOrBool {
        guard contains(key) else { return TextOrBool(wrappedValue: nil) }
        guard let flag = try (try? decode(Bool.self, forKey: key)) ?? Bool(decode(String.self, forKey: key)) else {
            throw DecodingError.dataCorruptedError(forKey: key, in: self, debugDescription: "expected true or false")
        }
        return TextOrBool(wrappedValue: flag)
    }
}

extension KeyedEncodingContainer {
    mutating func encode(_ field: TextOrNumber, forKey key: Key) throws {
        try encodeIfPresent(field.wrappedValue, forKey: key)
    }

    mutating func encode(_ field: TextOrBool, forKey key: Key) throws {
        try encodeIfPresent(field.wrappedValue?.description, forKey: key)
    }
}
