import HTTPTypes
import Hummingbird
import KVJSON
import KVRequests
import KVService
import NIOCore

extension HTTPCall {
    /// Answers a request for `/v1/kv/` followed by `rest`.
    func answerKey(at rest: Substring) async throws(HTTPFailure) -> Response {
        let takesPost = rest.hasSuffix("/increment") || rest.hasSuffix("/append")
        return switch request.method {
        case .get: try await get(key(rest))
        case .head: try await head(key(rest))
        case .put: try await put(key(rest))
        case .delete: try await delete(key(rest))
        default: throw .notAllowed("GET, HEAD, PUT, DELETE" + (takesPost ? ", POST" : ""))
        }
    }

    /// Percent-decodes a key from the path, exactly once.
    func key(_ raw: Substring) throws(HTTPFailure) -> [UInt8] {
        guard let key = percentDecoded(raw.utf8) else {
            throw .badRequest("invalid percent escape in the key '\(raw)'")
        }
        guard !key.isEmpty else { throw .badRequest("the key is empty") }
        let bytesMax = service.requestLimits.keyBytesMax
        guard service.requestLimits.allows(key: key) else {
            throw .badRequest("the key has \(key.count) bytes; the limit is \(bytesMax)")
        }
        return key
    }

    private func get(_ key: [UInt8]) async throws(HTTPFailure) -> Response {
        try target.check(["consistency"])
        return try await value(of: key, try consistency(target))
    }

    /// Responds with the key's value, or with 304 if the client already has this version.
    func value(of key: [UInt8], _ consistency: Consistency) async throws(HTTPFailure) -> Response {
        let reply =
            if let opened {
                opened
            } else {
                try await read { batch in
                    key.withUnsafeBytes { batch.get($0, tag: 0, consistency: consistency, inParts: true) }
                }
            }
        guard reply.outcome == .found || reply.outcome == .opened else { throw .noSuchKey }
        if let status = try unsent(reply.version, request.headers) {
            return Response(status: status, headers: [.eTag: entityTag(reply.version)])
        }
        let body =
            reply.outcome == .opened
            ? try parts(of: reply, consistency) : ResponseBody(byteBuffer: ByteBuffer(bytes: reply.value ?? []))
        return Response(status: .ok, headers: headers(reply), body: body)
    }

    /// A body that fetches each part of a long string once the client has room for it.
    ///
    /// If a part cannot be read, the connection closes, so the client gets fewer bytes than `Content-Length` says.
    private func parts(of reply: OwnedReply, _ consistency: Consistency) throws(HTTPFailure) -> ResponseBody {
        guard let download = ValueDownload(reply, from: service, consistency: consistency) else {
            throw HTTPFailure(ServiceError(.internalError, "the reply for a long value cannot be decoded"))
        }
        return ResponseBody(contentLength: download.count) { [server, requestID] writer in
            do {
                while let part = try await download.next() { try await writer.write(ByteBuffer(bytes: part)) }
            } catch let error as ServiceError {
                server.noteCutShort(requestID, by: error)
                throw error
            }
            try await writer.finish(nil)
        }
    }

    private func head(_ key: [UInt8]) async throws(HTTPFailure) -> Response {
        try target.check(["consistency"])
        let consistency = try consistency(target)
        let reply = try await read { batch in
            key.withUnsafeBytes { batch.head($0, tag: 0, consistency: consistency) }
        }
        guard reply.outcome == .found else { throw .noSuchKey }
        if let status = try unsent(reply.version, request.headers) {
            return Response(status: status, headers: [.eTag: entityTag(reply.version)])
        }
        var response = Response(status: .ok, headers: headers(reply))
        response.headers[.kvType] = reply.type.name
        // A collection reports length 0. Without Content-Length, the server would end the response with an empty chunk.
        response.headers[.contentLength] = reply.type == .string ? String(reply.integer) : "0"
        if reply.type != .string { response.headers[.contentType] = nil }
        return response
    }

    private func put(_ key: [UInt8]) async throws(HTTPFailure) -> Response {
        try target.check(["ttl", "return"])
        let condition = try condition(request.headers)
        let expiry = try expiry(target)
        let returnsPrevious = try returnsPrevious()
        let flags: RequestFlags = returnsPrevious ? .returnPrevious : []
        let reply = try await write(bodyTo: key) { batch, key, value in
            batch.put(key, value, tag: 0, condition: condition, expiry: expiry, flags: flags)
        }
        guard reply.outcome != .conditionFailed else { throw preconditionFailed(reply) }
        // The key is known to be new in two cases: the condition required it to be absent, or the client asked for the
        // previous value and there was none.
        let isNew = condition == .absent || (returnsPrevious && reply.value == nil)
        var response = Response.json(isNew ? .created : .ok) {
            $0.receipt(reply.version, expiresAt: reply.expiresAt)
            if returnsPrevious { $0.previous(reply.value) }
        }
        response.headers[.eTag] = entityTag(reply.version)
        return response
    }

    func append(_ key: [UInt8]) async throws(HTTPFailure) -> Response {
        try target.check([])
        let condition = try condition(request.headers)
        let reply = try await write(bodyTo: key) { batch, key, suffix in
            batch.add(if: condition, holdsFor: key) { $0.append(key, suffix, tag: 0) }
        }
        let result = try result(of: reply, if: condition)
        var response = Response.json {
            $0.field("length", result.integer)
            $0.field("version", String(result.version))
        }
        response.headers[.eTag] = entityTag(result.version)
        return response
    }

    func delete(_ key: [UInt8]) async throws(HTTPFailure) -> Response {
        try target.check(["must_exist", "return"])
        let returnsPrevious = try returnsPrevious()
        let mustExist = try target.flag("must_exist")
        let condition = try condition(request.headers)
        guard condition != .absent else { throw .badRequest("If-None-Match is not supported for DELETE") }
        let flags: RequestFlags = returnsPrevious ? .returnPrevious : []
        let reply = try await write { batch in
            key.withUnsafeBytes { batch.delete($0, tag: 0, condition: condition, flags: flags) }
        }
        if reply.outcome == .conditionFailed { throw preconditionFailed(reply) }
        if reply.outcome == .absent && mustExist { throw .noSuchKey }
        guard returnsPrevious else { return Response(status: .noContent) }
        return .json { $0.previous(reply.value) }
    }

    func increment(_ key: [UInt8]) async throws(HTTPFailure) -> Response {
        try target.check(["by"])
        var amount: Int64 = 1
        if let text = target.text("by") {
            guard let number = Int64(text) else {
                throw .badRequest("'by' is '\(text)'; expected a 64-bit integer")
            }
            amount = number
        }
        if request.headers[.transferEncoding] != nil || (request.headers[.contentLength] ?? "0") != "0" {
            throw .badRequest("an increment takes no body; pass the amount as ?by=")
        }
        let by = amount
        let reply = try await write { batch in
            key.withUnsafeBytes { batch.increment($0, by: by, tag: 0) }
        }
        var response = Response.json {
            $0.field("value", reply.integer)
            $0.field("version", String(reply.version))
        }
        response.headers[.eTag] = entityTag(reply.version)
        return response
    }

    private func returnsPrevious() throws(HTTPFailure) -> Bool {
        switch target.text("return") {
        case nil: return false
        case "previous": return true
        case let other?: throw .badRequest("'return' is '\(other)'; expected 'previous'")
        }
    }

    private func headers(_ reply: OwnedReply) -> HTTPFields {
        var headers: HTTPFields = [.contentType: "application/octet-stream", .eTag: entityTag(reply.version)]
        if reply.expiresAt != 0 { headers[.expiresAt] = String(reply.expiresAt) }
        return headers
    }

    /// The reply to a write that was added with `RequestBatch.add(if:holdsFor:_:)`.
    func result(of reply: OwnedReply, if condition: Condition) throws(HTTPFailure) -> OwnedReply {
        guard condition != .none else { return reply }
        guard reply.outcome != .conditionFailed else { throw preconditionFailed(reply) }
        guard let result = reply.transactionReplies(from: 1).first else { throw .sequenceReused }
        return result
    }

    private func preconditionFailed(_ reply: OwnedReply) -> HTTPFailure {
        let now = reply.version == 0 ? "the key is absent" : "the key has version \(reply.version)"
        var failure = HTTPFailure(.preconditionFailed, "precondition_failed", "nothing was changed: \(now)")
        if reply.version != 0 { failure.headers.append((.eTag, entityTag(reply.version))) }
        return failure
    }
}

extension RequestBatch {
    /// Adds a write to `key` that has no condition of its own; `condition` is checked in the same transaction.
    mutating func add(if condition: Condition, holdsFor key: UnsafeRawBufferPointer, _ fill: (inout Self) -> Void) {
        guard condition != .none else { return fill(&self) }
        check(key, condition, tag: 0)
        fill(&self)
        // Both requests have the same key, so they can be joined.
        _ = joinAsTransaction(from: 0, flags: .allOrNothing, tag: 0)
    }
}

extension HTTPFailure {
    /// The error for reading an absent key.
    static let noSuchKey = HTTPFailure(.notFound, "key_not_found", "there is no such key")
}

extension JSONText {
    /// Writes the key's version, and its expiry if it has one.
    mutating func receipt(_ version: UInt64, expiresAt: UInt64) {
        field("version", String(version))
        if expiresAt != 0 { field("expiresAt", expiresAt) }
    }

    /// Writes the previous value, or null.
    fileprivate mutating func previous(_ value: [UInt8]?) {
        if let value { bytes("previous", value) } else { null("previous") }
    }
}

extension HTTPField.Name {
    /// `Kv-Expires-At`: when the key expires, in milliseconds since 1970.
    static let expiresAt = field("kv-expires-at")
    /// `Kv-Type`: the type of the key's value.
    static let kvType = field("kv-type")
}
