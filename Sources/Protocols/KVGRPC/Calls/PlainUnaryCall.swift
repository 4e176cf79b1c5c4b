import GRPCCore
import KVAccess
import KVBase
import KVRequests
import KVTelemetry
import NIOCore
import NIOHPACK
import SwiftProtobuf
import Synchronization

/// Answers a unary `PlainCall` on the connection's event loop, without a task.
///
/// SENDABLE: only that event loop uses the state, except for `plan`, which is constant while a reply is pending.
final class PlainUnaryCall: CallHandler, ReplySink, Requester, @unchecked Sendable {
    private let call: PlainCall
    private let headers: HPACKHeaders
    private let session: ClientSession
    private let stream: CallStream
    private let opener: CallOpener
    private let eventLoop: any EventLoop
    /// The call's connection.
    let client: ObjectIdentifier
    /// Whether the call was cancelled or has passed its deadline.
    private let isAbandoned = Atomic(false)
    /// The memory reserved for the pending reply.
    private let charge = Mutex<ReplyCharge?>(nil)
    private var deadline: Scheduled<Void>?
    private var isAnswered = false
    /// Determines how the reply is converted to a message.
    private var plan = Asked.get(.linearizable)

    init(
        _ call: PlainCall,
        _ headers: HPACKHeaders,
        _ session: ClientSession,
        _ stream: CallStream,
        _ opener: CallOpener
    ) {
        (self.call, self.headers, self.session, self.stream, self.opener) = (call, headers, session, stream, opener)
        (eventLoop, client) = (stream.connection.eventLoop, ObjectIdentifier(stream.connection))
    }

    private var server: GRPCServerContext { opener.server }

    // MARK: The stream's events

    func inputArrived() {
        guard stream.isInputOver || stream.hasSecondMessage else { return stream.awaitInput() }
        var batch = server.makeBatch()
        // Invalid input is passed to grpc-swift, which reports the error. An upload needs a task too.
        guard !stream.hasSecondMessage, let message = stream.firstMessage,
            batch.strings?.prefersUpload(ofLength: message.readableBytes) != true,
            let asked = request(Array(buffer: message), &batch)
        else { return opener.openTask(stream, headers) }
        stream.discardInput()
        plan = asked
        if let end = call.timeout?.end(from: stream.startedAt) {
            deadline = eventLoop.assumeIsolated().scheduleTask(deadline: end) { [self] in
                isAbandoned.store(true, ordering: .relaxed)
                finish(.failure(.deadline(isWrite: call.method.isWrite)))
            }
        }
        session.submit(batch, to: self)
    }

    func outputDrained() {}

    // A submitted request still runs, and finishes in bounded time.
    func serverIsStopping() {}

    func callWasCut() { isAbandoned.store(true, ordering: .relaxed) }

    // MARK: Serving

    /// Adds the message's request to `batch`; returns nil if the message is invalid.
    private func request(_ bytes: [UInt8], _ batch: inout RequestBatch) -> Asked? {
        let reader = server.reader
        switch call.method {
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

    func hasAbandoned(_ tag: UInt64) -> Bool { isAbandoned.load(ordering: .relaxed) }

    func keep(_ charge: ReplyCharge, for tag: UInt64) { self.charge.withLock { $0 = charge } }

    func complete(_ tag: UInt64, _ reply: borrowing Reply) {
        if reply.outcome == .opened { return server.wholeValues.fetch(reply, plan, from: session, to: self, tag: tag) }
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
        guard !exchange(&isAnswered, with: true) else { return }
        server.slowCalls(of: session).note(call.method.rawValue, since: stream.startedAt)
        deadline.take()?.cancel()
        switch result {
        case .success(let message):
            server.finish(call.method, RequestID.make(), nil, since: stream.startedAt)
            stream.send(message: message)
            stream.finish(.good)
        case .failure(let failure):
            let requestID = RequestID.make()
            server.finish(call.method, requestID, failure, since: stream.startedAt)
            stream.finish(HPACKHeaders(failure.rpcError(requestID: requestID)))
        }
    }
}
