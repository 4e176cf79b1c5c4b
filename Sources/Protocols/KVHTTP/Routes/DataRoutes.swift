import HTTPTypes
import Hummingbird
import KVBase
import KVJSON
import KVRequests

// The routes for sessions and query-style requests.

extension HTTPCall {
    /// `POST /v1/session?ttl=60s`.
    func openSession() async throws(HTTPFailure) -> Response {
        try target.check(["ttl"])
        var life = SessionLimits.lifeMillisecondsDefault
        if case .after(let milliseconds) = try expiry(target) { life = milliseconds }
        guard SessionLimits.lifeMilliseconds.contains(life) else {
            throw .badRequest("a session's ttl must be between 1s and 1d")
        }
        // The id must fit a client's signed integer, and 0 means no session.
        let (session, milliseconds) = (UInt64.random(in: 1...UInt64(Int64.max)), life)
        _ = try await serve { service throws(ServiceError) in
            try await service.submit(.openSession(session, lifeMilliseconds: milliseconds))
        }
        return .json(.created) {
            $0.field("session", String(session))
            $0.field("ttlMilliseconds", milliseconds)
        }
    }

    /// `POST /v1/session/{id}/keep` and `DELETE /v1/session/{id}`.
    func answerSession(at rest: Substring) async throws(HTTPFailure) -> Response {
        try target.check([])
        let keeps = rest.hasSuffix("/keep")
        guard let session = UInt64(keeps ? rest.dropLast("/keep".count) : rest) else {
            throw .badRequest("the session id must be a number returned by POST /v1/session")
        }
        guard request.method == (keeps ? .post : .delete) else {
            throw .notAllowed(keeps ? "POST" : "DELETE; POST …/keep")
        }
        let isKnown = try await serve { service throws(ServiceError) in
            try await service.submit(keeps ? .keepSession(session) : .endSession(session))
        }
        guard isKnown else {
            throw HTTPFailure(.notFound, "session_not_found", "the session is unknown or has expired")
        }
        return Response(status: .noContent)
    }

    /// `GET /put?key=&val=`, `/get?key=`, `/delete?key=`: for load tools that can only send GET.
    func query() async throws(HTTPFailure) -> Response {
        guard request.method == .get else { throw .notAllowed("GET") }
        let isPut = target.path == "/put"
        try target.check(isPut ? ["key", "val"] : ["key"])
        let limits = service.requestLimits
        guard let key = target.bytes("key"), !key.isEmpty, limits.allows(key: key) else {
            throw .badRequest("'key' must have 1 to \(limits.keyBytesMax) bytes")
        }
        if isPut {
            let value = target.bytes("val") ?? []
            _ = try await write { batch in
                key.withUnsafeBytes { key in value.withUnsafeBytes { batch.put(key, $0, tag: 0) } }
            }
            return .text("OK\n")
        }
        if target.path == "/delete" {
            _ = try await write { batch in
                key.withUnsafeBytes { batch.delete($0, tag: 0, flags: .blind) }
            }
            return .text("OK\n")
        }
        return try await value(of: key, .linearizable)
    }
}
