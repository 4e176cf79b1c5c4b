import KVRequests
import NIOCore
import NIOEmbedded
import NIOHPACK
import NIOHTTP2

@testable import KVGRPC

extension CallLimits {
    static func small(unread: Int = 100, unfinished: Int = 10_000, window: Int = 1_000) -> CallLimits {
        var settings = GRPCSettings()
        settings.windowBytes = window
        return CallLimits(
            settings,
            unread: ByteBudget(bytesMax: unread),
            unfinished: ByteBudget(bytesMax: unfinished),
            messageBytesMax: 5_000
        )
    }
}

/// A connection's `CallTable` without the HTTP/2 library: a test writes the client's frames, and plays the handlers.
final class CallBench {
    final class Handler: CallHandler {
        let stream: CallStream
        private(set) var events: [String] = []

        init(_ stream: CallStream) { self.stream = stream }

        func inputArrived() { events.append("input") }
        func outputDrained() { events.append("drained") }
        func serverIsStopping() { events.append("stopping") }
        func callWasCut() { events.append("cut") }
    }

    let channel = EmbeddedChannel()
    private(set) var table: CallTable?
    private var handlers: [Handler] = []

    init(_ limits: CallLimits = .small()) throws {
        let table = CallTable(channel, limits) { [unowned self] stream, _ in
            handlers.append(Handler(stream))
            stream.handler = handlers.last
        }
        self.table = table
        try channel.pipeline.syncOperations.addHandler(table)
        try channel.connect(to: SocketAddress(ipAddress: "127.0.0.1", port: 1)).wait()
    }

    deinit { _ = try? channel.finish() }

    static func message(_ count: Int) -> [UInt8] {
        [0, 0, 0, UInt8(count >> 8), UInt8(count & 255)] + [UInt8](repeating: 1, count: count)
    }

    func open() throws -> Handler {
        let id = HTTP2StreamID(2 * handlers.count + 1)
        try channel.writeInbound(HTTP2Frame(streamID: id, payload: .headers(.init(headers: [:]))))
        return handlers[handlers.count - 1]
    }

    func send(_ bytes: some Sequence<UInt8>, to call: Handler, isLast: Bool = false) throws {
        let data = HTTP2Frame.FramePayload.Data(data: .byteBuffer(ByteBuffer(bytes: bytes)), endStream: isLast)
        try channel.writeInbound(HTTP2Frame(streamID: call.stream.id, payload: .data(data)))
    }

    /// Reports that both sides have ended the stream, as the library does.
    func close(_ call: Handler) {
        channel.pipeline.fireUserInboundEventTriggered(StreamClosedEvent(streamID: call.stream.id, reason: nil))
    }

    func look(after time: TimeAmount) { table?.look(.now() + time) }

    /// Lets the client read, and returns each frame as its stream and a description.
    func read() throws -> [String] {
        channel.embeddedEventLoop.run()
        var found: [String] = []
        while let frame = try channel.readOutbound(as: HTTP2Frame.self) {
            let text =
                switch frame.payload {
                case .headers(let part): part.headers.first(name: "grpc-status").map { "status \($0)" } ?? "headers"
                case .data(let part): "data \(part.data.readableBytes)"
                case .windowUpdate(let bytes): "window \(bytes)"
                case .rstStream(let code): "reset \(code.networkCode)"
                case .goAway(let last, _, _): "away \(Int(last))"
                case .ping: "ping"
                default: "\(frame.payload)"
                }
            found.append("\(Int(frame.streamID)) \(text)")
        }
        return found
    }
}
