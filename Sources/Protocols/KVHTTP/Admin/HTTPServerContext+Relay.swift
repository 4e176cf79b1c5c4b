import HTTPTypes
import Hummingbird
import KVAccess
import KVBase
import KVRequests
import KVService
import NIOCore
import Synchronization

// Lets an administrator work through any one node. A request takes at most one hop, and is never sent twice.
//
//     /admin/v1/members/{id}/relay/PATH    has that member answer /PATH

extension HTTPServerContext {
    /// Answers a request under `/admin`, and forwards it if it needs a leader or names another node.
    func routeOrForward(
        _ call: AdminCall,
        _ request: Request,
        _ context: HTTPContext,
        _ target: Target,
        _ endpoint: inout Endpoint
    ) async throws(HTTPFailure) -> Response {
        let parts = target.path.split(separator: "/", maxSplits: 6, omittingEmptySubsequences: false)
        if parts.count == 7, adminEndpoint(target.path) == .member, parts[5] == "relay" {
            endpoint = .member
            let node = try nodeID(String(parts[4]), "id")
            _ = try await adminBytes(request, context)
            return try await forward(call, request, path: "/" + parts[6], to: node)
        }
        do throws(HTTPFailure) {
            return try await route(request, context, target, &endpoint)
        } catch let refusal {
            // Snapshot requests are not forwarded to the leader, because the client must download the snapshot from the
            // node that took it.
            guard refusal.code == ServiceError.Code.notLeader.rawValue, endpoint != .snapshots,
                let leader = refusal.leader.flatMap({ UInt64($0) })
            else { throw refusal }
            do throws(HTTPFailure) {
                return try await forward(call, request, path: String(target.path), to: NodeID(leader))
            } catch {
                throw error.status == .serviceUnavailable ? refusal : error
            }
        }
    }

    private func forward(
        _ call: AdminCall,
        _ request: Request,
        path: String,
        to node: NodeID
    ) async throws(HTTPFailure) -> Response {
        guard let relay else { throw HTTPFailure(ServiceError(.unavailable, "this server cannot reach other nodes")) }
        let query: Substring = (request.head.path ?? "").prefix { $0 != "#" }.drop { $0 != "?" }
        let relayed = RelayedRequest(
            method: request.method.rawValue,
            target: path + String(query),
            user: call.principal?.name ?? "",
            credentialVersion: call.principal?.credentialVersion ?? 0,
            address: call.address,
            requestID: requestID,
            body: call.findings.withLock { $0.body }
        )
        call.findings.withLock { $0.forwardedTo = node }
        let bytes: [UInt8] = try await value { relay(relayed.encoded, node, request.method != .get, $0) }
        guard let answer = try? RelayedResponse(decoding: bytes) else {
            throw HTTPFailure(ServiceError(.unknownOutcome, "the response of node \(node) cannot be decoded"))
        }
        var response = Response(status: .init(code: answer.status))
        if !answer.body.isEmpty {
            response = Response(
                status: response.status,
                headers: [.contentType: answer.contentType],
                body: ResponseBody(byteBuffer: ByteBuffer(bytes: answer.body))
            )
        }
        if [429, 503].contains(answer.status) { response.headers[.retryAfter] = "1" }
        return response
    }

    /// Answers a request that another node has forwarded.
    func respond(to relayed: RelayedRequest, from sender: NodeID) async throws -> RelayedResponse {
        guard let method = HTTPRequest.Method(relayed.method) else { throw HTTPFailure.badRequest("invalid method") }
        var head = HTTPRequest(method: method, scheme: nil, authority: nil, path: relayed.target)
        head.headerFields[.contentLength] = String(relayed.body.count)
        let request = Request(head: head, body: RequestBody(buffer: ByteBuffer(bytes: relayed.body)))
        let claimed = relayed.user.isEmpty ? nil : Principal(relayed.user, credentialVersion: relayed.credentialVersion)
        let call = AdminCall(address: relayed.address, principal: claimed)
        var server = self
        (server.adminCall, server.requestID) = (call, relayed.requestID)
        if let claimed { server.user = claimed.name }
        var endpoint = Endpoint.unknown
        let result: Result<Response, HTTPFailure>
        do throws(HTTPFailure) {
            let target = try Target(relayed.target)
            try permit(method == .head ? .get : method, String(target.path), to: claimed)
            result = .success(try await server.route(request, HTTPContext(logger: logger), target, &endpoint))
        } catch {
            result = .failure(error)
        }
        call.audit(request, server, result, sender: sender)
        let response =
            switch result {
            case .success(let response): response
            case .failure(let error): failure(error, relayed.requestID)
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
    private func permit(_ method: HTTPRequest.Method, _ path: String, to claimed: Principal?) throws(HTTPFailure) {
        guard path.hasPrefix("/admin/") || path == Endpoint.status.rawValue || Self.openPaths.contains(path) else {
            throw HTTPFailure(.notFound, "not_found", "only /admin, /status and the health checks are relayed")
        }
        guard let control = authenticator?.control, !control.isOpen else { return }
        guard let user = claimed.map(control.renewed) ?? control.anonymous else {
            // The client's credentials may be valid, so the error must be retryable.
            let text =
                "the forwarding node requires no login, or knows other credentials for this user;"
                + " try again, or send the request to another node"
            throw HTTPFailure(ServiceError(.unavailable, text))
        }
        if !user.isAdministrator, let denial = denial(of: method, path, to: user.name, mayBackUp: user.mayBackUp) {
            throw HTTPFailure(denial)
        }
    }
}

private final class BodyCollector: ResponseBodyWriter, Sendable {
    let bytes = Mutex<[UInt8]>([])

    func write(_ buffer: ByteBuffer) { bytes.withLock { $0 += buffer.readableBytesView } }
    func finish(_ trailingHeaders: HTTPFields?) {}
}
