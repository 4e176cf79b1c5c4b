import HTTPTypes
import Hummingbird
import KVBase
import KVJSON
import KVRequests

// /v1/collections/{key}: hashes, lists, sets and sorted sets as series of elements. docs/use/http.md
//
// Keys may contain slashes, so the operation is in the query or the body, never at the end of the path.

extension HTTPServerContext {
    private static let readParameters: Set<String> = [
        "type", "member", "start", "stop", "min", "max", "offset", "limit", "cursor", "reverse",
    ]

    /// Runs the collection route that matches the request; returns nil if the path is not a collection route.
    func collectionRoute(
        _ request: Request,
        _ context: HTTPContext,
        _ target: Target,
        _ endpoint: inout Endpoint
    ) async throws(HTTPFailure) -> Response? {
        if target.path == Endpoint.collectionByQuery.rawValue {
            endpoint = .collectionByQuery
            guard request.method == .get else { throw notAllowed("GET") }
            try target.check(Self.readParameters.union(["consistency", "key"]))
            let bytesMax = service.requestLimits.keyBytesMax
            guard let key = target.bytes("key"), service.requestLimits.allows(key: key) else {
                throw .badRequest("give 'key' with at most \(bytesMax) bytes, or use /v1/collections/{key}")
            }
            return try await readCollection(key, request, target)
        }
        let prefix = "/v1/collections/"
        guard target.path.hasPrefix(prefix) else { return nil }
        endpoint = .collection
        let rest = target.path.dropFirst(prefix.count)
        switch request.method {
        case .get:
            try target.check(Self.readParameters.union(["consistency"]))
            return try await readCollection(key(rest), request, target)
        case .put: return try await replaceCollection(key(rest), request, context, target)
        case .post: return try await changeCollection(key(rest), request, context, target)
        case .delete: return try await delete(key(rest), request, target)
        default: throw notAllowed("GET, PUT, POST, DELETE")
        }
    }

    private func readCollection(
        _ key: [UInt8],
        _ request: Request,
        _ target: Target
    ) async throws(HTTPFailure) -> Response {
        let operation = try CollectionOperation(.read, key: key, try fields(of: target))
        let consistency = try consistency(target)
        let reply = try await read(request, target) { batch in
            batch.collection(operation.command, operation.arguments, tag: 0, consistency: consistency)
        }
        let answer = try CollectionAnswer(reply, to: operation)
        guard answer.version != 0 else { throw .noSuchKey }
        if let status = try unsent(answer.version, request.headers) {
            return Response(status: status, headers: [.eTag: entityTag(answer.version)])
        }
        return response(.ok, answer)
    }

    private func replaceCollection(
        _ key: [UInt8],
        _ request: Request,
        _ context: HTTPContext,
        _ target: Target
    ) async throws(HTTPFailure) -> Response {
        try target.check(["ttl"])
        let (condition, expiry) = (try condition(request.headers), try expiry(target))
        let operation = try CollectionOperation(replacing: key, try await fields(of: request, context), expiry: expiry)
        let answer = try await perform(operation, on: key, if: condition, request, target)
        return response(condition == .absent ? .created : .ok, answer)
    }

    private func changeCollection(
        _ key: [UInt8],
        _ request: Request,
        _ context: HTTPContext,
        _ target: Target
    ) async throws(HTTPFailure) -> Response {
        try target.check([])
        let condition = try condition(request.headers)
        let fields = try await fields(of: request, context)
        let name = try fields.text("op") ?? ""
        guard let kind = CollectionOperation.Kind(rawValue: name), kind != .read, kind != .replace else {
            throw .badRequest("the body: 'op' is '\(name)'; expected add, remove, pop or increment")
        }
        let operation = try CollectionOperation(kind, key: key, fields, otherFields: ["op"])
        return response(.ok, try await perform(operation, on: key, if: condition, request, target))
    }

    /// Sends a write; a condition is checked in the same transaction.
    private func perform(
        _ operation: CollectionOperation,
        on key: [UInt8],
        if condition: Condition,
        _ request: Request,
        _ target: Target
    ) async throws(HTTPFailure) -> CollectionAnswer {
        let reply = try await write(request, target) { batch in
            if condition != .none { key.withUnsafeBytes { batch.check($0, condition, tag: 0) } }
            batch.collection(operation.command, operation.arguments, tag: 0)
            // Both requests have the same key, so they can be joined.
            if condition != .none { _ = batch.joinAsTransaction(from: 0, flags: .allOrNothing, tag: 0) }
        }
        guard condition != .none else { return try CollectionAnswer(reply, to: operation) }
        guard reply.outcome != .conditionFailed else { throw preconditionFailed(reply) }
        guard let result = reply.transactionReplies(from: 1).first else { throw .sequenceReused }
        return try CollectionAnswer(result, to: operation)
    }

    private func fields(of request: Request, _ context: HTTPContext) async throws(HTTPFailure) -> RequestFields {
        let limits = service.requestLimits
        let body = try await readBody(
            request,
            context,
            bodies,
            bytesMax: limits.valueBytesMax,
            timeout: settings.bodyTimeout
        )
        return try RequestFields(try JSONValue(body), "the body", limits)
    }

    /// Converts the query parameters of a read to the equivalent JSON fields of a batch operation.
    private func fields(of target: Target) throws(HTTPFailure) -> RequestFields {
        var members: [String: JSONValue] = [:]
        for name in Self.readParameters {
            guard let bytes = target.bytes(name) else { continue }
            switch name {
            case "member": members[name] = .string(Base64.encode(bytes))
            case "reverse": members[name] = .bool(try target.flag(name))
            default: members[name] = .string(String(decoding: bytes, as: UTF8.self))
            }
        }
        return try RequestFields(.object(members), "the query", service.requestLimits)
    }

    private func response(_ status: HTTPResponse.Status, _ answer: CollectionAnswer) -> Response {
        var body = JSONText()
        body.object { answer.write(to: &$0) }
        var response = json(status, body.text)
        if answer.version != 0 { response.headers[.eTag] = entityTag(answer.version) }
        return response
    }
}
