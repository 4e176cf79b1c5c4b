import KVBase

/// Writes compact JSON in the order of the calls, and inserts the commas.
package struct JSONText {
    package private(set) var utf8: [UInt8] = []
    private var needsComma = false
    private let escapesDelete: Bool

    /// Creates an empty document.
    ///
    /// If `escapesDelete` is true, the control character DEL is written as `\u007f`, although JSON does not require
    /// that. HTTP responses escape DEL. Exports, logs and the offline tools do not.
    package init(escapesDelete: Bool = true) { self.escapesDelete = escapesDelete }

    package var text: String { String(decoding: utf8, as: UTF8.self) }

    /// Writes a document directly to the end of `bytes`.
    package static func append(to bytes: inout [UInt8], escapesDelete: Bool, _ write: (inout JSONText) -> Void) {
        var json = JSONText(escapesDelete: escapesDelete)
        swap(&json.utf8, &bytes)
        write(&json)
        swap(&json.utf8, &bytes)
    }

    /// Starts a new document in the same memory.
    package mutating func removeAll() {
        utf8.removeAll(keepingCapacity: true)
        needsComma = false
    }

    package mutating func object(_ members: (inout JSONText) -> Void) {
        begin(UInt8(ascii: "{"))
        members(&self)
        end(UInt8(ascii: "}"))
    }

    package mutating func array<Elements: Sequence>(
        _ elements: Elements,
        _ element: (inout JSONText, Elements.Element) -> Void
    ) {
        begin(UInt8(ascii: "["))
        for one in elements { element(&self, one) }
        end(UInt8(ascii: "]"))
    }

    /// Writes the name of an object member; the caller must write the value next.
    package mutating func key(_ name: String) {
        string(name)
        utf8.append(UInt8(ascii: ":"))
        needsComma = false
    }

    package mutating func field(_ name: String, _ value: String) {
        key(name)
        string(value)
    }

    package mutating func field(_ name: String, _ value: Bool) {
        key(name)
        raw(value ? "true" : "false")
    }

    package mutating func field(_ name: String, _ value: some BinaryInteger) {
        key(name)
        raw(String(value))
    }

    /// Writes a field whose value is a number that is already encoded as JSON.
    package mutating func field(_ name: String, number: String) {
        key(name)
        raw(number)
    }

    package mutating func null(_ name: String) {
        key(name)
        raw("null")
    }

    /// Writes a sorted set's score: without a fraction if it is whole, and as a string if it is infinite.
    package mutating func score(_ score: Double) {
        let text = score.description
        guard score.isFinite else { return string(text) }
        raw(text.hasSuffix(".0") ? String(text.dropLast(2)) : text)
    }

    package mutating func string(_ value: String) {
        var value = value
        value.withUTF8 { string(validUTF8: $0) }
    }

    private mutating func string(validUTF8 bytes: UnsafeBufferPointer<UInt8>) {
        comma()
        utf8.append(UInt8(ascii: "\""))
        let delete: UInt8 = escapesDelete ? 0x7f : 0
        var start = 0
        while true {
            let end = bytes[start...].firstIndex { $0 < 0x20 || $0 == 0x22 || $0 == 0x5c || $0 == delete }
            utf8 += UnsafeBufferPointer(rebasing: bytes[start..<(end ?? bytes.count)])
            guard let end else { break }
            append(Self.escape(bytes[end]))
            start = end + 1
        }
        utf8.append(UInt8(ascii: "\""))
        needsComma = true
    }

    private static func escape(_ byte: UInt8) -> String {
        switch Unicode.Scalar(byte) {
        case "\"": "\\\""
        case "\\": "\\\\"
        case "\n": "\\n"
        case "\r": "\\r"
        case "\t": "\\t"
        default: (byte < 0x10 ? "\\u000" : "\\u00") + String(byte, radix: 16)
        }
    }

    private mutating func append(_ text: String) {
        var text = text
        text.withUTF8 { utf8 += $0 }
    }

    /// Appends a value that is already encoded as JSON.
    package mutating func raw(_ value: String) {
        comma()
        append(value)
        needsComma = true
    }

    private mutating func begin(_ bracket: UInt8) {
        comma()
        utf8.append(bracket)
        needsComma = false
    }

    private mutating func end(_ bracket: UInt8) {
        utf8.append(bracket)
        needsComma = true
    }

    private mutating func comma() {
        if needsComma { utf8.append(UInt8(ascii: ",")) }
        needsComma = false
    }
}

extension JSONText {
    package mutating func field(_ name: String, strings values: [some CustomStringConvertible]) {
        key(name)
        array(values) { $0.string($1.description) }
    }

    package mutating func field<Value>(_ name: String, objects: [Value], _ write: (inout JSONText, Value) -> Void) {
        key(name)
        array(objects) { json, value in json.object { write(&$0, value) } }
    }

    /// Writes the bytes in base64 as the field `name`.
    ///
    /// If they are valid UTF-8, it also writes them as text in a second field with the suffix `Utf8`.
    package mutating func bytes(_ name: String, _ bytes: [UInt8]) {
        field(name, base64: bytes)
        _ = field(name + "Utf8", ifUTF8: bytes)
    }

    package mutating func field(_ name: String, base64 bytes: [UInt8]) {
        key(name)
        utf8.append(UInt8(ascii: "\""))
        Base64.append(bytes, to: &utf8)
        utf8.append(UInt8(ascii: "\""))
        needsComma = true
    }

    /// Writes the bytes as text if they are valid UTF-8, and returns whether they are.
    package mutating func field(_ name: String, ifUTF8 bytes: [UInt8]) -> Bool {
        guard (try? UTF8Span(validating: bytes.span)) != nil else { return false }
        key(name)
        bytes.withUnsafeBufferPointer { string(validUTF8: $0) }
        return true
    }
}
