import NIOCore

/// The header of an HTTP/2 frame (RFC 9113, 4.1).
struct FrameHead {
    static let bytes = 9
    static let data: UInt8 = 0
    static let reset: UInt8 = 3
    static let ping: UInt8 = 6
    static let goAway: UInt8 = 7

    /// The size of the payload.
    let length: Int
    let kind: UInt8
    let flags: UInt8
    let stream: UInt32

    /// Reads the header at `offset`; nil if it is incomplete.
    init?(_ bytes: ByteBuffer, at offset: Int) {
        guard let first = bytes.getInteger(at: offset, as: UInt32.self),
            let flags = bytes.getInteger(at: offset + 4, as: UInt8.self),
            let stream = bytes.getInteger(at: offset + 5, as: UInt32.self)
        else { return nil }
        length = Int(first >> 8)
        kind = UInt8(truncatingIfNeeded: first)
        self.flags = flags
        self.stream = stream & 0x7fff_ffff
    }
}

/// Extracts resets and pings from a client's input, and passes everything else through.
struct FrameReader {
    enum Part: Equatable {
        /// Input that is neither a reset nor a ping; it is passed through in pieces of any length.
        case other(ByteBuffer)
        /// The client cancels the call of this stream.
        case reset(UInt32)
        /// A ping with the payload to echo.
        case ping(UInt64)
    }

    private static let prefaceBytes = 24

    /// The remaining bytes of the preface or of the current frame.
    private var left = prefaceBytes
    /// The first bytes of a frame, kept until enough has arrived to classify the frame.
    private var beginning = ByteBuffer()
    private var dataBytes = 0

    /// Returns and resets the total size of the DATA frames whose headers were read, as flow control counts it.
    mutating func takeDataBytes() -> Int { exchange(&dataBytes, with: 0) }

    /// The next part of `bytes`; nil if more input is needed.
    mutating func next(_ bytes: inout ByteBuffer) -> Part? {
        if beginning.readableBytes > 0 {
            beginning.writeBuffer(&bytes)
            bytes = beginning
            beginning = ByteBuffer()
        }
        let (start, end) = (bytes.readerIndex, bytes.writerIndex)
        var offset = start
        while true {
            let taken = min(left, end - offset)
            offset += taken
            left -= taken
            guard offset < end else { break }
            guard let head = FrameHead(bytes, at: offset), let isOurs = isOurs(head, end - offset) else {
                let other = bytes.readSlice(length: offset - start)
                beginning = bytes
                bytes = ByteBuffer()
                return other.flatMap { $0.readableBytes > 0 ? .other($0) : nil }
            }
            if isOurs {
                if offset > start { break }
                return take(head, &bytes)
            }
            left = FrameHead.bytes + head.length
            if head.kind == FrameHead.data { dataBytes += head.length }
        }
        return bytes.readSlice(length: offset - start).flatMap { $0.readableBytes > 0 ? .other($0) : nil }
    }

    /// Whether the frame is a reset or a ping, which this reader extracts.
    ///
    /// The result is nil if it is such a frame but has not fully arrived yet.
    private func isOurs(_ head: FrameHead, _ bytesThere: Int) -> Bool? {
        // Frames with a wrong length go to the library, which reports the error.
        let isReset = head.kind == FrameHead.reset && head.length == 4 && head.stream != 0
        let isPing = head.kind == FrameHead.ping && head.length == 8 && head.stream == 0 && head.flags & 1 == 0
        guard isReset || isPing else { return false }
        return bytesThere >= FrameHead.bytes + head.length ? true : nil
    }

    private func take(_ head: FrameHead, _ bytes: inout ByteBuffer) -> Part? {
        bytes.moveReaderIndex(forwardBy: FrameHead.bytes)
        if head.kind == FrameHead.ping { return bytes.readInteger(as: UInt64.self).map { .ping($0) } }
        bytes.moveReaderIndex(forwardBy: head.length)
        return .reset(head.stream)
    }
}
