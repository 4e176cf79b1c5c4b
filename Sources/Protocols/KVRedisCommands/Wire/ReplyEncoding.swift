import NIOCore

// Methods that append RESP2 and RESP3 replies to a buffer.

extension ByteBuffer {
    /// Writes a RESP simple string (`+text`).
    ///
    /// The text must not contain CR or LF.
    mutating func writeSimple(_ text: StaticString) {
        writeStaticString("+")
        writeStaticString(text)
        writeStaticString("\r\n")
    }

    /// Writes `-line`; CR and LF become spaces, so that quoted input cannot forge a reply.
    mutating func writeError(_ line: String) {
        writeStaticString("-")
        writeBytes(line.utf8.lazy.map { $0 == 0x0d || $0 == 0x0a ? 0x20 : $0 })
        writeStaticString("\r\n")
    }

    mutating func writeNumber(_ number: Int64) {
        writeHead(UInt8(ascii: ":"), number)
    }

    /// Writes a RESP bulk string: `$length`, followed by the bytes.
    mutating func writeBulk(_ bytes: UnsafeRawBufferPointer) {
        writeWithUnsafeMutableBytes(minimumWritableBytes: Self.headBytesMax + bytes.count + 2) { target in
            let start = Self.putHead(UInt8(ascii: "$"), Int64(bytes.count), into: target)
            let end = start + bytes.count
            UnsafeMutableRawBufferPointer(rebasing: target[start..<end]).copyMemory(from: bytes)
            (target[end], target[end + 1]) = (0x0d, 0x0a)
            return end + 2
        }
    }

    /// Writes a RESP bulk string: `$length`, followed by the text.
    mutating func writeBulk(_ text: String) {
        writeHead(UInt8(ascii: "$"), Int64(text.utf8.count))
        writeString(text)
        writeStaticString("\r\n")
    }

    /// Writes human-readable text as a verbatim string in RESP3, or as a bulk string in RESP2.
    mutating func writeText(_ text: String, isRESP3: Bool) {
        guard isRESP3 else { return writeBulk(text) }
        writeHead(UInt8(ascii: "="), Int64(text.utf8.count + 4))
        writeStaticString("txt:")
        writeString(text)
        writeStaticString("\r\n")
    }

    mutating func writeNull(isRESP3: Bool) {
        if isRESP3 { writeStaticString("_\r\n") } else { writeStaticString("$-1\r\n") }
    }

    mutating func writeNullArray(isRESP3: Bool) {
        if isRESP3 { writeStaticString("_\r\n") } else { writeStaticString("*-1\r\n") }
    }

    mutating func writeArrayHead(_ count: Int) {
        writeHead(UInt8(ascii: "*"), Int64(count))
    }

    /// Writes the head of a map with `count` pairs, which RESP2 sends as a flat array.
    mutating func writeMapHead(_ count: Int, isRESP3: Bool) {
        if isRESP3 { writeHead(UInt8(ascii: "%"), Int64(count)) } else { writeArrayHead(2 * count) }
    }

    /// Writes an array of bulk strings.
    mutating func writeBulks(_ names: [[UInt8]]) {
        writeArrayHead(names.count)
        for name in names { name.withUnsafeBytes { writeBulk($0) } }
    }

    /// Writes a map whose keys and values are bulk strings.
    mutating func writeFields(_ fields: [(name: String, value: String)], isRESP3: Bool) {
        writeMapHead(fields.count, isRESP3: isRESP3)
        for (name, value) in fields {
            writeBulk(name)
            writeBulk(value)
        }
    }

    /// Writes the header of a set, which RESP2 sends as an array.
    mutating func writeSetHead(_ count: Int, isRESP3: Bool) {
        writeHead(isRESP3 ? UInt8(ascii: "~") : UInt8(ascii: "*"), Int64(count))
    }

    /// The longest header: a type byte, a sign, 19 digits and CRLF.
    private static var headBytesMax: Int { 23 }

    private mutating func writeHead(_ type: UInt8, _ number: Int64) {
        writeWithUnsafeMutableBytes(minimumWritableBytes: Self.headBytesMax) { Self.putHead(type, number, into: $0) }
    }

    /// Writes a RESP header (type byte, number and CRLF) into `target`, and returns its length.
    private static func putHead(_ type: UInt8, _ number: Int64, into target: UnsafeMutableRawBufferPointer) -> Int {
        (target[0], target[1]) = (type, UInt8(ascii: "-"))
        var (rest, end) = (number.magnitude, number < 0 ? 3 : 2)
        var bound: UInt64 = 10
        // The absolute value of an Int64 is below 10¹⁹, so `bound` cannot overflow.
        while rest >= bound { (end, bound) = (end + 1, bound * 10) }
        var offset = end
        repeat {
            offset -= 1
            target[offset] = UInt8(ascii: "0") + UInt8(truncatingIfNeeded: rest % 10)
            rest /= 10
        } while rest > 0
        (target[end], target[end + 1]) = (0x0d, 0x0a)
        return end + 2
    }
}
