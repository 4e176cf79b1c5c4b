import KVRequests
import KVService
import NIOCore
import Synchronization

/// Implements grpc.health.v1, which reports whether this node is ready.
///
/// Like `/readyz`, it needs no login. The result is cached briefly, so that many callers cannot overload the node.
final class HealthService: Sendable {
    /// The service names that can be checked; the empty name means the whole server.
    static let services: Set<String> = ["", "kv.v1.KV"]
    private static let freshness = TimeAmount.milliseconds(100)

    private let service: any KeyValueService
    private let settings: GRPCSettings
    private let watches = Atomic(0)
    private let last = Mutex<(isReady: Bool, until: NIODeadline)?>(nil)

    init(_ service: any KeyValueService, _ settings: GRPCSettings) {
        (self.service, self.settings) = (service, settings)
    }

    func check(
        _ request: Grpc_Health_V1_HealthCheckRequest,
        _ call: OneCall
    ) async throws -> Grpc_Health_V1_HealthCheckResponse {
        guard Self.services.contains(request.service) else {
            throw GRPCFailure(.notFound, "SERVICE_UNKNOWN", "unknown service '\(request.service.prefix(128))'")
        }
        var response = Grpc_Health_V1_HealthCheckResponse()
        response.status = await isReady() ? .serving : .notServing
        return response
    }

    func watch(_ request: Grpc_Health_V1_HealthCheckRequest, _ task: TaskCall) async throws {
        defer { watches.subtract(1, ordering: .relaxed) }
        guard watches.add(1, ordering: .relaxed).newValue <= settings.watchesMax else {
            let text = "too many health Watch calls are open; use Check instead"
            throw GRPCFailure(.resourceExhausted, "OVERLOADED", text)
        }
        let isKnown = Self.services.contains(request.service)
        var told: Grpc_Health_V1_HealthCheckResponse.ServingStatus?
        while !task.isCancelled {
            let status = await status(isKnown: isKnown)
            if status != told {
                var response = Grpc_Health_V1_HealthCheckResponse()
                response.status = status
                try await task.write(response)
                told = status
            }
            await task.sleep(for: settings.healthInterval)
        }
        throw task.call.endedEarly
    }

    private func status(isKnown: Bool) async -> Grpc_Health_V1_HealthCheckResponse.ServingStatus {
        guard isKnown else { return .serviceUnknown }
        return await isReady() ? .serving : .notServing
    }

    private func isReady() async -> Bool {
        let now = NIODeadline.now()
        if let last = last.withLock({ $0 }), now < last.until { return last.isReady }
        let isReady = await service.status().isReady
        last.withLock { $0 = (isReady, now + Self.freshness) }
        return isReady
    }
}
