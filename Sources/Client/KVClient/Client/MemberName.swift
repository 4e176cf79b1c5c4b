// Scan, collection and change pages are decoded leniently, to support nodes of other versions. A missing field gets its
// empty value, and numbers and strings are interchangeable.

/// The name of a JSON member.
struct MemberName: CodingKey {
    let stringValue: String
    var intValue: Int? { nil }

    init(stringValue: String) { self.stringValue = stringValue }
    init(_ name: String) { stringValue = name }
    init?(intValue: Int) { nil }
}

extension KeyedDecodingContainer<MemberName> {
    func text(_ name: String) -> String? {
        // A value that is neither a string nor a number counts as missing.
        if let text = try? decode(String.self, forKey: MemberName(name)) { return text }
        if let number = try? decode(UInt64.self, forKey: MemberName(name)) { return String(number) }
        return nil
    }

    func number(_ name: String) -> UInt64 {
        if let number = try? decode(UInt64.self, forKey: MemberName(name)) { return number }
        return (try? decode(String.self, forKey: MemberName(name))).flatMap { UInt64($0) } ?? 0
    }

    func flag(_ name: String) -> Bool {
        (try? decode(Bool.self, forKey: MemberName(name))) ?? false
    }
}
