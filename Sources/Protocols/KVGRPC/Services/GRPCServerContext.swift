import KVAccess
import KVBase
import KVListening
import KVRequests
import KVService
import KVTelemetry
import Logging
import NIOCore
import NIOHPACK

/// The objects that all calls of a listener share; it also ends and records the calls.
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
    let health: HealthService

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
        health = HealthService(service, settings)
    }

    /// An empty batch whose writes may store long strings.
    func makeBatch() -> RequestBatch {
        var batch = RequestBatch()
        batch.strings = StringPolicy(reader.limits.strings)
        return batch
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

    /// Records a call and sends its status; `failure` is nil if the call succeeded.
    func end(_ call: OneCall, on stream: CallStream, _ failure: GRPCFailure?) {
        guard let failure else {
            record(call.method, call.headers.requestID ?? RequestID.make(), nil, since: call.startedAt)
            return stream.finish(.good)
        }
        let requestID = call.headers.requestID ?? RequestID.make()
        record(call.method, requestID, failure, since: call.startedAt)
        stream.finish(failure.trailers(requestID: requestID))
    }

    /// Ends a duplex call.
    ///
    /// If its input was unreadable, the client is told why, and the call counts as ended early.
    func end(_ call: OneCall, on stream: CallStream, thrown error: (any Error)?) {
        if let unreadable = error as? GRPCStatus { stream.finish(HPACKHeaders(unreadable)) }
        end(call, on: stream, error.map { $0 as? GRPCFailure ?? call.endedEarly })
    }

    /// Records a finished call in the metrics and, if noteworthy, in the log.
    private func record(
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
}
