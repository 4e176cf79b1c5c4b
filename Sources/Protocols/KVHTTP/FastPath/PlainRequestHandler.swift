import KVAccess
import KVBase
import KVRequests
import KVTelemetry
import NIOCore
import NIOHTTP1
import Synchronization

/// Answers requests for one key on the connection's event loop, without a task; passes all others on to the server behind it.
///
/// It stands right behind the decoder, and its answers go past the encoder: written in one piece, they cost none of the other handlers' time. Two of
/// them have to know of requests and answers all the same, and are told.
///
/// A request is taken where all of it came with one read of the socket and no other is under way, so that slow bodies and the order of
/// answers stay the business of the server. While one is served, what else comes is held back.
///
/// SENDABLE: all state is touched on the channel's event loop only, but for `request`, which stands still while a reply may come.
final class PlainRequestHandler: ChannelDuplexHandler, ReplySink, @unchecked Sendable {
    typealias InboundIn = HTTPServerRequestPart
    typealias InboundOut = HTTPServerRequestPart
    typealias OutboundIn = HTTPServerResponsePart
    typealias OutboundOut = HTTPServerResponsePart
    private typealias Encoder = HTTPResponseEncoder

    private enum Held {
        case part(HTTPServerRequestPart)
        case event(Any)
        case error(any Error)
    }

    /// How many parts may wait behind a request before no more is read: a mebibyte, where each is as long as can be.
    private static let heldMax = 16
    /// How much memory a connection keeps for its next request, in bytes.
    private static let keptBytesMax = 4_096

    private let server: HTTPServerContext
    /// The service as this client may use it.
    private let session: ClientSession
    private let eventLoop: any EventLoop
    private let decoder: RequestDecoder
    private let stalledReader: StalledReader
    private let idleConnection: IdleConnection
    private var context: ChannelHandlerContext?
    /// Where bytes go out past the encoder.
    private var encoder: ChannelHandlerContext?

    /// The parts of a request whose end is not there yet.
    private var gathered: [HTTPServerRequestPart] = []
    /// What is gathered or served.
    private var request: PlainRequest?
    private var startedAt = NIODeadline.now()
    private var batch = RequestBatch()
    /// The memory for the reply that is awaited.
    private let charge = Mutex<ReplyCharge?>(nil)
    private var isServing = false
    private var held: CircularBuffer<Held> = []
    private var isReleasing = false
    private var isReadHeld = false

    /// How many requests the server behind has not answered.
    private var passed = 0
    /// Whether the connection ends with what was passed on last.
    private var isLast = false
    /// The `Authorization` field that was right last, and for which state of the users that holds.
    private var proven: (field: [UInt8], generation: UInt64)?

    /// A handler that tells the others, of the same connection, what they do not see.
    init(
        _ server: HTTPServerContext,
        on eventLoop: any EventLoop,
        _ decoder: RequestDecoder,
        _ stalledReader: StalledReader,
        _ idleConnection: IdleConnection
    ) {
        self.server = server
        self.decoder = decoder
        self.stalledReader = stalledReader
        self.idleConnection = idleConnection
        self.eventLoop = eventLoop
        session = ClientSession(server.service, server.authenticator?.control)
    }

    func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        // Whoever speaks HTTP has one.
        encoder = try? context.pipeline.syncOperations.context(handlerType: Encoder.self)
    }

    func handlerRemoved(context: ChannelHandlerContext) {
        self.context = nil
        encoder = nil
    }

    // MARK: What comes

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let part = Self.unwrapInboundIn(data)
        decoder.decoded(part)
        if isServing || !held.isEmpty { held.append(.part(part)) } else { take(part, context) }
    }

    func channelReadComplete(context: ChannelHandlerContext) {
        // The rest takes its time: that is watched elsewhere.
        if !isServing, request != nil { passGathered(context) }
        context.fireChannelReadComplete()
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        // The end of what the client sends, or of the server, is no reason to leave out an answer.
        if isServing || !held.isEmpty {
            held.append(.event(event))
        } else {
            context.fireUserInboundEventTriggered(event)
        }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        if isServing || !held.isEmpty { held.append(.error(error)) } else { context.fireErrorCaught(error) }
    }

    func channelInactive(context: ChannelHandlerContext) {
        held.removeAll()
        context.fireChannelInactive()
    }

    func read(context: ChannelHandlerContext) {
        if held.count < Self.heldMax { context.read() } else { isReadHeld = true }
    }

    private func take(_ part: HTTPServerRequestPart, _ context: ChannelHandlerContext) {
        switch part {
        case .head(let head):
            if passed == 0, !isLast, !server.settings.servesMetricsOnly, context.channel.isWritable,
                let found = PlainRequest(head, session.requestLimits), isProven(found)
            {
                request = found
                gathered.append(part)
            } else {
                pass(part, context)
            }
        case .body where request != nil: gathered.append(part)
        case .end where request != nil: serve(context)
        case .body, .end: pass(part, context)
        }
    }

    private func pass(_ part: HTTPServerRequestPart, _ context: ChannelHandlerContext) {
        if case .head(let head) = part {
            passed += 1
            // `ConnectionPersistence` says so to the client.
            if !head.isKeepAlive || head.protocolChange == .demanded { isLast = true }
        }
        context.fireChannelRead(Self.wrapInboundOut(part))
    }

    private func passGathered(_ context: ChannelHandlerContext) {
        request = nil
        for part in gathered { pass(part, context) }
        gathered.removeAll(keepingCapacity: true)
    }

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        switch Self.unwrapOutboundIn(data) {
        case .head(let head) where head.headers["connection"].contains("close"): isLast = true
        case .end: passed = max(0, passed - 1)
        case .head, .body: break
        }
        context.write(data, promise: promise)
    }

    /// Whether the client need not say who it is, or said so rightly with this request, as a look into memory shows.
    private func isProven(_ request: PlainRequest) -> Bool {
        guard let authenticator = server.authenticator, authenticator.control.isRequired else { return true }
        guard let field = request.authorization.map({ [UInt8]($0.utf8) }) else { return false }
        let generation = authenticator.control.generation
        if let proven, proven.generation == generation, isEqualInConstantTime(proven.field, field) { return true }
        guard let principal = authenticator.proven(String(decoding: field, as: UTF8.self)) else { return false }
        session.begin(as: principal)
        proven = (field, generation)
        return true
    }

    // MARK: Serving

    private func serve(_ context: ChannelHandlerContext) {
        guard let request else { return }
        isServing = true
        startedAt = .now()
        idleConnection.requestCame()
        request.key.withUnsafeBytes { key in
            switch request.operation {
            case .get: batch.get(key, tag: 0)
            case .put: withBody { batch.put(key, $0, tag: 0) }
            case .delete: batch.delete(key, tag: 0)
            }
        }
        gathered.removeAll(keepingCapacity: true)
        session.submit(batch, to: self)
        batch.removeAll(keepingAtMost: Self.keptBytesMax)
    }

    /// The gathered body as one.
    private func withBody(_ use: (UnsafeRawBufferPointer) -> Void) {
        var whole = ByteBuffer()
        for case .body(var part) in gathered {
            if whole.readableBytes == 0 { whole = part } else { whole.writeBuffer(&part) }
        }
        whole.withUnsafeReadableBytes(use)
    }

    func keep(_ charge: ReplyCharge, for tag: UInt64) { self.charge.withLock { $0 = charge } }

    func complete(_ tag: UInt64, _ reply: borrowing Reply) {
        guard let request else { preconditionFailure("received a reply without a matching request") }
        let requestID = request.requestID ?? RequestID.make()
        let answer = PlainAnswer(reply, to: request, server, requestID: requestID)
        if eventLoop.inEventLoop {
            send(answer, request, requestID)
        } else {
            eventLoop.execute { [self] in send(answer, request, requestID) }
        }
    }

    private func send(_ answer: PlainAnswer, _ request: PlainRequest, _ requestID: String) {
        let elapsed = UInt64(max(0, (NIODeadline.now() - startedAt).nanoseconds))
        server.metrics.record(.key, request.operation.method, answer.status, nanoseconds: elapsed)
        server.noteIfSlow(request.operation.method, .key, session, elapsed, key: KeyStart(request.key))
        server.logIfNotable(request.operation.method, .key, answer.status, requestID, elapsed)
        self.request = nil
        charge.withLock { $0 = nil }
        isServing = false
        guard let context, let encoder else { return }
        stalledReader.noteWritten(answer.bytes.readableBytes)
        let hasLeft = context.eventLoop.makePromise(of: Void.self)
        idleConnection.answerLeaves(hasLeft)
        encoder.writeAndFlush(NIOAny(IOData.byteBuffer(answer.bytes)), promise: hasLeft)
        release(context)
    }

    /// Goes on with what was held, up to the next request that is served, and with reading.
    private func release(_ context: ChannelHandlerContext) {
        // A reply that comes at once ends up here within the loop below.
        guard !isReleasing else { return }
        if !held.isEmpty { takeHeld(context) }
        if isReadHeld, held.count < Self.heldMax {
            isReadHeld = false
            context.read()
        }
    }

    private func takeHeld(_ context: ChannelHandlerContext) {
        isReleasing = true
        while !isServing, let next = held.popFirst() {
            switch next {
            case .part(let part): take(part, context)
            case .event(let event): context.fireUserInboundEventTriggered(event)
            case .error(let error): context.fireErrorCaught(error)
            }
        }
        isReleasing = false
        guard !isServing else { return }
        if request != nil { passGathered(context) }
        context.fireChannelReadComplete()
    }
}
