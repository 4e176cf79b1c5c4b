/// Removes the JSON escapes from Base64 strings, because the protobuf library refuses them there, unlike etcd.
///
/// Many Base64 encoders add line breaks, and some JSON encoders write `+` or `=` as a Unicode escape.
enum Base64Escapes {
    /// The names of the requests' fields that hold bytes.
    private static let fields = Set(["key", "value", "range_end", "rangeEnd", "name"].map { ArraySlice($0.utf8) })
    private static let quote = UInt8(ascii: "\"")
    private static let backslash = UInt8(ascii: "\\")

    static func removed(from json: [UInt8]) -> [UInt8] {
        var (result, rest, previous): ([UInt8], ArraySlice<UInt8>, ArraySlice<UInt8>) = ([], json[...], [])
        while let start = rest.firstIndex(of: quote) {
            var end = start + 1
            while end < json.count, json[end] != quote { end += json[end] == backslash ? 2 : 1 }
            guard end < json.count else { break }
            let string = json[start + 1..<end]
            result += rest[...start]
            if fields.contains(previous) { append(unescaping: string, to: &result) } else { result += string }
            result.append(quote)
            (previous, rest) = (string, json[(end + 1)...])
        }
        return result + rest
    }

    private static func append(unescaping string: ArraySlice<UInt8>, to result: inout [UInt8]) {
        var rest = string
        while let start = rest.firstIndex(of: backslash) {
            result += rest[..<start]
            let escape = rest[start...].prefix(rest[start...].starts(with: #"\u"#.utf8) ? 6 : 2)
            switch character(of: escape) {
            case UInt8(ascii: "\n"), UInt8(ascii: "\r"): break
            case let byte? where byte != quote && byte != backslash: result.append(byte)
            default: result += escape
            }
            rest = rest[escape.endIndex...]
        }
        result += rest
    }

    private static func character(of escape: ArraySlice<UInt8>) -> UInt8? {
        switch String(decoding: escape.dropFirst(), as: UTF8.self) {
        case "n": UInt8(ascii: "\n")
        case "r": UInt8(ascii: "\r")
        case let code: code.count == 5 ? UInt8(code.dropFirst(), radix: 16) : nil
        }
    }
}
