import KVBase
import KVTransport
import NIOCore
import SwiftProtobuf

/// A frame whose checksum matched.
struct PeerFrame {
    /// The decoded envelope.
    ///
    /// It is empty if the fast path decoded the frame directly into the `messages` property.
    let envelope: WireEnvelope
    /// The bytes after the envelope.
    var payload: ByteBuffer
    /// The frame's messages, if the fast path decoded them.
    var messages: [PeerMessage]?
}

enum PeerFrameEncoder {
    /// Appends one frame: the envelope, then the payloads in order, each copied once.
    /// - Throws: `invalid` if the envelope or the frame is too large for its length field.
    static func encode(
        _ envelope: WireEnvelope,
        payloads: [[UInt8]] = [],
        into buffer: inout ByteBuffer
    ) throws(PeerFrameError) {
        let envelopeBytes: [UInt8]
        do {
            envelopeBytes = try envelope.serializedBytes()
        } catch {
            throw .invalid("an envelope that cannot be encoded: \(error)")
        }
        let payloadCount = payloads.reduce(0) { $0 + $1.count }
        let frameBytes = PeerFrameFormat.headerBytes - PeerFrameFormat.lengthBytes + envelopeBytes.count + payloadCount
        guard let length = UInt32(exactly: frameBytes) else { throw .invalid("\(frameBytes) bytes") }
        let start = buffer.writerIndex
        buffer.reserveCapacity(minimumWritableBytes: frameBytes + PeerFrameFormat.lengthBytes)
        buffer.writeInteger(length, endianness: .little)
        buffer.writeInteger(UInt32(envelopeBytes.count), endianness: .little)
        buffer.writeInteger(UInt32(0), endianness: .little)
        buffer.writeBytes(envelopeBytes)
        for payload in payloads { buffer.writeBytes(payload) }
        let checksum = frameChecksum(buffer, at: start, frameBytes: frameBytes)
        buffer.setInteger(checksum, at: start + 8, endianness: .little)
    }

    static func encodeMagic(into buffer: inout ByteBuffer) {
        buffer.writeBytes(PeerFrameFormat.magic)
    }
}

/// The CRC32C of a frame: both lengths, then envelope and payload.
/// - Precondition: the frame's bytes are all in the buffer.
func frameChecksum(_ buffer: ByteBuffer, at start: Int, frameBytes: Int) -> UInt32 {
    buffer.withUnsafeReadableBytes { bytes in
        let frame = bytes[(start - buffer.readerIndex)...].prefix(PeerFrameFormat.lengthBytes + frameBytes)
        let lengths = CRC32C.checksum(UnsafeRawBufferPointer(rebasing: frame.prefix(8)))
        return CRC32C.checksum(
            UnsafeRawBufferPointer(rebasing: frame.dropFirst(PeerFrameFormat.headerBytes)),
            seed: lengths
        )
    }
}

/// Splits a byte stream into the magic and the frames that follow it.
///
/// Invalid input throws and never traps.
struct PeerFrameDecoder {
    /// The largest frame accepted.
    var frameBytesMax = PeerFrameFormat.handshakeFrameBytesMax
    /// Whether to try the fast path, which decodes messages without building a `WireEnvelope`.
    var readsMessages = false
    private var hasMagic = false

    /// Consumes and returns the next frame, or returns nil if it is incomplete.
    ///
    /// Reserves room in `buffer` once a frame's length is known. After an error the stream is unusable.
    mutating func next(_ buffer: inout ByteBuffer) throws(PeerFrameError) -> PeerFrame? {
        guard try takeMagic(&buffer) else { return nil }
        guard let length = buffer.getInteger(at: buffer.readerIndex, endianness: .little, as: UInt32.self) else {
            return nil
        }
        let frameBytes = Int(length)
        guard frameBytes + PeerFrameFormat.lengthBytes <= frameBytesMax else {
            throw .oversized(bytes: frameBytes + PeerFrameFormat.lengthBytes, limit: frameBytesMax)
        }
        guard frameBytes >= PeerFrameFormat.headerBytes - PeerFrameFormat.lengthBytes else {
            throw .badLength(frame: frameBytes, envelope: 0)
        }
        let missing = PeerFrameFormat.lengthBytes + frameBytes - buffer.readableBytes
        guard missing <= 0 else {
            buffer.discardReadBytes()
            buffer.reserveCapacity(minimumWritableBytes: missing)
            return nil
        }
        let computed = frameChecksum(buffer, at: buffer.readerIndex, frameBytes: frameBytes)
        guard
            let header = buffer.readMultipleIntegers(endianness: .little, as: (UInt32, UInt32, UInt32).self),
            var body = buffer.readSlice(length: frameBytes + PeerFrameFormat.lengthBytes - PeerFrameFormat.headerBytes)
        else { return nil }
        guard header.2 == computed else { throw .badChecksum(expected: header.2, found: computed) }
        if readsMessages, let messages = StreamEnvelope.decode(body, envelopeBytes: Int(header.1)) {
            return PeerFrame(envelope: WireEnvelope(), payload: ByteBuffer(), messages: messages)
        }
        guard let envelopeBytes = body.readBytes(length: Int(header.1)) else {
            throw .badLength(frame: frameBytes, envelope: Int(header.1))
        }
        do {
            return PeerFrame(envelope: try WireEnvelope(serializedBytes: envelopeBytes), payload: body)
        } catch {
            throw .invalid("an envelope that is not a Protocol Buffers message")
        }
    }

    private mutating func takeMagic(_ buffer: inout ByteBuffer) throws(PeerFrameError) -> Bool {
        guard !hasMagic else { return true }
        let magic = PeerFrameFormat.magic
        let arrived = Array(buffer.readableBytesView.prefix(magic.count))
        // Reject a wrong prefix immediately, without waiting for the whole magic.
        guard magic.starts(with: arrived) else { throw .badMagic(found: arrived) }
        guard arrived.count == magic.count else { return false }
        buffer.moveReaderIndex(forwardBy: magic.count)
        hasMagic = true
        return true
    }
}
