/// A lossless text for any bytes, in which long runs take little room.
///
/// Values can then be long enough to reach the nodes' limits, while the model and the reports handle short strings.
/// `~80*300~` is a run of 300 bytes that starts with 0x80, and `^0a` is one byte. Other characters stand for
/// themselves. `text(of:)` gives equal bytes the same text, so the model compares texts.
enum ShortForm {
    /// In a run, these bytes count upwards and wrap around; all other bytes repeat.
    ///
    /// Their number is prime, so a page that is stored or read at a wrong offset has other bytes.
    static let counting: ClosedRange<UInt8> = 128...254

    private static let runBytesMin = 8
    private static let (runMark, byteMark) = (UInt8(ascii: "~"), UInt8(ascii: "^"))
    private static let digits = Array("0123456789abcdef".utf8)

    static func run(from first: UInt8, count: Int) -> String {
        "~\(first < 16 ? "0" : "")\(String(first, radix: 16))*\(count)~"
    }

    static func text(of bytes: [UInt8]) -> String { bytes.withUnsafeBytes(text(of:)) }

    static func text(of buffer: UnsafeRawBufferPointer) -> String {
        guard let bytes = buffer.baseAddress?.assumingMemoryBound(to: UInt8.self) else { return "" }
        var (text, start, count): ([UInt8], Int, Int) = ([], 0, buffer.count)
        while start < count {
            var (first, end) = (bytes[start], start + 1)
            while end < count, bytes[end] == successor(of: bytes[end - 1]) { end += 1 }
            if end - start >= runBytesMin {
                text += run(from: first, count: end - start).utf8
                start = end
            }
            while start < end {
                if first < 0x20 || first >= runMark || first == byteMark {
                    text.append(byteMark)
                    text.append(digits[Int(first >> 4)])
                    text.append(digits[Int(first & 15)])
                } else {
                    text.append(first)
                }
                (first, start) = (successor(of: first), start + 1)
            }
        }
        return String(decoding: text, as: UTF8.self)
    }

    static func bytes(of text: String) -> [UInt8] {
        var (characters, bytes) = (text.utf8.makeIterator(), [UInt8]())
        func digit() -> UInt8 { characters.next().map { $0 > 0x39 ? $0 - 0x57 : $0 - 0x30 } ?? 0 }
        while let character = characters.next() {
            let first = character == runMark || character == byteMark ? digit() * 16 + digit() : character
            guard character == runMark, characters.next() == UInt8(ascii: "*") else {
                bytes.append(first)
                continue
            }
            var count = 0
            while let next = characters.next(), next != runMark { count = count * 10 + Int(next - 0x30) }
            bytes += Self.bytes(from: first, count: count)
        }
        return bytes
    }

    /// The start of a text, for reports.
    static func abridged(_ text: String) -> String {
        text.utf8.count <= 300 ? text : "\(text.prefix(300))… (\(bytes(of: text).count) bytes)"
    }

    private static func bytes(from first: UInt8, count: Int) -> [UInt8] {
        guard counting.contains(first) else { return Array(repeating: first, count: count) }
        var bytes = Array(first...counting.upperBound) + Array(counting.lowerBound..<first)
        while bytes.count < count { bytes += bytes }
        return Array(bytes[..<count])
    }

    private static func successor(of byte: UInt8) -> UInt8 {
        byte < 128 || byte == 255 ? byte : byte == 254 ? 128 : byte + 1
    }
}
