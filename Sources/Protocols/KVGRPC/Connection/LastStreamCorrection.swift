import NIOCore

/// Corrects the last stream id in the GOAWAY frame that the library sends after a connection error.
///
/// The library claims that it processed no stream. Clients would then resend all open calls, and writes could apply
/// twice. RFC 9113, 6.8 asks for the highest stream that may have been processed. The maximum id is always safe,
/// because open calls then fail.
struct LastStreamCorrection {
    private static let highest = UInt32(Int32.max)

    /// The remaining payload bytes of the current frame, which must not be parsed as a frame header.
    private var left = 0

    /// Inspects an outgoing buffer, and corrects it if it holds a GOAWAY frame.
    ///
    /// Returns the frame type, or nil if the buffer continues an earlier frame.
    mutating func correct(_ bytes: inout ByteBuffer) -> UInt8? {
        guard left <= 0 else {
            left -= bytes.readableBytes
            return nil
        }
        // Each frame starts a new write. Only the payload of a DATA frame comes in a separate one.
        guard let head = FrameHead(bytes, at: bytes.readerIndex) else { return nil }
        left = head.length - (bytes.readableBytes - FrameHead.bytes)
        let offset = bytes.readerIndex + FrameHead.bytes
        if head.kind == FrameHead.goAway, bytes.getInteger(at: offset, as: UInt32.self) == 0 {
            bytes.setInteger(Self.highest, at: offset)
        }
        return head.kind
    }
}
