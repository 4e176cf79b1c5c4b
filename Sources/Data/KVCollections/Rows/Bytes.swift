import KVBase
import KVRequests

/// The bytes of an argument or an element, as a slice of the request or page that contains them.
package typealias Bytes = ArraySlice<UInt8>

/// Bytes that are only lent for the duration of a call, which avoids the reference counting of `Bytes`.
typealias BytesView = UnsafeRawBufferPointer

/// Compares bytewise; the result is negative, zero or positive.
@inline(__always)
func compare(_ a: UnsafeRawBufferPointer, _ b: UnsafeRawBufferPointer) -> Int {
    let shared = min(a.count, b.count)
    guard shared >= 8 else {
        for offset in 0..<shared where a[offset] != b[offset] { return Int(a[offset]) - Int(b[offset]) }
        return a.count &- b.count
    }
    var offset = 0
    while true {
        let x = a.loadUnaligned(fromByteOffset: offset, as: UInt64.self)
        let y = b.loadUnaligned(fromByteOffset: offset, as: UInt64.self)
        if x != y { return x.bigEndian < y.bigEndian ? -1 : 1 }
        if offset == shared &- 8 { return a.count &- b.count }
        // The last word may overlap bytes that are already known to be equal.
        offset = min(offset &+ 8, shared &- 8)
    }
}

/// The first eight bytes as a big-endian number, padded with zeros.
@inline(__always)
func leadingWord(of bytes: UnsafeRawBufferPointer) -> UInt64 {
    guard bytes.count < 8 else { return bytes.loadUnaligned(as: UInt64.self).bigEndian }
    var word: UInt64 = 0
    for offset in 0..<bytes.count { word |= UInt64(bytes[offset]) &<< UInt64(truncatingIfNeeded: 56 &- 8 &* offset) }
    return word
}

extension Bytes {
    init(text: String) { self = Array(text.utf8)[...] }

    var text: String { String(decoding: self, as: UTF8.self) }
    /// The bytes parsed as an integer by Redis's strict rules: no plus sign, spaces or leading zeros.
    var integer: Int64? { withUnsafeBytes(decimal) }
    var score: Double? { withUnsafeBytes(ScoreText.read) }

    /// Whether these bytes equal `word`, ignoring case; `word` must be in upper case.
    func matches(_ word: StaticString) -> Bool { withUnsafeBytes { isWord($0, word) } }

    /// Returns whether two slices hold the same bytes.
    ///
    /// This is faster than `==`, which compares one byte at a time through a protocol.
    func equals(_ other: Bytes) -> Bool { withUnsafeBytes { a in other.withUnsafeBytes { a.hasSameBytes(as: $0) } } }

    func compared(to other: Bytes) -> Int { withUnsafeBytes { a in other.withUnsafeBytes { compare(a, $0) } } }

    /// Calls `body` with a reader over these bytes; the reader's offset 0 is the slice's first byte.
    func read<Value>(_ body: (inout ByteReader) throws -> Value) rethrows -> Value {
        try withUnsafeBytes {
            var reader = ByteReader($0)
            return try body(&reader)
        }
    }
}

/// Wraps bytes for use as a dictionary key; a plain slice would be hashed slowly, one byte at a time.
struct HashedBytes: Hashable {
    let bytes: Bytes

    init(_ bytes: Bytes) { self.bytes = bytes }

    static func == (a: Self, b: Self) -> Bool { a.bytes.compared(to: b.bytes) == 0 }

    func hash(into hasher: inout Hasher) { bytes.withUnsafeBytes { hasher.combine(bytes: $0) } }
}
