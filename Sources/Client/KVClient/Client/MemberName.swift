// Collection and change pages are decoded leniently, to support nodes of other versions. A missing field gets its
// empty value, and numbers and strings are interchangeable.

struct MemberName: CodingKey {
    let stringValue: String
    var intValue: Int? { nil }

    init(stringValue: String) { self.stringValue = stringValue }
    init(_ name: String) { stringValue = name }
    init?(intValue: Int) { nil }
}

extension KeyedDecodingContainer<MemberName> {
    func text(_ name: String) -> String? {
        // A failed decoding builds an error, which costs more than a whole row.
        guard contains(MemberName(name)) else { return nil }
        // A value that is neither a string nor a number counts as missing.
        if let text = try? decode(String.self, forKey: MemberName(name)) { return text }
        if let number = try? decode(UInt64.self, forKey: MemberName(name)) { return String(number) }
        return nil
    }

    func number(_ name: String) -> UInt64 { text(name).flatMap { UInt64($0) } ?? 0 }

    func flag(_ name: String) -> Bool {
        (try? decodeIfPresent(Bool.self, forKey: MemberName(name))) ?? false
    }
}
