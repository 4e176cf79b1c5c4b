import FoundationEssentials

// The ranges of a string without its zeros, as a node and an export write them. docs/formats/export.md

extension SparseString {
    /// Appends the `ranges` of a JSON object, and returns its `length`; nil if they are malformed.
    package mutating func appendRanges(of members: [String: JSONMember]) -> Int? {
        guard let digits = members["length"], let total = Self.number(digits.bytes[...]), total >= length,
            case .raw(let text) = members["ranges"], let ranges = try? JSONMember.objects(in: text)
        else { return nil }
        for range in ranges {
            guard let offset = range["offset"], let value = range["value64"],
                append(base64: value.bytes[...], at: offset.bytes[...], within: total)
            else { return nil }
        }
        return total
    }

    package mutating func append(
        base64 text: ArraySlice<UInt8>,
        at digits: ArraySlice<UInt8>,
        within total: Int
    ) -> Bool {
        guard let offset = Self.number(digits), let data = Data(base64Encoded: Data(text)), offset >= length,
            offset + data.count <= total
        else { return false }
        data.withUnsafeBytes { append($0, at: offset) }
        return true
    }

    package static func number(_ digits: ArraySlice<UInt8>) -> Int? {
        Int(String(decoding: digits, as: UTF8.self)).flatMap { (0...lengthMax).contains($0) ? $0 : nil }
    }
}
