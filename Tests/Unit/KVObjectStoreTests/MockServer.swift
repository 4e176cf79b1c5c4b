import KVObjectStore
import NIOCore
import NIOHTTP1
import NIOPosix
import NIOSSL
import Synchronization

/// An HTTP server on loopback that gives prepared answers in order, and repeats the last one.
final class MockServer: Sendable {
    struct Request: Sendable {
        var head: HTTPRequestHead
        var body: [UInt8] = []

        var line: String { "\(head.method) \(head.uri)" }
        subscript(header: String) -> String? { head.headers.first(name: header) }
    }

    enum Reply: Sendable {
        /// With `cutAfter`, the connection closes after that many bytes of the body.
        case answer(Int, [UInt8] = [], headers: [String: String] = [:], cutAfter: Int? = nil)
        /// Sends one byte of an endless body every few milliseconds.
        case trickle
        case silence
        case close
        case computed(@Sendable ([Request]) -> Reply)

        static let stored = answer(200, headers: ["etag": "\"1\""])
        static let absent = error(404, "NoSuchKey")

        static func xml(_ text: String) -> Self { answer(200, bytes("<?xml version=\"1.0\"?>\n" + text)) }

        static func error(_ status: Int, _ code: String, _ more: String = "", headers: [String: String] = [:]) -> Self {
            answer(status, bytes("<Error><Code>\(code)</Code>\(more)</Error>"), headers: headers)
        }
    }

    static let environment = ["AWS_ACCESS_KEY_ID": "THEKEYID", "AWS_SECRET_ACCESS_KEY": "thesecret"]

    private let replies: [Reply]
    private let received = Mutex<[Request]>([])
    private let port = Mutex(0)
    /// The connections that `cutAfter` will close; nil if it closes them immediately.
    private let heldCuts = Mutex<[any Channel]?>(nil)

    private init(_ replies: [Reply]) { self.replies = replies }

    var requests: [Request] { received.withLock { $0 } }
    var lines: [String] { requests.map(\.line) }
    var authority: String { "127.0.0.1:\(port.withLock { $0 })" }

    /// Delays the effect of `cutAfter` until `releaseCuts`, because a client may discard a body that it has not read yet.
    func holdCuts() { heldCuts.withLock { $0 = [] } }

    func releaseCuts() { for channel in heldCuts.withLock({ $0.take() }) ?? [] { channel.close(promise: nil) } }

    private func cut(_ channel: any Channel) {
        if heldCuts.withLock({ $0?.append(channel) }) == nil { channel.close(promise: nil) }
    }

    static var limits: S3Limits {
        var limits = S3Limits()
        (limits.backOffMin, limits.attemptsMax, limits.partSize) = (.milliseconds(1), 3, 4)
        // Other tests may keep all threads busy for minutes.
        (limits.idleTimeout, limits.retryWindow) = (.seconds(3600), .seconds(3600))
        return limits
    }

    func store(limits: S3Limits = limits) async throws -> any ObjectStore {
        try await Destination("s3://bucket/p", endpoint: "http://\(authority)")
            .open(environment: Self.environment, limits: limits)
    }

    static func run(
        _ replies: Reply...,
        tls: NIOSSLContext? = nil,
        body: (MockServer) async throws -> Void
    ) async throws {
        let server = MockServer(replies)
        let channel = try await ServerBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            .childChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    let pipeline = channel.pipeline.syncOperations
                    if let tls { try pipeline.addHandler(NIOSSLServerHandler(context: tls)) }
                    try pipeline.configureHTTPServerPipeline(withPipeliningAssistance: false)
                    try pipeline.addHandler(Handler(server))
                }
            }
            .bind(host: "127.0.0.1", port: 0).get()
        defer { channel.close(promise: nil) }
        server.port.withLock { $0 = channel.localAddress?.port ?? 0 }
        try await body(server)
    }

    private func answer(_ request: Request, on channel: any Channel) {
        let all = received.withLock { requests in
            requests.append(request)
            return requests
        }
        func send(_ part: HTTPServerResponsePart) { channel.writeAndFlush(part, promise: nil) }
        var reply = replies[min(all.count, replies.count) - 1]
        if case .computed(let compute) = reply { reply = compute(all) }
        switch reply {
        case .answer(let status, let body, let headers, let cutAfter):
            let fields = HTTPHeaders(headers.map { ($0, $1) } + [("content-length", "\(body.count)")])
            send(.head(.init(version: .http1_1, status: .init(statusCode: status), headers: fields)))
            let part = HTTPServerResponsePart.body(.byteBuffer(ByteBuffer(bytes: body.prefix(cutAfter ?? .max))))
            channel.writeAndFlush(part).whenComplete { [self] _ in if cutAfter != nil { cut(channel) } }
            if cutAfter == nil { send(.end(nil)) }
        case .trickle:
            send(.head(.init(version: .http1_1, status: .ok)))
            channel.eventLoop.scheduleRepeatedAsyncTask(initialDelay: .zero, delay: .milliseconds(10)) { task in
                if !channel.isActive { task.cancel() }
                return channel.writeAndFlush(HTTPServerResponsePart.body(.byteBuffer(ByteBuffer(string: " "))))
            }
        case .close: channel.close(promise: nil)
        case .silence, .computed: break
        }
    }

    private final class Handler: ChannelInboundHandler {
        typealias InboundIn = HTTPServerRequestPart

        private let server: MockServer
        private var request: Request?

        init(_ server: MockServer) { self.server = server }

        func channelRead(context: ChannelHandlerContext, data: NIOAny) {
            switch Self.unwrapInboundIn(data) {
            case .head(let head): request = Request(head: head)
            case .body(let buffer): request?.body += Array(buffer: buffer)
            case .end: if let request { server.answer(request, on: context.channel) }
            }
        }

        func errorCaught(context: ChannelHandlerContext, error: any Error) { context.close(promise: nil) }
    }
}
