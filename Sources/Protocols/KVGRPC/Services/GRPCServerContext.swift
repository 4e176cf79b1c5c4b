import GRPCCore
import KVAccess
import KVBase
import KVListening
import KVRequests
import KVService
import KVTelemetry
import Logging
import NIOCore

/// Runs calls with their client's permissions, and converts failures to gRPC errors.
///
/// Thread-safe. A call stays on its connection's event loop.
final class GRPCServerContext: Sendable {
    let service: any KeyValueService
    /// Nil if this server never requires a login.
    let authenticator: Authenticator?
    let settings: GRPCSettings
    let metrics: GRPCMetrics
    let logger: Logger
    let reader: RequestReader
    /// The memory budget for responses that clients have not read yet, shared by all pipelines.
    let unread: ByteBudget
    /// The budget for partly received messages, shared by all clients.
    let unfinished: ByteBudget
    let wholeValues = WholeValues()

    init(
        _ service: any KeyValueService,
        _ authenticator: Authenticator?,
        _ settings: GRPCSettings,
        _ registry: MetricRegistry,
        _ logger: Logger
    ) {
        self.service = service
        self.authenticator = authenticator
        self.settings = settings
        self.logger = logger
        metrics = GRPCMetrics(registry)
        unread = ByteBudget(bytesMax: settings.unreadBytesMax, partOf: settings.replies?.unread ?? settings.buffers)
        unfinished = ByteBudget(bytesMax: settings.unfinishedBytesMax, partOf: settings.buffers)
        reader = RequestReader(limits: service.requestLimits)
    }

    /// An empty batch whose writes may store long strings.
    func makeBatch() -> RequestBatch {
        var batch = RequestBatch()
        batch.strings = StringPolicy(reader.limits.strings, featureLevel: service.featureLevel)
        return batch
    }

    // MARK: Calls with one answer

    func serve<Answer: Sendable>(
        _ method: GRPCMethod,
        _ metadata: Metadata,
        _ context: ServerContext,
        _ body: (OneCall) async throws(GRPCFailure) -> Answer
    ) async -> ServerResponse<Answer> {
        let started = NIODeadline.now()
        let given = metadata.givenRequestID
        let requestID = given ?? RequestID.make()
        do throws(GRPCFailure) {
            let call = try begin(method, metadata, context, requestID, started)
            defer { if !method.isOpen { slowCalls(of: call.session).note(method.rawValue, since: started) } }
            let answer = try await body(call)
            finish(method, requestID, nil, since: started)
            return ServerResponse(message: answer, metadata: Self.echo(given))
        } catch {
            let failure = await addressed(error)
            finish(method, requestID, failure, since: started)
            return ServerResponse(error: failure.rpcError(requestID: requestID))
        }
    }

    /// Runs a call with a stream of responses.
    ///
    /// An unauthorized client is refused before the call is accepted.
    func stream<Answer: Sendable>(
        _ method: GRPCMethod,
        _ metadata: Metadata,
        _ context: ServerContext,
        _ body: @escaping @Sendable (OneCall, RPCWriter<Answer>) async throws -> Void
    ) async -> StreamingServerResponse<Answer> {
        let started = NIODeadline.now()
        let given = metadata.givenRequestID
        let requestID = given ?? RequestID.make()
        do throws(GRPCFailure) {
            let call = try begin(method, metadata, context, requestID, started)
            return StreamingServerResponse(metadata: Self.echo(given)) { [self] writer in
                do {
                    try await body(call, writer)
                    finish(method, requestID, nil, since: started)
                    return [:]
                } catch let error as GRPCFailure {
                    let failure = await addressed(error)
                    finish(method, requestID, failure, since: started)
                    throw failure.rpcError(requestID: requestID)
                } catch {
                    // The client disconnected or sent a malformed message.
                    finish(method, requestID, call.endedEarly, since: started)
                    throw error
                }
            }
        } catch {
            finish(method, requestID, error, since: started)
            return StreamingServerResponse(error: error.rpcError(requestID: requestID))
        }
    }

    /// Runs a call that submits one request and waits for its answer.
    ///
    /// `upload` may store the message's value ahead of the request.
    func serveOne<Message, Answer: Sendable>(
        _ method: GRPCMethod,
        _ request: ServerRequest<Message>,
        _ context: ServerContext,
        _ add: (Message, inout RequestBatch, _ tag: UInt64) throws(GRPCFailure) -> Asked,
        upload: ((inout Message, inout RequestBatch, OneCall) async throws -> ValueUpload?)? = nil,
        _ make: @escaping @Sendable (borrowing Reply, Asked) throws(GRPCFailure) -> Answer
    ) async -> ServerResponse<Answer> {
        await serve(method, request.metadata, context) { call throws(GRPCFailure) in
            var batch = makeBatch()
            batch.redirects = try call.redirects
            let safety = try call.safety
            var (message, uploaded) = (request.message, ValueUpload?.none)
            do { uploaded = try await upload?(&message, &batch, call) } catch {
                throw error as? GRPCFailure
                    ?? GRPCFailure(error as? ServiceError ?? ServiceError(.internalError, "\(error)"))
            }
            defer { withExtendedLifetime(uploaded) {} }
            let asked = try add(message, &batch, 0)
            if safety != .none {
                guard asked.isWrite else {
                    throw .badRequest("sessions and idempotency-key are only allowed for writes")
                }
                safety.apply(to: &batch, of: call.session.name)
            }
            let sink = AnswerSink<Answer>(asked, call.session, wholeValues, make)
            call.session.submit(batch, to: sink)
            // The sink holds the memory reservation for the answer.
            defer { withExtendedLifetime(sink) {} }
            return try await wait(for: sink, call)
        }
    }

    /// Waits for the answer until the client's deadline.
    ///
    /// A disconnect does not end the wait, because every submitted request finishes in bounded time.
    func wait<Answer: Sendable>(
        for sink: AnswerSink<Answer>,
        _ call: OneCall
    ) async throws(GRPCFailure) -> Answer {
        guard let deadline = call.deadline else { return try await sink.answer().get() }
        let isWrite = call.method.isWrite
        return try await withRPCCancellationHandler {
            await sink.answer()
        } onCancelRPC: {
            if NIODeadline.now() >= deadline { sink.end(.failure(.deadline(isWrite: isWrite))) }
        }.get()
    }

    // MARK: Authentication

    private func begin(
        _ method: GRPCMethod,
        _ metadata: Metadata,
        _ context: ServerContext,
        _ requestID: String,
        _ started: NIODeadline
    ) throws(GRPCFailure) -> OneCall {
        let session =
            Gatekeeper.admitted
            ?? ClientSession(
                service,
                authenticator?.control,
                isForOneRequest: true,
                connection: GRPCConnection.peer(context.remotePeer)
            )
        if let authenticator, authenticator.control.isRequired, !method.isOpen, Gatekeeper.admitted == nil {
            // Login became required after `Gatekeeper` admitted the call.
            throw GRPCFailure(Gatekeeper.isMissing)
        }
        return OneCall(
            method: method,
            session: session,
            requestID: requestID,
            deadline: metadata.grpcTimeout?.end(from: started),
            metadata: metadata
        )
    }

    /// Records and answers a call that was refused before its message was read.
    func refused(
        _ method: GRPCMethod,
        _ metadata: Metadata,
        _ failure: GRPCFailure,
        since started: NIODeadline
    ) -> RPCError {
        let requestID = metadata.givenRequestID ?? RequestID.make()
        finish(method, requestID, failure, since: started)
        return failure.rpcError(requestID: requestID)
    }

    // MARK: After a call

    /// Adds the leader's address if the failure names a leader.
    func addressed(_ failure: GRPCFailure) async -> GRPCFailure {
        guard let leader = failure.leader, failure.leaderAddress == nil else { return failure }
        var failure = failure
        failure.leaderAddress = await address(of: leader)
        return failure
    }

    /// A node's advertised gRPC address.
    func address(of node: NodeID) async -> String? {
        let status = await service.status()
        if status.node == node.description { return status.addresses["grpc"] }
        return status.peers.first { $0.id == node.description }?.addresses["grpc"]
    }

    func slowCalls(of session: ClientSession) -> SlowCalls {
        SlowCalls(session: session, limits: settings.live)
    }

    /// Records a finished call in the metrics and, if noteworthy, in the log.
    func finish(
        _ method: GRPCMethod,
        _ requestID: @autoclosure () -> String,
        _ failure: GRPCFailure?,
        since started: NIODeadline
    ) {
        let nanoseconds = UInt64(max(0, (NIODeadline.now() - started).nanoseconds))
        // Cancelling is the normal way to end a watch.
        let failure = method == .watchChanges && failure == .endedEarly ? nil : failure
        metrics.record(method, failure, nanoseconds: nanoseconds)
        if let operation = method.operation {
            metrics.record(operation, failure?.outcome ?? .ok, nanoseconds: nanoseconds)
        }
        let isStream = method.isStream
        let isSlow = !isStream && settings.slowNanoseconds > 0 && nanoseconds >= settings.slowNanoseconds
        let isBroken = failure.map { $0.code == .internalError || $0.code == .dataLoss } ?? false
        guard isBroken || logger.logLevel <= .debug || isSlow && settings.live.slowLines.admit() else { return }
        var metadata = Logger.Metadata.keys([.requestID: requestID()])
        metadata["endpoint"] = "\(method.path)"
        metadata["status"] = "\(failure.map { "\($0.code)" } ?? "ok")"
        metadata["total_us"] = "\(nanoseconds / 1_000)"
        if isBroken {
            logger.error("call failed", metadata: metadata)
        } else if isSlow {
            logger.notice("slow gRPC call", metadata: metadata)
        } else {
            logger.debug("call", metadata: metadata)
        }
    }

    private static func echo(_ given: String?) -> Metadata { given.map { ["x-request-id": .string($0)] } ?? [:] }
}
