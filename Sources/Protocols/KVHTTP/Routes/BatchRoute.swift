import HTTPTypes
import Hummingbird
import KVBase
import KVJSON
import KVRequests
import KVService

// POST /v1/batch: conditions and operations on keys of one slot, applied atomically.
//
//   {"conditions": [{"keyUtf8": "a", "ifVersion": "7"}, {"keyUtf8": "b", "ifAbsent": true}],
//    "operations": [{"op": "put", "keyUtf8": "a", "valueUtf8": "1", "ttl": "30s"}, {"op": "get", "key": "Yg=="}]}
//
// Keys and values are base64, or text with the suffix Utf8, as in responses.

extension HTTPCall {
    func batch() async throws(HTTPFailure) -> Response {
        try target.check([])
        let plan = try BatchPlan(try JSONValue(try await readBody()), service.requestLimits, service.stringPolicy)
        let reply = try await write { $0 = plan.batch($0) }
        if reply.outcome == .conditionFailed { throw plan.failure(reply) }
        let results = reply.transactionReplies(from: plan.conditionCount)
        guard results.count == plan.names.count else {
            // The session replayed the reply to an earlier request with this sequence number.
            throw .badRequest(
                "the batch was not applied: the session already used this sequence number for a different request"
            )
        }
        var answers: [Int: CollectionAnswer] = [:]
        for (index, operation) in plan.collections {
            answers[index] = try CollectionAnswer(results[index], to: operation)
        }
        return .json {
            $0.key("results")
            $0.array(results.indices) { json, index in
                guard let answer = answers[index] else {
                    return results[index].write(to: &json, after: plan.names[index])
                }
                json.object {
                    $0.field("op", plan.names[index])
                    if plan.names[index] == "read" { $0.field("found", answer.version != 0) }
                    answer.write(to: &$0)
                }
            }
        }
    }
}

extension OwnedReply {
    /// Returns the replies to a transaction's requests, from index `start` on.
    func transactionReplies(from start: Int) -> [OwnedReply] {
        var replies: [OwnedReply] = []
        (value ?? []).withUnsafeBytes { bytes in
            // Decoding should not fail, because the service encoded these bytes. Callers check for missing replies.
            try? ReplyFormat.decode(bytes) { tag, reply in
                if tag >= start { replies.append(OwnedReply(copying: reply)) }
            }
        }
        return replies
    }

    fileprivate func write(to json: inout JSONText, after operation: String) {
        json.object {
            $0.field("op", operation)
            $0.field("version", String(version))
            if expiresAt != 0 { $0.field("expiresAt", expiresAt) }
            switch outcome {
            case .found:
                $0.field("found", true)
                if let value { $0.bytes("value", value) }
            case .absent: $0.field("found", false)
            case .number: $0.field("number", integer)
            default: if let value { $0.bytes("previous", value) }
            }
        }
    }
}

/// A parsed batch, whose requests form one transaction.
private struct BatchPlan {
    private(set) var conditionCount = 0
    /// The `op` of each operation.
    private(set) var names: [String] = []
    /// The operations on collections, by their index.
    private(set) var collections: [Int: CollectionOperation] = [:]
    private var requests = RequestBatch()

    init(_ json: JSONValue, _ limits: RequestLimits, _ strings: StringPolicy) throws(HTTPFailure) {
        requests.strings = strings
        guard case .object(let members) = json else { throw .badRequest("a batch must be a JSON object") }
        for name in members.keys.ordered() where name != "conditions" && name != "operations" {
            throw .badRequest("unknown field '\(name)'; allowed: conditions, operations")
        }
        for (index, condition) in try Self.list(members["conditions"], "conditions").enumerated() {
            try add(condition: RequestFields(condition, "condition \(index)", limits))
            conditionCount += 1
        }
        for (index, operation) in try Self.list(members["operations"], "operations").enumerated() {
            try add(operation: RequestFields(operation, "operation \(index)", limits))
        }
        let count = requests.items.count
        guard (1...SessionLimits.transactionRequestsMax).contains(count) else {
            throw .badRequest(
                "a batch must have 1 to \(SessionLimits.transactionRequestsMax) conditions and operations"
            )
        }
        guard Set(requests.items.map(\.slot)).count == 1 else {
            throw .badRequest("the keys of a batch must share one slot: give them the same {tag}")
        }
    }

    /// Joins the requests into one transaction, and copies `redirects` from `settings`.
    func batch(_ settings: RequestBatch) -> RequestBatch {
        var batch = requests
        batch.redirects = settings.redirects
        // Combining the requests into a transaction cannot fail, because all keys are in one slot.
        _ = batch.joinAsTransaction(from: 0, flags: .allOrNothing, tag: 0)
        return batch
    }

    /// The 409 error for the condition or operation that failed.
    func failure(_ reply: OwnedReply) -> HTTPFailure {
        let index = Int(reply.integer)
        let isCondition = index < conditionCount
        let what = isCondition ? "condition \(index)" : "operation \(index - conditionCount)"
        let now = reply.version == 0 ? "the key is absent" : "the key has version \(reply.version)"
        var failure = HTTPFailure(.conflict, "condition_failed", "nothing was changed: \(what) does not hold, \(now)")
        failure.details = [(isCondition ? "condition" : "operation", isCondition ? index : index - conditionCount)]
        return failure
    }

    private static func list(_ value: JSONValue?, _ name: String) throws(HTTPFailure) -> [JSONValue] {
        switch value {
        case nil: return []
        case .array(let elements): return elements
        default: throw .badRequest("'\(name)' must be an array")
        }
    }

    private mutating func add(condition member: RequestFields) throws(HTTPFailure) {
        try member.check(["key", "keyUtf8", "ifVersion", "ifAbsent", "ifPresent"])
        let condition = try member.condition()
        guard condition != .none else {
            throw .badRequest("\(member.location) can have only one of ifVersion, ifAbsent and ifPresent")
        }
        try member.key().withUnsafeBytes { requests.check($0, condition, tag: 0) }
    }

    private mutating func add(operation member: RequestFields) throws(HTTPFailure) {
        let name = try member.text("op") ?? ""
        let key = try member.key()
        let known: Set<String> = ["op", "key", "keyUtf8"]
        if let kind = CollectionOperation.Kind(rawValue: name), kind != .increment || member.has("type") {
            let operation = try CollectionOperation(kind, key: key, member, otherFields: known)
            requests.collection(operation.command, operation.arguments, tag: 0)
            collections[names.count] = operation
            return names.append(name)
        }
        switch name {
        case "get":
            try member.check(known)
            key.withUnsafeBytes { requests.get($0, tag: 0) }
        case "put":
            try member.check(
                known.union(["value", "valueUtf8", "ttl", "return", "ifVersion", "ifAbsent", "ifPresent"])
            )
            let (value, condition) = (try member.value(), try member.condition())
            let expiry = try member.expiry() ?? .none
            let flags: RequestFlags = try member.returnsPrevious() ? .returnPrevious : []
            key.withUnsafeBytes { key in
                value.withUnsafeBytes {
                    requests.put(key, $0, tag: 0, condition: condition, expiry: expiry, flags: flags)
                }
            }
        case "delete":
            try member.check(known.union(["return", "ifVersion", "ifPresent"]))
            let condition = try member.condition()
            let flags: RequestFlags = try member.returnsPrevious() ? .returnPrevious : []
            key.withUnsafeBytes { requests.delete($0, tag: 0, condition: condition, flags: flags) }
        case "increment":
            try member.check(known.union(["by"]))
            let amount = try member.amount()
            key.withUnsafeBytes { requests.increment($0, by: amount, tag: 0) }
        case "append":
            try member.check(known.union(["value", "valueUtf8"]))
            let value = try member.value()
            key.withUnsafeBytes { key in value.withUnsafeBytes { requests.append(key, $0, tag: 0) } }
        case "expire":
            try member.check(known.union(["ttl"]))
            let expiry = try member.expiry() ?? .none
            key.withUnsafeBytes { requests.expire($0, expiry, tag: 0) }
        default:
            throw .badRequest(
                "\(member.location): 'op' is '\(name)'; expected get, put, delete, increment, append or expire, "
                    + "or for a collection read, replace, add, remove or pop"
            )
        }
        names.append(name)
    }
}
