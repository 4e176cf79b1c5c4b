import KVAccess
import KVRequests
import KVService

// The methods of kv.v1.KV that manage sessions.

extension GRPCServerContext {
    func openSession(_ request: Kv_V1_OpenSessionRequest, _ call: OneCall) async throws -> Kv_V1_OpenSessionResponse {
        let life = request.lifeMilliseconds == 0 ? SessionLimits.lifeMillisecondsDefault : request.lifeMilliseconds
        guard SessionLimits.lifeMilliseconds.contains(life) else {
            throw GRPCFailure.badRequest(
                "a session's time to live must be \(SessionLimits.lifeMilliseconds) milliseconds, not \(life)"
            )
        }
        var response = Kv_V1_OpenSessionResponse()
        // The id must fit a client's signed integer, and 0 means no session.
        response.session = UInt64.random(in: 1...UInt64(Int64.max))
        response.lifeMilliseconds = life
        _ = try await submit(.openSession(response.session, lifeMilliseconds: life), call)
        return response
    }

    func keepSession(_ request: Kv_V1_KeepSessionRequest, _ call: OneCall) async throws -> Kv_V1_KeepSessionResponse {
        guard try await submit(.keepSession(request.session), call) else { throw Self.noSuchSession }
        return Kv_V1_KeepSessionResponse()
    }

    func endSession(_ request: Kv_V1_EndSessionRequest, _ call: OneCall) async throws -> Kv_V1_EndSessionResponse {
        guard try await submit(.endSession(request.session), call) else { throw Self.noSuchSession }
        return Kv_V1_EndSessionResponse()
    }

    private static let noSuchSession = GRPCFailure(
        .notFound,
        "SESSION_NOT_FOUND",
        "the session is unknown or has expired"
    )

    private func submit(_ request: ShardRequest, _ call: OneCall) async throws(GRPCFailure) -> Bool {
        do throws(ServiceError) {
            return try await call.session.submit(request)
        } catch {
            throw GRPCFailure(error)
        }
    }
}
