import KVBase

// A script's reply is prefixed with the names of the keys that the script read. This prefix is never stored. See
// docs/formats/collections.md.
//
//   u8 0 · u8 is complete · varint key count · repeated: varint length · key

/// The names of the keys that a script has read, for a client that tracks them.
struct ScriptReads: Equatable, Sendable {
    /// If the key names exceed this many bytes, the client's whole cache is invalidated instead.
    static let bytesMax = 256 << 10
    private static let keyOverheadBytes = 4
    /// The first byte of an answer that is prefixed with a script's reads.
    ///
    /// It is unambiguous, because no RESP reply starts with this byte.
    private static let marker: UInt8 = 0

    private(set) var keys: Set<[UInt8]> = []
    private(set) var isComplete = true
    private var byteCount = 0

    init(_ keys: [[UInt8]] = []) { for key in keys { add(key) } }

    mutating func add(_ key: [UInt8]) {
        guard isComplete, keys.insert(key).inserted else { return }
        byteCount += key.count + Self.keyOverheadBytes
        if byteCount > Self.bytesMax { giveUp() }
    }

    private mutating func giveUp() { (keys, isComplete, byteCount) = ([], false, 0) }

    /// Returns `reply` prefixed with the encoded list of the keys that were read.
    func prepended(to reply: [UInt8]) -> [UInt8] {
        var bytes = [Self.marker, isComplete ? 1 : 0]
        bytes.append(varint: UInt64(keys.count))
        for key in keys { bytes.append(lengthPrefixed: key) }
        return bytes + reply
    }

    /// Splits an answer into the keys that were read and the reply.
    ///
    /// `reads` is nil if the script failed.
    static func split(_ answer: [UInt8]) throws(DecodingError) -> (reads: ScriptReads?, reply: [UInt8]) {
        guard answer.first == marker else { return (nil, answer) }
        return try answer.withUnsafeBufferPointer { buffer throws(DecodingError) in
            var reader = ByteReader(UnsafeRawBufferPointer(buffer))
            _ = try reader.readByte()
            var reads = ScriptReads()
            if try reader.readByte() == 0 { reads.giveUp() }
            for _ in 0..<(try reader.readVarint()) { reads.add(Array(try reader.readLengthPrefixed())) }
            return (reads, Array(try reader.readBytes(reader.remaining)))
        }
    }
}
