import NIOCore

/// Corrects what the library says when it ends a connection for an error: that none of its calls was looked at.
///
/// gRPC clients then send every call that was under way once more, by themselves, and writes take effect twice. RFC 9113, 6.8: the last stream is the
/// highest that may have been processed. The highest of all is always right: calls that are open end with an error.
struct LastStreamCorrection {
    private static let highest = UInt32(Int32.max)

    /// How many bytes are still to come of a frame whose head was written: they are the user's, whatever they look like.
    private var left = 0

    /// Takes what is written next, in the library's own pieces, and corrects it; returns the kind of the frame that begins there, nil within one.
    mutating func correct(_ bytes: inout ByteBuffer) -> UInt8? {
        guard left <= 0 else {
            left -= bytes.readableBytes
            return nil
        }
        // The library writes the head of each frame, with all of it but the bytes of a message, by itself.
        guard let head = FrameHead(bytes, at: bytes.readerIndex) else { return nil }
        left = head.length - (bytes.readableBytes - FrameHead.bytes)
        let offset = bytes.readerIndex + FrameHead.bytes
        if head.kind == FrameHead.goAway, bytes.getInteger(at: offset, as: UInt32.self) == 0 {
            bytes.setInteger(Self.highest, at: offset)
        }
        return head.kind
    }
}
