import FoundationEssentials
import KVAccess
import KVBase
import KVRequests
import KVService
import NIOCore
import NIOHPACK
import SwiftProtobuf
import Synchronization

/// Serves a unary call that is one request to the store, on the connection's event loop.
///
/// SENDABLE: only that event loop uses the state, except for `plan`, which is constant while a reply is pending.
final class RequestCall: CallHandler, ReplySink, Requester, @unchecked Sendable {
    private let call: OneCall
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
    /// The uploaded value, which must live until the request is answered.
    private var upload: ValueUpload?

    init(_ call: OneCall, _ stream: CallStream, _ opener: CallOpener) {
        (self.call, self.stream, self.opener) = (call, stream, opener)
        (eventLoop, client) = (stream.connection.eventLoop, ObjectIdentifier(stream.connection))
    }

    private var server: GRPCServerContext { opener.server }

    // MARK: The stream's events

    func inputArrived() {
        do {
            if let message = try stream.onlyInput() { try serve(message) }
        } catch let failure as GRPCFailure {
            finish(.failure(failure))
        } catch {
            stream.finish(HPACKHeaders(error as? GRPCStatus ?? GRPCStatus(code: .internalError, message: "\(error)")))
        }
    }

    func outputDrained() {}

    // A submitted request still runs, and finishes in bounded time.
    func serverIsStopping() {}

    func callWasCut() { isAbandoned.store(true, ordering: .relaxed) }

    // MARK: Serving

    private func serve(_ bytes: ByteBuffer) throws {
        let reader = server.reader
        var batch = server.makeBatch()
        batch.redirects = try call.headers.redirects
        let safety = try call.headers.safety
        switch call.method {
        case .get: plan = try reader.add(Kv_V1_GetRequest(input: bytes), to: &batch, tag: 0)
        case .put:
            let message = try Kv_V1_PutRequest(input: bytes)
            if batch.strings?.prefersUpload(ofLength: message.value.count) == true {
                return try upload(message, safety)
            }
            plan = try reader.add(message, to: &batch, tag: 0)
        case .delete: plan = try reader.add(Kv_V1_DeleteRequest(input: bytes), to: &batch, tag: 0)
        case .increment: plan = try reader.add(Kv_V1_IncrementRequest(input: bytes), to: &batch, tag: 0)
        case .batch: plan = try reader.add(Kv_V1_BatchRequest(input: bytes), to: &batch, tag: 0)
        case .readElements: plan = try reader.add(Kv_V1_ReadElementsRequest(input: bytes), to: &batch, tag: 0)
        case .replaceElements: plan = try reader.add(Kv_V1_ReplaceElementsRequest(input: bytes), to: &batch, tag: 0)
        case .addElements: plan = try reader.add(Kv_V1_AddElementsRequest(input: bytes), to: &batch, tag: 0)
        case .removeElements: plan = try reader.add(Kv_V1_RemoveElementsRequest(input: bytes), to: &batch, tag: 0)
        case .popElements: plan = try reader.add(Kv_V1_PopElementsRequest(input: bytes), to: &batch, tag: 0)
        case .incrementElement: plan = try reader.add(Kv_V1_IncrementElementRequest(input: bytes), to: &batch, tag: 0)
        default: preconditionFailure("\(call.method) is not one request")
        }
        try submit(&batch, safety)
    }

    private func submit(_ batch: inout RequestBatch, _ safety: RetrySafety) throws(GRPCFailure) {
        if safety != .none {
            guard plan.isWrite else { throw .badRequest("sessions and idempotency-key are only allowed for writes") }
            safety.apply(to: &batch, of: call.session.name)
        }
        if let end = call.deadline {
            deadline = eventLoop.assumeIsolated().scheduleTask(deadline: end) { [self] in
                isAbandoned.store(true, ordering: .relaxed)
                finish(.failure(.deadline(isWrite: call.method.isWrite)))
            }
        }
        call.session.submit(batch, to: self)
    }

    /// Stores a long value in parts, so that no large log entry holds up its group.
    private func upload(_ message: Kv_V1_PutRequest, _ safety: RetrySafety) throws(GRPCFailure) {
        try server.reader.check(key: message.key)
        try server.reader.check(value: message.value)
        opener.connections.run { [self] in
            do {
                let owner = UInt64.random(in: 1 ... .max)
                let upload = try message.key.withUnsafeBytes {
                    try ValueUpload(for: $0, in: call.session, owner: owner)
                }
                try await upload.write(message.value)
                try await upload.finish()
                eventLoop.execute { [self] in submit(message, referringTo: upload, of: owner, safety) }
            } catch {
                fail(GRPCFailure(error as? ServiceError ?? ServiceError(.internalError, "\(error)")))
            }
        }
    }

    private func submit(
        _ message: Kv_V1_PutRequest,
        referringTo upload: ValueUpload,
        of owner: UInt64,
        _ safety: RetrySafety
    ) {
        // This batch never redirects. The leader has the value already, and the client would only send it again.
        var (message, batch) = (message, server.makeBatch())
        (self.upload, message.value) = (upload, Data(upload.reference))
        batch.strings?.uploadOwner = owner
        do throws(GRPCFailure) {
            plan = try server.reader.add(message, to: &batch, tag: 0)
            try submit(&batch, safety)
        } catch {
            finish(.failure(error))
        }
    }

    func hasAbandoned(_ tag: UInt64) -> Bool { isAbandoned.load(ordering: .relaxed) }

    func keep(_ charge: ReplyCharge, for tag: UInt64) { self.charge.withLock { $0 = charge } }

    func complete(_ tag: UInt64, _ reply: borrowing Reply) {
        guard reply.outcome != .opened else {
            return server.wholeValues.fetch(reply, plan, from: call.session, to: self, tag: tag)
        }
        let result: Result<[UInt8], GRPCFailure>
        do throws(GRPCFailure) {
            result = .success(try plan.message(reply))
        } catch {
            guard error.leader == nil else { return fail(error) }
            result = .failure(error)
        }
        if eventLoop.inEventLoop { finish(result) } else { eventLoop.execute { [self] in finish(result) } }
    }

    /// Ends the call from any thread, and adds the leader's address if the failure names a leader.
    ///
    /// This is rare, so the cost of a task is acceptable.
    private func fail(_ failure: GRPCFailure) {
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
        server.slowCalls(of: call.session).note(call.method.rawValue, since: stream.startedAt)
        deadline.take()?.cancel()
        switch result {
        case .success(let message):
            if call.headers.requestID != nil { stream.send(headers: call.responseHeaders) }
            stream.send(message: message)
            server.end(call, on: stream, nil)
        case .failure(let failure): server.end(call, on: stream, failure)
        }
    }
}
