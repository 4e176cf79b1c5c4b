import KVBase
import KVNodeCore
import KVRequests

/// Stores requests and replies that are too long for one message, until a peer has fetched them in parts.
///
/// See docs/formats/peer-call.md.
package final class LongMessages {
    /// Identifies a stored message.
    struct Handle: Sendable {
        let number: UInt64
        let byteCount: Int

        /// Encodes a request for the part at `offset`.
        ///
        /// A `longRequest` call uses the same format, with the message's total length as `offset`.
        func encoded(offset: Int) -> [UInt8] {
            var payload: [UInt8] = []
            payload.append(littleEndian: number)
            payload.append(varint: UInt64(offset))
            return payload
        }

        static func decode(_ payload: [UInt8]) throws -> (number: UInt64, offset: Int) {
            try ByteReader.decode(payload) { reader throws(DecodingError) -> (number: UInt64, offset: Int) in
                (try reader.readLittleEndian(), Int(clamping: try reader.readVarint()))
            }
        }
    }

    /// The size of each part of a long message.
    ///
    /// Parts are small, so that they do not hold up heartbeats on the same link.
    private static let partBytes = 1 << 20

    /// The total size of the requests that this node is fetching from peers.
    var fetchedBytes = 0
    /// The stored messages, oldest first.
    private var kept: [(number: UInt64, bytes: [UInt8])] = []

    var keptBytes: Int { kept.reduce(0) { $0 + $1.bytes.count } }

    /// Stores a message, and evicts the oldest messages to stay within `bytesMax`.
    func keep(_ bytes: [UInt8], as number: UInt64, bytesMax: Int) -> Handle {
        while !kept.isEmpty, keptBytes + bytes.count > bytesMax { kept.removeFirst() }
        kept.append((number, bytes))
        return Handle(number: number, byteCount: bytes.count)
    }

    func drop(_ number: UInt64) { kept.removeAll { $0.number == number } }

    /// Returns the requested part of a message, and drops the message once its last part has been read.
    package func part(askedFor question: [UInt8]) throws -> [UInt8] {
        let (number, offset) = try Handle.decode(question)
        guard let bytes = kept.first(where: { $0.number == number })?.bytes, offset < bytes.count else {
            throw ServiceError(.timeout, "a long message was dropped before all its parts were fetched")
        }
        if bytes.count - offset <= Self.partBytes { drop(number) }
        return Array(bytes[offset...].prefix(Self.partBytes))
    }
}
