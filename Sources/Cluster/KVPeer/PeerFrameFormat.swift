/// The constants of the peer wire format: docs/formats/peer-frame.md.
///
/// ```
/// connection   magic (8 bytes), then frames; the same in both directions
/// frame        u32 length of what follows · u32 envelope length · u32 CRC32C · envelope · payload
/// ```
enum PeerFrameFormat {
    /// The first bytes that each side sends: a name and the framing version.
    static let magic: [UInt8] = Array("kvpeer".utf8) + [0, 1]
    /// The bytes of a frame before its envelope.
    static let headerBytes = 12
    /// The size of the leading length field, which is not included in the length.
    static let lengthBytes = 4
    /// The largest frame accepted during the handshake.
    static let handshakeFrameBytesMax = 64 * 1024
    /// The largest answer to a join request; enough for 1,024 members of half a kilobyte each.
    static let joinFrameBytesMax = 1024 * 1024
    /// The maximum overhead of one message, excluding texts and entries: 16 fields of 12 bytes, plus the frame header.
    static let messageOverheadBytes = 16 * 12 + headerBytes
    /// The maximum overhead of one entry: 10 bytes each for index, term and time, 2 for kind, 5 for length, 4 for CRC.
    static let entryOverheadBytes = 3 * 10 + 2 + 5 + 4
    /// The maximum size of the reason text in a refusal or goodbye message, in bytes.
    static let reasonBytesMax = 2048
}

package enum PeerFrameError: Error, Equatable, Sendable, CustomStringConvertible {
    /// The connection did not begin with the protocol's magic bytes; the associated value holds the bytes that were
    /// received.
    case badMagic(found: [UInt8])
    /// A frame's declared length exceeds the limit.
    case oversized(bytes: Int, limit: Int)
    /// The frame's length and its envelope's length are inconsistent.
    case badLength(frame: Int, envelope: Int)
    /// The frame was corrupted in transit.
    case badChecksum(expected: UInt32, found: UInt32)
    /// An intact frame holds an invalid value; the text names the field and the value.
    case invalid(String)

    package var description: String {
        switch self {
        case .badMagic(let found):
            found.starts(with: [0x16, 0x03])
                ? "the other side speaks TLS, and this node's peer.tls is off"
                : "the connection begins with \(found), not with the peer protocol's magic: is it another program?"
        case .oversized(let bytes, let limit): "a frame of \(bytes) bytes; the limit is \(limit)"
        case .badLength(let frame, let envelope): "a frame of \(frame) bytes with an envelope of \(envelope)"
        case .badChecksum(let expected, let found): "a frame with checksum \(found), expected \(expected)"
        case .invalid(let what): "a frame with \(what)"
        }
    }
}
