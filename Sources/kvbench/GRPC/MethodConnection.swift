import Glibc

/// A minimal HTTP/2 client connection that calls one gRPC method.
///
/// Like real clients, it sends its headers as HPACK indexes after the first call. It never decodes response headers. A
/// call counts as successful if a message arrives, because an error response has only headers.
final class MethodConnection {
    enum Event {
        /// Valid only while the event is handled.
        case data(UnsafeRawBufferPointer)
        case ended
        case reset
    }

    private enum Frame {
        static let data: UInt8 = 0
        static let headers: UInt8 = 1
        static let reset: UInt8 = 3
        static let settings: UInt8 = 4
        static let ping: UInt8 = 6
        static let goAway: UInt8 = 7
        static let windowUpdate: UInt8 = 8
    }

    private static let endStream: UInt8 = 1
    private static let endHeaders: UInt8 = 4
    private static let acknowledged: UInt8 = 1
    /// A WINDOW_UPDATE is sent after this many received bytes.
    private static let roomEvery = 1 << 20
    private static let frameBytesMax = 16_384

    let descriptor: Int32
    let host: String
    private let path: String
    /// Whether all messages travel in one call, whose stream is 1.
    private let isStreaming: Bool
    private let output = ByteQueue()
    private let input = ByteQueue()
    private var nextStream: UInt32 = 1
    private var window = 65_535
    private var initialWindow = 65_535
    private var streamWindow = 65_535
    private var received = 0
    private var framed: [UInt8] = []

    init(_ endpoint: LoadEndpoint, path: String, isStreaming: Bool) throws {
        guard let descriptor = endpoint.connect() else {
            throw BenchmarkError("cannot connect to \(endpoint.name): \(String(cString: strerror(errno)))")
        }
        self.descriptor = descriptor
        (self.path, self.isStreaming) = (path, isStreaming)
        host = endpoint.name
        output.append("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")
        // Large windows keep the server from waiting. The HPACK table size is 0, because response headers are never
        // decoded.
        append(
            Frame.settings,
            0,
            0,
            [0, 1, 0, 0, 0, 0, 0, 4, 0x3f, 0xff, 0xff, 0xff]
        )
        append(Frame.windowUpdate, 0, 0, [0x3f, 0xff, 0, 0])
    }

    deinit { close(descriptor) }

    /// The size of the largest message that flow control allows now.
    var sendableBytes: Int { min(window, streamWindow) - MessageBuffer.prefixBytes }

    /// Queues a message, and returns its stream.
    @discardableResult
    func send(_ message: [UInt8]) -> UInt32 {
        let stream = isStreaming ? 1 : nextStream
        if stream == nextStream {
            appendHeaders(stream)
            nextStream += 2
        }
        framed.removeAll(keepingCapacity: true)
        for shift in stride(from: 32, through: 0, by: -8) {
            framed.append(UInt8(truncatingIfNeeded: message.count >> shift))
        }
        framed += message
        window -= framed.count
        if isStreaming { streamWindow -= framed.count }
        for start in stride(from: 0, to: framed.count, by: Self.frameBytesMax) {
            let end = min(framed.count, start + Self.frameBytesMax)
            append(Frame.data, end == framed.count && !isStreaming ? Self.endStream : 0, stream, framed[start..<end])
        }
        return stream
    }

    /// Writes queued bytes, and returns whether the socket took them all.
    func flush() throws -> Bool {
        while output.count > 0 {
            switch output.write(descriptor) {
            case .moved: break
            case .wouldBlock: return false
            case .ended: throw BenchmarkError("\(host) is unreachable or closed the connection")
            }
        }
        return true
    }

    /// Reads the available input.
    /// - Throws: if the connection or its streaming call has ended.
    func receive(_ handle: (_ stream: UInt32, Event) throws -> Void) throws {
        switch input.read(descriptor) {
        case .wouldBlock: return
        case .ended: throw BenchmarkError("\(host) closed the connection")
        case .moved: break
        }
        var taken = 0
        let bytes = input.bytes
        while bytes.count - taken >= 9 {
            let length = Int(bytes[taken]) << 16 | Int(bytes[taken + 1]) << 8 | Int(bytes[taken + 2])
            guard bytes.count - taken >= 9 + length else { break }
            let (frame, flags) = (bytes[taken + 3], bytes[taken + 4])
            let stream = bytes[(taken + 5)..<(taken + 9)].reduce(UInt32(0)) { $0 << 8 | UInt32($1) } & 0x7fff_ffff
            let payload = UnsafeRawBufferPointer(rebasing: bytes[(taken + 9)..<(taken + 9 + length)])
            try take(frame, flags, stream, payload, handle)
            taken += 9 + length
        }
        input.consume(taken)
        if received >= Self.roomEvery {
            let count = UInt32(received)
            append(Frame.windowUpdate, 0, 0, Self.bytes(count))
            if isStreaming { append(Frame.windowUpdate, 0, 1, Self.bytes(count)) }
            received = 0
        }
    }

    private func take(
        _ frame: UInt8,
        _ flags: UInt8,
        _ stream: UInt32,
        _ payload: UnsafeRawBufferPointer,
        _ handle: (UInt32, Event) throws -> Void
    ) throws {
        switch frame {
        case Frame.data:
            received += payload.count
            try handle(stream, .data(payload))
            if flags & Self.endStream != 0 { try handle(stream, .ended) }
        case Frame.headers where flags & Self.endStream != 0, Frame.reset:
            if isStreaming { throw BenchmarkError("\(host) ended the call of \(path)") }
            try handle(stream, frame == Frame.reset ? .reset : .ended)
        case Frame.settings:
            guard flags & Self.acknowledged == 0 else { return }
            var rest = payload[...]
            while rest.count >= 6 {
                let setting = rest.prefix(6)
                let value = setting.dropFirst(2).reduce(0) { $0 << 8 | Int($1) }
                if setting[setting.startIndex + 1] == 4 {
                    streamWindow += value - initialWindow
                    initialWindow = value
                }
                rest = rest.dropFirst(6)
            }
            append(Frame.settings, Self.acknowledged, 0, [])
        case Frame.ping:
            if flags & Self.acknowledged == 0 { append(Frame.ping, Self.acknowledged, 0, ArraySlice(payload)) }
        case Frame.windowUpdate:
            let count = payload.reduce(0) { $0 << 8 | Int($1) }
            if stream == 0 { window += count } else if isStreaming { streamWindow += count }
        case Frame.goAway: throw BenchmarkError("\(host) is closing the connection")
        default: return
        }
    }

    // MARK: Frames

    private func appendHeaders(_ stream: UInt32) {
        // :method POST and :scheme http, then four headers that the first call adds to the HPACK table.
        var block: [UInt8] = [0x83, 0x86]
        if stream > 1 {
            block += [0x80 | 65, 0x80 | 64, 0x80 | 63, 0x80 | 62]
        } else {
            Self.append(name: [0x40 | 4], path, to: &block)
            Self.append(name: [0x40 | 1], host, to: &block)
            Self.append(name: [0x40, 2] + Array("te".utf8), "trailers", to: &block)
            Self.append(name: [0x40 | 31], "application/grpc", to: &block)
        }
        append(Frame.headers, Self.endHeaders, stream, block[...])
    }

    private static func append(name: [UInt8], _ value: String, to block: inout [UInt8]) {
        block += name
        block.append(UInt8(value.utf8.count))
        block += Array(value.utf8)
    }

    private static func bytes(_ number: UInt32) -> ArraySlice<UInt8> {
        (0..<4).map { UInt8(truncatingIfNeeded: number >> (24 - 8 * $0)) }[...]
    }

    private func append(_ frame: UInt8, _ flags: UInt8, _ stream: UInt32, _ payload: ArraySlice<UInt8>) {
        let length = Self.bytes(UInt32(payload.count))
        let head = (
            length[1], length[2], length[3], frame, flags, UInt8(truncatingIfNeeded: stream >> 24),
            UInt8(truncatingIfNeeded: stream >> 16), UInt8(truncatingIfNeeded: stream >> 8),
            UInt8(truncatingIfNeeded: stream)
        )
        withUnsafeBytes(of: head) { output.append($0) }
        payload.withUnsafeBytes { output.append($0) }
    }
}
