import GRPCCore
import KVRequests
import NIOCore
import Synchronization

/// Implements grpc.health.v1, which reports whether this node is ready.
///
/// Like `/readyz`, it needs no login. The result is cached briefly, so that many callers cannot overload the node.
final class HealthService: Grpc_Health_V1_Health.ServiceProtocol {
    /// The service names that can be checked; the empty name means the whole server.
    static let services: Set<String> = ["", Kv_V1_KV.descriptor.fullyQualifiedService]
    private static let freshness = TimeAmount.milliseconds(100)

    private let server: GRPCServerContext
    private let watches = Atomic(0)
    private let last = Mutex<(isReady: Bool, until: NIODeadline)?>(nil)

    init(_ server: GRPCServerContext) { self.server = server }

    func check(
        request: ServerRequest<Grpc_Health_V1_HealthCheckRequest>,
        context: ServerContext
    ) async throws -> ServerResponse<Grpc_Health_V1_HealthCheckResponse> {
        await server.serve(.check, request.metadata, context) { _ throws(GRPCFailure) in
            guard Self.services.contains(request.message.service) else {
                throw GRPCFailure(
                    .notFound,
                    "SERVICE_UNKNOWN",
                    "unknown service '\(request.message.service.prefix(128))'"
                )
            }
            var response = Grpc_Health_V1_HealthCheckResponse()
            response.status = await isReady() ? .serving : .notServing
            return response
        }
    }

    func watch(
        request: ServerRequest<Grpc_Health_V1_HealthCheckRequest>,
        context: ServerContext
    ) async throws -> StreamingServerResponse<Grpc_Health_V1_HealthCheckResponse> {
        let isKnown = Self.services.contains(request.message.service)
        return await server.stream(.watch, request.metadata, context) { [self] call, writer in
            defer { watches.subtract(1, ordering: .relaxed) }
            guard watches.add(1, ordering: .relaxed).newValue <= server.settings.watchesMax else {
                throw GRPCFailure(
                    .resourceExhausted,
                    "OVERLOADED",
                    "too many health Watch calls are open; use Check instead"
                )
            }
            try await withThrowingTaskGroup(of: Void.self) { group in
                group.addTask { try await context.cancellation.cancelled }
                group.addTask { [self] in try await tell(writer, isKnown: isKnown) }
                defer { group.cancelAll() }
                try await group.next()
            }
            throw call.endedEarly
        }
    }

    private func tell(_ writer: RPCWriter<Grpc_Health_V1_HealthCheckResponse>, isKnown: Bool) async throws {
        var told: Grpc_Health_V1_HealthCheckResponse.ServingStatus?
        while true {
            let status = await status(isKnown: isKnown)
            if status != told {
                var response = Grpc_Health_V1_HealthCheckResponse()
                response.status = status
                try await writer.write(response)
                told = status
            }
            try await Task.sleep(for: server.settings.healthInterval)
        }
    }

    private func status(isKnown: Bool) async -> Grpc_Health_V1_HealthCheckResponse.ServingStatus {
        guard isKnown else { return .serviceUnknown }
        return await isReady() ? .serving : .notServing
    }

    private func isReady() async -> Bool {
        let now = NIODeadline.now()
        if let last = last.withLock({ $0 }), now < last.until { return last.isReady }
        let isReady = await server.service.status().isReady
        last.withLock { $0 = (isReady, now + Self.freshness) }
        return isReady
    }
}
