import KVBase

/// Writes JSON, member by member.
///
/// Commas take care of themselves.
struct JSONText {
    private(set) var utf8: [UInt8] = []
    private var needsComma = false

    var text: String { String(decoding: utf8, as: UTF8.self) }

    /// Starts a new document in the same memory.
    mutating func removeAll() {
        utf8.removeAll(keepingCapacity: true)
        needsComma = false
    }

    mutating func object(_ members: (inout JSONText) -> Void) {
        begin("{")
        members(&self)
        end("}")
    }

    mutating func array<Elements: Sequence>(_ elements: Elements, _ element: (inout JSONText, Elements.Element) -> Void)
    {
        begin("[")
        for one in elements { element(&self, one) }
        end("]")
    }

    /// A member's name; its value follows.
    mutating func key(_ name: String) {
        string(name)
        utf8.append(UInt8(ascii: ":"))
        needsComma = false
    }

    mutating func field(_ name: String, _ value: String) {
        key(name)
        string(value)
    }

    mutating func field(_ name: String, _ value: Bool) {
        key(name)
        raw(value ? "true" : "false")
    }

    mutating func field(_ name: String, _ value: some BinaryInteger) {
        key(name)
        raw(String(value))
    }

    /// A number that is already written as JSON.
    mutating func field(_ name: String, number: String) {
        key(name)
        raw(number)
    }

    mutating func null(_ name: String) {
        key(name)
        raw("null")
    }

    mutating func string(_ value: String) {
        comma()
        utf8.append(UInt8(ascii: "\""))
        var value = value
        value.withUTF8 { bytes in
            var start = 0
            for (index, byte) in bytes.enumerated() where byte < 0x20 || byte == 0x22 || byte == 0x5c || byte == 0x7f {
                utf8 += UnsafeBufferPointer(rebasing: bytes[start..<index])
                append(Self.escape(byte))
                start = index + 1
            }
            utf8 += UnsafeBufferPointer(rebasing: bytes[start...])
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

    /// A value that is already written as JSON.
    mutating func raw(_ value: String) {
        comma()
        append(value)
        needsComma = true
    }

    private mutating func begin(_ bracket: String) {
        comma()
        append(bracket)
        needsComma = false
    }

    private mutating func end(_ bracket: String) {
        append(bracket)
        needsComma = true
    }

    private mutating func comma() {
        if needsComma { utf8.append(UInt8(ascii: ",")) }
        needsComma = false
    }
}

extension JSONText {
    mutating func field(_ name: String, strings values: [some CustomStringConvertible]) {
        key(name)
        array(values) { $0.string($1.description) }
    }

    mutating func field<Value>(_ name: String, objects: [Value], _ write: (inout JSONText, Value) -> Void) {
        key(name)
        array(objects) { json, value in json.object { write(&$0, value) } }
    }

    /// Bytes as `name` in base64, and as `nameUtf8` where they are valid UTF-8.
    mutating func bytes(_ name: String, _ bytes: [UInt8]) {
        field(name, Base64.encode(bytes))
        if let text = String(validating: bytes, as: UTF8.self) { field(name + "Utf8", text) }
    }
}
