import HTTPTypes
package import Hummingbird
package import KVAccess
import KVRequests
package import KVService
import NIOCore

/// One request outside the fast path, after its client has been authenticated.
package struct HTTPCall: Sendable {
    let server: HTTPServerContext
    package let request: Request
    package let target: Target
    package let requestID: String
    /// Nil for a request that another node has forwarded, and so is `session`.
    var channel: (any Channel)?
    package internal(set) var session: ClientSession?
    /// The user whom the request's credentials or cookie have proven; nil if no login was checked.
    package internal(set) var proven: Principal?
    /// The user's name when the request arrived; `default` if login is off.
    package internal(set) var user = "default"
    /// Whether the client may see operational details.
    var isKnown = true
    /// The reply with which the fast path has opened this request's long string.
    var opened: OwnedReply?

    /// The store, with the client's permissions.
    package var service: any KeyValueService { session ?? server.service }
    package var settings: HTTPSettings { server.settings }
    /// The client's host.
    package var address: String { channel?.remoteAddress?.ipAddress ?? "?" }

    /// Refuses `Content-Range`, because ignoring it would replace the whole value with a fragment (RFC 9110, 14.4).
    package func refuseFragment() throws(HTTPFailure) {
        guard request.method == .put, request.headers[.contentRange] != nil else { return }
        throw .badRequest("Content-Range is not supported: PUT replaces the whole value, so send all of it")
    }

    /// Calls the service, and converts its error to an `HTTPFailure`.
    func serve<Answer: Sendable>(
        _ call: (any KeyValueService) async throws(ServiceError) -> Answer
    ) async throws(HTTPFailure) -> Answer {
        do throws(ServiceError) {
            return try await call(service)
        } catch {
            throw HTTPFailure(error)
        }
    }
}
