import HTTPTypes
import Hummingbird
import KVAccess
import KVBase
import KVRequests
import KVService

// Submits one HTTP request to the service, honouring its retry and redirect headers.

extension HTTPCall {
    /// Sends a read.
    func read(_ fill: (inout RequestBatch) -> Void) async throws(HTTPFailure) -> OwnedReply {
        var batch = RequestBatch()
        (batch.redirects, batch.strings) = (try wantsRedirect(), service.stringPolicy)
        fill(&batch)
        return try await send(batch)
    }

    /// Sends a write, which a session or an idempotency key makes safe to retry.
    func write(_ fill: (inout RequestBatch) -> Void) async throws(HTTPFailure) -> OwnedReply {
        let safety = try RetrySafety(request.headers)
        var batch = RequestBatch()
        (batch.redirects, batch.strings) = (try wantsRedirect(), service.stringPolicy)
        fill(&batch)
        safety.apply(to: &batch, of: user)
        return try await send(batch)
    }

    /// Reads the body as a string for `key`, and sends the write that `fill` makes of it.
    func write(
        bodyTo key: [UInt8],
        _ fill: (inout RequestBatch, _ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) -> Void
    ) async throws(HTTPFailure) -> OwnedReply {
        // Refuse invalid headers before a long value is stored for nothing.
        _ = (try RetrySafety(request.headers), try wantsRedirect())
        let body = try await readValue(for: key)
        defer { withExtendedLifetime(body) {} }
        return try await write { batch in
            let value: [UInt8]
            switch body {
            case .whole(let bytes): value = bytes
            case .uploaded(let upload, let owner):
                // The leader has the value already, so a redirect would only make the client send it again.
                (value, batch.redirects) = (upload.reference, false)
                batch.strings?.uploadOwner = owner
            }
            key.withUnsafeBytes { key in value.withUnsafeBytes { fill(&batch, key, $0) } }
        }
    }

    private func send(_ batch: RequestBatch) async throws(HTTPFailure) -> OwnedReply {
        guard let result = await service.replies(to: batch).first else {
            throw HTTPFailure(ServiceError(.internalError, "a submitted request got no reply"))
        }
        do throws(ServiceError) {
            return try result.get()
        } catch {
            guard error.code == .notLeader, error.slot != nil, let leader = error.leader else {
                throw HTTPFailure(error)
            }
            throw await redirect(to: leader, error)
        }
    }

    private func wantsRedirect() throws(HTTPFailure) -> Bool {
        if try target.flag("redirect") { return true }
        switch request.headers[.kvRedirect]?.lowercased() {
        case nil, "false": return false
        case "true": return true
        case let other?: throw .badRequest("Kv-Redirect is '\(other)'; expected true or false")
        }
    }

    /// A 307 redirect to the same path and query on the leader.
    private func redirect(to leader: NodeID, _ error: ServiceError) async -> HTTPFailure {
        let status = await service.status()
        guard let address = status.peers.first(where: { $0.id == leader.description })?.addresses["http"] else {
            return HTTPFailure(error)
        }
        var failure = HTTPFailure(.temporaryRedirect, "not_leader", "node \(leader) leads this shard")
        failure.isRetryable = true
        failure.leader = leader.description
        failure.headers.append((.location, "\(settings.scheme)://\(address)\(request.head.path ?? "/")"))
        // The client resends the body to the leader, so this node does not read the rest.
        failure.closesConnection = request.headers[.contentLength] != nil || request.headers[.transferEncoding] != nil
        return failure
    }
}
