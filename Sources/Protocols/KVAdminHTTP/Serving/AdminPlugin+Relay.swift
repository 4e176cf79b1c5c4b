import HTTPTypes
import Hummingbird
import KVAdminModel
package import KVBase
package import KVHTTP
import KVRequests
import KVService
import NIOCore
import Synchronization

// Lets an administrator work through any one node. A request takes at most one hop, and is never sent twice.
//
//     /admin/v1/members/{id}/relay/PATH    has that member answer /PATH

extension AdminPlugin {
    /// Answers a request under `/admin`, and forwards it if it needs a leader or names another node.
    func answerOrForward(
        _ call: HTTPCall,
        _ record: AuditRecord,
        _ endpoint: inout Endpoint
    ) async throws(HTTPFailure) -> Response {
        if let relayed = AdminPath.relayed(call.target.path) {
            endpoint = Endpoint(AdminPath.memberLabel)
            let node: NodeID
            do { node = try NodeID(parsing: relayed.node, "id") } catch { throw HTTPFailure(error) }
            _ = try await RoutedCall(http: call, record: record).readOptionalBytes()
            return try await forward(call.request, record, path: relayed.path, to: node)
        }
        do throws(HTTPFailure) {
            return try await answer(call, record, &endpoint)
        } catch let refusal {
            guard refusal.code == ServiceError.Code.notLeader.rawValue,
                let leader = refusal.leader.flatMap({ UInt64($0) }),
                AdminPath(call.target.path)?.row(for: call.request.method.rawValue)?.isForwarded == true
            else { throw refusal }
            do throws(HTTPFailure) {
                return try await forward(call.request, record, path: call.target.path, to: NodeID(leader))
            } catch {
                throw error.status == .serviceUnavailable ? refusal : error
            }
        }
    }

    private func forward(
        _ request: Request,
        _ record: AuditRecord,
        path: Substring,
        to node: NodeID
    ) async throws(HTTPFailure) -> Response {
        guard let relay else { throw HTTPFailure(ServiceError(.unavailable, "this server cannot reach other nodes")) }
        let query: Substring = (request.head.path ?? "").prefix { $0 != "#" }.drop { $0 != "?" }
        let relayed = RelayedRequest(
            method: request.method.rawValue,
            target: String(path + query),
            user: record.principal?.name ?? "",
            credentialVersion: record.principal?.credentialVersion ?? 0,
            address: record.address,
            requestID: record.requestID,
            body: record.findings.withLock { $0.body }
        )
        record.findings.withLock { $0.forwardedTo = node }
        let result = await awaitValue { relay(relayed.encoded, node, request.method != .get, $0) }
        let bytes = try result.mapError { HTTPFailure($0) }.get()
        guard let answer = try? RelayedResponse(decoding: bytes) else {
            throw HTTPFailure(ServiceError(.unknownOutcome, "the response of node \(node) cannot be decoded"))
        }
        var response = Response(status: .init(code: answer.status))
        if !answer.body.isEmpty {
            response = Response(response.status, answer.contentType, ByteBuffer(bytes: answer.body))
        }
        if [429, 503].contains(answer.status) { response.headers[.retryAfter] = "1" }
        return response
    }

    /// Answers an administrator's request that another node has forwarded; `server` is the one that has this plugin.
    package func answerRelayed(
        _ request: [UInt8],
        from sender: NodeID,
        on server: HTTPServer,
        completion: @escaping RelayCompletion
    ) {
        Task {
            do {
                completion(
                    .success(try await respond(to: RelayedRequest(decoding: request), from: sender, server).encoded)
                )
            } catch {
                completion(.failure(ServiceError(.internalError, "cannot answer a forwarded request: \(error)")))
            }
        }
    }

    private func respond(
        to relayed: RelayedRequest,
        from sender: NodeID,
        _ server: HTTPServer
    ) async throws -> RelayedResponse {
        guard let method = HTTPRequest.Method(relayed.method) else { throw HTTPFailure.badRequest("invalid method") }
        var head = HTTPRequest(
            method: method == .head ? .get : method,
            scheme: nil,
            authority: nil,
            path: relayed.target
        )
        head.headerFields[.contentLength] = String(relayed.body.count)
        let request = Request(head: head, body: RequestBody(buffer: ByteBuffer(bytes: relayed.body)))
        let claimed = relayed.user.isEmpty ? nil : Principal(relayed.user, credentialVersion: relayed.credentialVersion)
        let user = claimed?.name ?? "default"
        let record = AuditRecord(user: user, principal: claimed, address: relayed.address, requestID: relayed.requestID)
        let response: Response
        do throws(HTTPFailure) {
            response = try await record.audit(request, in: logger, sender: sender) { () async throws(HTTPFailure) in
                let call = try server.makeCall(request, requestID: relayed.requestID)
                try permit(request.method, call.target.path, to: claimed)
                var endpoint = Endpoint.unknown
                return try await answer(call, record, &endpoint)
            }
        } catch {
            response = Response(error, requestID: relayed.requestID)
        }
        let collector = BodyCollector()
        try await response.body.write(collector)
        return RelayedResponse(
            status: response.status.code,
            contentType: response.headers[.contentType] ?? "",
            body: collector.bytes.withLock { $0 }
        )
    }

    /// Checks the user's credentials and rights again, because the sender's view of them may be outdated.
    private func permit(_ method: HTTPRequest.Method, _ path: Substring, to claimed: Principal?) throws(HTTPFailure) {
        guard path.hasPrefix("/admin/") || path == "/status" || Endpoint.openPaths.contains(String(path)) else {
            throw .notFound("only /admin, /status and the health checks are relayed")
        }
        guard let control, !control.isOpen else { return }
        guard let user = claimed.map(control.renewed) ?? control.anonymous else {
            // The client's credentials may be valid, so the error must be retryable.
            let text =
                "the forwarding node requires no login, or knows other credentials for this user;"
                + " try again, or send the request to another node"
            throw HTTPFailure(ServiceError(.unavailable, text))
        }
        let rights = AdminRights(user: user.name, mayBackUp: user.mayBackUp, control: control)
        if !user.isAdministrator, let denial = rights.denial(of: method, path) { throw HTTPFailure(denial) }
    }
}

private final class BodyCollector: ResponseBodyWriter, Sendable {
    let bytes = Mutex<[UInt8]>([])

    func write(_ buffer: ByteBuffer) { bytes.withLock { $0 += buffer.readableBytesView } }
    func finish(_ trailingHeaders: HTTPFields?) {}
}
