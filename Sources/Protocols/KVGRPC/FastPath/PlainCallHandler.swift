import GRPCCore
import KVAccess
import KVBase
import KVRequests
import KVTelemetry
import NIOCore
import NIOHPACK
import NIOHTTP2
import SwiftProtobuf
import Synchronization

/// Answers a `PlainCall` on the connection's event loop without a task, and passes other calls to grpc-swift.
///
/// Each call has its own handler, which buffers frames until the message is complete. `StreamWatch` limits the
/// message's size and arrival time.
///
/// SENDABLE: only the channel's event loop uses the state, except for `plan`, which is constant while a reply is
/// pending.
final class PlainCallHandler: ChannelDuplexHandler, ReplySink, @unchecked Sendable {
    typealias InboundIn = HTTP2Frame.FramePayload
    typealias InboundOut = HTTP2Frame.FramePayload
    typealias OutboundIn = HTTP2Frame.FramePayload
    typealias OutboundOut = HTTP2Frame.FramePayload

    private enum State {
        /// No frame has arrived yet.
        case idle
        case gathering(PlainCall, ClientSession)
        case serving(PlainCall, ClientSession)
        case answered
        case piping(PlainPipeline)
        /// The call was passed to grpc-swift.
        case passed
    }

    private let server: GRPCServerContext
    private let eventLoop: any EventLoop
    /// The memory reserved for the pending reply.
    private let charge = Mutex<ReplyCharge?>(nil)
    private var context: ChannelHandlerContext?
    private var state = State.idle
    private var gathered: [HTTP2Frame.FramePayload] = []
    private var startedAt = NIODeadline.now()
    private var deadline: Scheduled<Void>?
    /// Determines how the reply is converted to a message.
    private var plan = Asked.get

    init(_ server: GRPCServerContext, on eventLoop: any EventLoop) {
        self.server = server
        self.eventLoop = eventLoop
    }

    func handlerAdded(context: ChannelHandlerContext) { self.context = context }

    func handlerRemoved(context: ChannelHandlerContext) {
        self.context = nil
        deadline?.cancel()
        if case .piping(let pipeline) = state { pipeline.close() }
    }

    // MARK: Reading

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        switch (state, Self.unwrapInboundIn(data)) {
        case (.idle, .headers(let headers)):
            guard !headers.endStream, let call = PlainCall(headers.headers), let session = session(for: call, context)
            else {
                break
            }
            if call.method == .pipeline {
                state = .piping(PlainPipeline(server, session, context))
                return
            }
            startedAt = .now()
            state = .gathering(call, session)
            return gathered.append(.headers(headers))
        case (.gathering(let call, let session), .data(let part)):
            gathered.append(.data(part))
            if part.endStream { serve(call, session, context) }
            return
        case (.piping(let pipeline), .data(let part)): return pipeline.take(part)
        case (.piping(let pipeline), .headers(let trailers)):
            return trailers.endStream ? pipeline.take(.init(data: .byteBuffer(.init()), endStream: true)) : ()
        case (.piping(let pipeline), .rstStream): return pipeline.close()
        case (.piping, _): return
        // A reset ends the call, but a submitted request still runs.
        case (.serving, _), (.answered, _): return
        default: break
        }
        passGathered(context)
        context.fireChannelRead(data)
    }

    func channelInactive(context: ChannelHandlerContext) {
        // If this handler served the call itself, do not forward the event. grpc-swift never saw the call, and would
        // report an error.
        switch state {
        case .serving, .answered: return
        case .piping(let pipeline): pipeline.close()
        case .idle, .gathering, .passed: context.fireChannelInactive()
        }
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if event is ChannelShouldQuiesceEvent, case .piping(let pipeline) = state { pipeline.stop() }
        context.fireUserInboundEventTriggered(event)
    }

    func read(context: ChannelHandlerContext) {
        if case .piping(let pipeline) = state, !pipeline.mayRead() { return }
        context.read()
    }

    private func passGathered(_ context: ChannelHandlerContext) {
        state = .passed
        for frame in gathered { context.fireChannelRead(Self.wrapInboundOut(frame)) }
        gathered = []
    }

    /// The caller's session; nil if the credentials are missing, wrong or not cached.
    private func session(for call: PlainCall, _ context: ChannelHandlerContext) -> ClientSession? {
        let (control, connection) = (server.authenticator?.control, GRPCConnection.stream(context.channel))
        let session = ClientSession(server.service, control, isForOneRequest: true, connection: connection)
        guard let authenticator = server.authenticator, authenticator.control.isChecking,
            authenticator.examines(call.authorization)
        else { return session }
        guard let principal = call.authorization.flatMap(authenticator.proven) else { return nil }
        session.begin(as: principal)
        return session
    }

    // MARK: Serving

    private func serve(_ call: PlainCall, _ session: ClientSession, _ context: ChannelHandlerContext) {
        var batch = RequestBatch()
        // An invalid message is passed to grpc-swift, which reports the error.
        guard let asked = request(call.method, &batch) else { return passGathered(context) }
        gathered = []
        state = .serving(call, session)
        plan = asked
        if let timeout = call.timeout {
            deadline = eventLoop.assumeIsolated().scheduleTask(deadline: timeout.end(from: startedAt)) { [self] in
                finish(.failure(.deadline(isWrite: call.method.isWrite)))
            }
        }
        session.submit(batch, to: self)
    }

    /// Adds the buffered message's request to `batch`; returns nil if the message is invalid.
    private func request(_ method: GRPCMethod, _ batch: inout RequestBatch) -> Asked? {
        var message = ByteBuffer()
        for case .data(let part) in gathered {
            guard case .byteBuffer(var bytes) = part.data else { return nil }
            if message.readableBytes == 0 { message = bytes } else { message.writeBuffer(&bytes) }
        }
        guard message.readInteger(as: UInt8.self) == 0, let length = message.readInteger(as: UInt32.self),
            Int(length) == message.readableBytes
        else { return nil }
        let (bytes, reader) = ([UInt8](message.readableBytesView), server.reader)
        switch method {
        case .get: return try? reader.add(Kv_V1_GetRequest(serializedBytes: bytes), to: &batch, tag: 0)
        case .put: return try? reader.add(Kv_V1_PutRequest(serializedBytes: bytes), to: &batch, tag: 0)
        case .delete: return try? reader.add(Kv_V1_DeleteRequest(serializedBytes: bytes), to: &batch, tag: 0)
        case .increment: return try? reader.add(Kv_V1_IncrementRequest(serializedBytes: bytes), to: &batch, tag: 0)
        case .readElements:
            return try? reader.add(Kv_V1_ReadElementsRequest(serializedBytes: bytes), to: &batch, tag: 0)
        case .replaceElements:
            return try? reader.add(Kv_V1_ReplaceElementsRequest(serializedBytes: bytes), to: &batch, tag: 0)
        case .addElements:
            return try? reader.add(Kv_V1_AddElementsRequest(serializedBytes: bytes), to: &batch, tag: 0)
        case .removeElements:
            return try? reader.add(Kv_V1_RemoveElementsRequest(serializedBytes: bytes), to: &batch, tag: 0)
        case .popElements:
            return try? reader.add(Kv_V1_PopElementsRequest(serializedBytes: bytes), to: &batch, tag: 0)
        case .incrementElement:
            return try? reader.add(Kv_V1_IncrementElementRequest(serializedBytes: bytes), to: &batch, tag: 0)
        default: return nil
        }
    }

    func keep(_ charge: ReplyCharge, for tag: UInt64) { self.charge.withLock { $0 = charge } }

    func complete(_ tag: UInt64, _ reply: borrowing Reply) {
        let result: Result<[UInt8], GRPCFailure>
        do throws(GRPCFailure) {
            result = .success(try plan.message(reply))
        } catch {
            guard error.leader == nil else { return addLeader(to: error) }
            result = .failure(error)
        }
        if eventLoop.inEventLoop { finish(result) } else { eventLoop.execute { [self] in finish(result) } }
    }

    /// Adds the leader's address to the failure.
    ///
    /// This is rare, so the cost of a task is acceptable.
    private func addLeader(to failure: GRPCFailure) {
        Task { [self] in
            let addressed = await server.addressed(failure)
            eventLoop.execute { [self] in finish(.failure(addressed)) }
        }
    }

    // MARK: Answering

    private func finish(_ result: Result<[UInt8], GRPCFailure>) {
        charge.withLock { $0 = nil }
        // Both the deadline and the reply can get here. Only the first one answers.
        guard case .serving(let call, let session) = state else { return }
        server.slowCalls(of: session).note(call.method.rawValue, since: startedAt)
        state = .answered
        deadline?.cancel()
        switch result {
        case .success(let message):
            server.finish(call.method, RequestID.make(), nil, since: startedAt)
            guard let context else { return }
            context.write(Self.wrapOutboundOut(.headers(.init(headers: .answered))), promise: nil)
            context.write(Self.wrapOutboundOut(.init(message: message, context.channel.allocator)), promise: nil)
            end(.good, context)
        case .failure(let failure):
            let requestID = RequestID.make()
            server.finish(call.method, requestID, failure, since: startedAt)
            guard let context else { return }
            var headers = HPACKHeaders.answered
            failure.rpcError(requestID: requestID).write(to: &headers)
            end(headers, context)
        }
    }

    private func end(_ headers: HPACKHeaders, _ context: ChannelHandlerContext) {
        let last = HTTP2Frame.FramePayload.headers(.init(headers: headers, endStream: true))
        context.writeAndFlush(Self.wrapOutboundOut(last), promise: nil)
    }
}
