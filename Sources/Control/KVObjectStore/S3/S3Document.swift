/// An element of the XML that S3 answers with.
///
/// Attributes are ignored. A document type or CDATA, which S3 never sends, makes a document invalid.
package struct S3Document: Sendable, Equatable {
    private static let depthMax = 16

    package let name: String
    package private(set) var text = ""
    package private(set) var children: [S3Document] = []

    private init(name: String) { self.name = name }

    /// Returns nil unless the bytes hold a complete root element, so a truncated listing is never taken for a short one.
    package init?(_ bytes: [UInt8]) {
        var open: [S3Document] = []
        var rest = bytes[...]
        while let start = rest.firstIndex(of: UInt8(ascii: "<")),
            let end = rest[start...].firstIndex(of: UInt8(ascii: ">"))
        {
            let (content, tag) = (rest[..<start], rest[start + 1..<end])
            rest = rest[(end + 1)...]
            if tag.first == UInt8(ascii: "?") || tag.starts(with: "!--".utf8) { continue }
            let closes = tag.first == UInt8(ascii: "/")
            let word = tag.dropFirst(closes ? 1 : 0).prefix { $0 > 0x20 && $0 != UInt8(ascii: "/") }
            guard word.first?.isLetterOrDigit == true, open.count < Self.depthMax else { return nil }
            let name = String(decoding: word, as: UTF8.self)
            if !closes { open.append(S3Document(name: name)) }
            guard closes || tag.last == UInt8(ascii: "/") else { continue }
            guard var element = open.popLast(), element.name == name else { return nil }
            if closes, element.children.isEmpty { element.text = Self.unescaped(content) }
            guard !open.isEmpty else {
                self = element
                return
            }
            open[open.count - 1].children.append(element)
        }
        return nil
    }

    /// The text of the first child of that name.
    package subscript(name: String) -> String? { children.first { $0.name == name }?.text }

    func all(_ name: String) -> [S3Document] { children.filter { $0.name == name } }

    /// Writes an element that holds only text.
    package static func element(_ name: String, _ text: String) -> String {
        "<\(name)>\(text.unicodeScalars.map { escapes[$0] ?? String($0) }.joined())</\(name)>"
    }

    private static let escapes: [Unicode.Scalar: String] = ["&": "&amp;", "<": "&lt;", ">": "&gt;"]
    private static let entities: [String: Unicode.Scalar] = [
        "amp": "&", "lt": "<", "gt": ">", "quot": "\"", "apos": "'",
    ]

    private static func unescaped(_ bytes: ArraySlice<UInt8>) -> String {
        let parts = bytes.split(separator: UInt8(ascii: "&"), omittingEmptySubsequences: false)
        var text = String(decoding: parts[0], as: UTF8.self)
        for part in parts.dropFirst() {
            let word = part.prefix { $0 != UInt8(ascii: ";") }
            let name = String(decoding: word, as: UTF8.self)
            let number =
                name.dropping("#x").flatMap { UInt32($0, radix: 16) } ?? name.dropping("#").flatMap { UInt32($0) }
            if word.count < part.count, let scalar = entities[name] ?? number.flatMap(Unicode.Scalar.init) {
                text += String(scalar) + String(decoding: part.dropFirst(word.count + 1), as: UTF8.self)
            } else {
                text += "&" + String(decoding: part, as: UTF8.self)
            }
        }
        return text
    }
}
