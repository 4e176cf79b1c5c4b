import KVAccess
import KVBase
import KVRequests
import KVService
import KVTelemetry
import NIOCore
import NIOHTTP1
import Synchronization

/// Answers a `PlainRequest` on the connection's event loop without a task, and passes other requests to Hummingbird.
///
/// This handler directly follows the decoder. It writes each response in one piece, bypassing the encoder and the other
/// handlers, so it must notify `IdleConnection` and `StalledReader` itself.
///
/// A request is handled here only if it arrived in one read and no other request is in flight. The handler thus never
/// has to wait for a slow body or to put responses in order. Further input is held until the response is written. A GET
/// that finds a long string is passed on too, together with its reply.
///
/// SENDABLE: only the channel's event loop uses the state, except for `request`, which is constant while a reply is
/// pending.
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

    /// Reading pauses when this many request parts are buffered.
    ///
    /// Together they take at most 1 MiB.
    private static let heldMax = 16
    /// How much memory a connection keeps for its next request, in bytes.
    private static let keptBytesMax = 4_096

    private let server: HTTPServerContext
    private let session: ClientSession
    private let limits: RequestLimits
    private let eventLoop: any EventLoop
    private let decoder: RequestDecoder
    private let stalledReader: StalledReader
    private let idleConnection: IdleConnection
    private var context: ChannelHandlerContext?
    /// The encoder's own context in the channel pipeline.
    ///
    /// Bytes written to this context bypass the encoder.
    private var encoder: ChannelHandlerContext?

    /// The parts of an incomplete request, or the head of a GET that is being served.
    private var gathered: [HTTPServerRequestPart] = []
    /// The request that is being received or served.
    private var request: PlainRequest?
    private var startedAt = NIODeadline.now()
    private var batch = RequestBatch()
    /// The memory reserved for the pending reply.
    private let charge = Mutex<ReplyCharge?>(nil)
    private var isServing = false
    private var held: CircularBuffer<Held> = []
    private var isReleasing = false
    private var isReadHeld = false

    /// The number of requests that were passed to Hummingbird and have not been answered yet.
    private var passed = 0
    /// Whether a request that went to Hummingbird will close the connection.
    private var isLast = false
    /// The last verified `Authorization` field, and the generation of the user table for which it is valid.
    private var proven: (field: [UInt8], generation: UInt64)?

    init(
        _ server: HTTPServerContext,
        on channel: any Channel,
        _ decoder: RequestDecoder,
        _ stalledReader: StalledReader,
        _ idleConnection: IdleConnection
    ) {
        self.server = server
        self.decoder = decoder
        self.stalledReader = stalledReader
        self.idleConnection = idleConnection
        eventLoop = channel.eventLoop
        limits = server.service.requestLimits
        session = ClientSession(
            server.service,
            server.authenticator?.control,
            connection: HTTPConnection(channel: channel)
        )
    }

    func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        // Every HTTP pipeline has an encoder.
        encoder = try? context.pipeline.syncOperations.context(handlerType: Encoder.self)
    }

    func handlerRemoved(context: ChannelHandlerContext) {
        _ = server.openedStrings.take(for: context.channel)
        self.context = nil
        encoder = nil
    }

    // MARK: Reading

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let part = Self.unwrapInboundIn(data)
        decoder.decoded(part)
        if isServing || !held.isEmpty { held.append(.part(part)) } else { take(part, context) }
    }

    func channelReadComplete(context: ChannelHandlerContext) {
        // An incomplete request takes the normal path, which enforces the timeouts.
        if !isServing, request != nil { passGathered(context) }
        context.fireChannelReadComplete()
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        // Defers a half-close or a shutdown until the pending responses are written.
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
                let found = PlainRequest(head, limits), isProven(found)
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
            // `ConnectionPersistence` adds `Connection: close` to the response.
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

    /// Whether the request needs no login, or the request's credentials can be verified from memory.
    private func isProven(_ request: PlainRequest) -> Bool {
        guard let authenticator = server.authenticator, authenticator.control.isChecking else { return true }
        guard authenticator.examines(request.authorization) else {
            // An earlier request on this connection may have had credentials.
            if proven.take() != nil { session.begin(as: nil) }
            return true
        }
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
        if batch.strings == nil { batch.strings = StringPolicy(limits.strings) }
        request.key.withUnsafeBytes { key in
            switch request.operation {
            case .get: batch.get(key, tag: 0, inParts: true)
            case .put: withBody { batch.put(key, $0, tag: 0) }
            case .delete: batch.delete(key, tag: 0)
            }
        }
        if request.operation != .get { gathered.removeAll(keepingCapacity: true) }
        session.submit(batch, to: self)
        batch.removeAll(keepingAtMost: Self.keptBytesMax)
    }

    /// Calls the closure with the request body in one contiguous buffer.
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
        guard reply.outcome != .opened else {
            let opened = OwnedReply(copying: reply)
            return eventLoop.execute { [self] in passOn(opened) }
        }
        let requestID = request.requestID ?? RequestID.make()
        let answer = PlainAnswer(reply, to: request, server, requestID: requestID)
        if eventLoop.inEventLoop {
            send(answer, request, requestID)
        } else {
            eventLoop.execute { [self] in send(answer, request, requestID) }
        }
    }

    /// Lets Hummingbird answer the current GET, because only it can send a response in parts.
    private func passOn(_ opened: OwnedReply) {
        charge.withLock { $0 = nil }
        isServing = false
        guard let context else { return }
        server.openedStrings.keep(opened, for: context.channel)
        idleConnection.requestWasPassedOn()
        gathered.append(.end(nil))
        passGathered(context)
        context.fireChannelReadComplete()
        release(context)
    }

    private func send(_ answer: PlainAnswer, _ request: PlainRequest, _ requestID: String) {
        let elapsed = UInt64(max(0, (NIODeadline.now() - startedAt).nanoseconds))
        server.metrics.record(.key, request.operation.method, answer.status, nanoseconds: elapsed)
        server.noteIfSlow(request.operation.method, .key, session, elapsed, key: KeyStart(request.key))
        server.logIfNotable(request.operation.method, .key, answer.status, requestID, elapsed)
        self.request = nil
        if request.operation == .get { gathered.removeAll(keepingCapacity: true) }
        charge.withLock { $0 = nil }
        isServing = false
        guard let context, let encoder else { return }
        stalledReader.noteWritten(answer.bytes.readableBytes)
        let hasLeft = context.eventLoop.makePromise(of: Void.self)
        idleConnection.answerLeaves(hasLeft)
        encoder.writeAndFlush(NIOAny(IOData.byteBuffer(answer.bytes)), promise: hasLeft)
        release(context)
    }

    /// Processes held input until the next fast-path request, and resumes reading.
    private func release(_ context: ChannelHandlerContext) {
        // Prevent recursion: if a held request is answered immediately, `takeHeld` re-enters this method.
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
