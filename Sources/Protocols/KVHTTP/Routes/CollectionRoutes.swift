import HTTPTypes
import Hummingbird
import KVBase
import KVJSON
import KVRequests

// /v1/collections/{key}: hashes, lists, sets and sorted sets as series of elements. docs/use/http.md
//
// Keys may contain slashes, so the operation is in the query or the body, never at the end of the path.

extension HTTPCall {
    private static let readParameters: Set<String> = [
        "type", "member", "start", "stop", "min", "max", "offset", "limit", "cursor", "reverse",
    ]

    /// `GET /v1/collections?key=`, for keys that cannot be part of a path.
    func readCollectionByQuery() async throws(HTTPFailure) -> Response {
        let isSparse = try target.flag("sparse")
        try target.check((isSparse ? ["cursor"] : Self.readParameters).union(["consistency", "key", "sparse"]))
        let bytesMax = service.requestLimits.keyBytesMax
        guard let key = target.bytes("key"), service.requestLimits.allows(key: key) else {
            throw .badRequest("give 'key' with at most \(bytesMax) bytes, or use /v1/collections/{key}")
        }
        return try await isSparse ? readSparseString(key) : readCollection(key)
    }

    /// Answers a request for `/v1/collections/` followed by `rest`.
    func answerCollection(at rest: Substring) async throws(HTTPFailure) -> Response {
        switch request.method {
        case .get:
            try target.check(Self.readParameters.union(["consistency"]))
            return try await readCollection(key(rest))
        case .put: return try await replaceCollection(key(rest))
        case .post: return try await changeCollection(key(rest))
        case .delete: return try await delete(key(rest))
        default: throw .notAllowed("GET, PUT, POST, DELETE")
        }
    }

    private func readCollection(_ key: [UInt8]) async throws(HTTPFailure) -> Response {
        let operation = try CollectionOperation(.read, key: key, try queryFields())
        let consistency = try consistency(target)
        let reply = try await read { batch in
            batch.collection(operation.command, operation.arguments, tag: 0, consistency: consistency)
        }
        let answer = try CollectionAnswer(reply, to: operation)
        guard answer.version != 0 else { throw .noSuchKey }
        if let status = try unsent(answer.version, request.headers) {
            return Response(status: status, headers: [.eTag: entityTag(answer.version)])
        }
        return response(.ok, answer)
    }

    private func replaceCollection(_ key: [UInt8]) async throws(HTTPFailure) -> Response {
        try target.check(["ttl"])
        let (condition, expiry) = (try condition(request.headers), try expiry(target))
        let operation = try CollectionOperation(replacing: key, try await bodyFields(), expiry: expiry)
        let answer = try await perform(operation, on: key, if: condition)
        return response(condition == .absent ? .created : .ok, answer)
    }

    private func changeCollection(_ key: [UInt8]) async throws(HTTPFailure) -> Response {
        try target.check([])
        let condition = try condition(request.headers)
        let fields = try await bodyFields()
        let name = try fields.text("op") ?? ""
        guard let kind = CollectionOperation.Kind(rawValue: name), kind != .read, kind != .replace else {
            throw .badRequest("the body: 'op' is '\(name)'; expected add, remove, pop or increment")
        }
        let operation = try CollectionOperation(kind, key: key, fields, otherFields: ["op"])
        return response(.ok, try await perform(operation, on: key, if: condition))
    }

    /// Sends a write; a condition is checked in the same transaction.
    private func perform(
        _ operation: CollectionOperation,
        on key: [UInt8],
        if condition: Condition
    ) async throws(HTTPFailure) -> CollectionAnswer {
        let reply = try await write { batch in
            key.withUnsafeBytes { key in
                batch.add(if: condition, holdsFor: key) {
                    $0.collection(operation.command, operation.arguments, tag: 0)
                }
            }
        }
        return try CollectionAnswer(result(of: reply, if: condition), to: operation)
    }

    private func bodyFields() async throws(HTTPFailure) -> RequestFields {
        try RequestFields(try JSONValue(try await readBody()), "the body", service.requestLimits)
    }

    /// Converts the query parameters of a read to the equivalent JSON fields of a batch operation.
    private func queryFields() throws(HTTPFailure) -> RequestFields {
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
        var response = Response.json(status) { answer.write(to: &$0) }
        if answer.version != 0 { response.headers[.eTag] = entityTag(answer.version) }
        return response
    }
}
