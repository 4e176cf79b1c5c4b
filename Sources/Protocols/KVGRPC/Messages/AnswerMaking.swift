import FoundationEssentials
import KVBase
import KVRequests
import SwiftProtobuf

// Converts the service's replies to messages. Each value is copied only once.

extension Kv_V1_GetResponse {
    init(_ reply: borrowing Reply) throws(GRPCFailure) {
        self.init()
        try reply.expectNoFailure()
        guard reply.outcome == .found else { return }
        found = true
        version = reply.version
        expiresAtMilliseconds = reply.expiresAt
        guard reply.type == .string else {
            type = Kv_V1_ValueType(reply.type)
            return
        }
        length = UInt64(clamping: reply.integer)
        if let bytes = reply.value {
            value = Data(bytes)
            length = UInt64(bytes.count)
        }
    }
}

extension Kv_V1_PutResponse {
    init(_ reply: borrowing Reply) throws(GRPCFailure) {
        self.init()
        try reply.expectNoFailure()
        version = reply.version
        expiresAtMilliseconds = reply.expiresAt
        if let bytes = reply.value { previous = Data(bytes) }
    }
}

extension Kv_V1_DeleteResponse {
    init(_ reply: borrowing Reply) throws(GRPCFailure) {
        self.init()
        try reply.expectNoFailure()
        existed = reply.outcome == .done
        if let bytes = reply.value { previous = Data(bytes) }
    }
}

extension Kv_V1_IncrementResponse {
    init(_ reply: borrowing Reply) throws(GRPCFailure) {
        self.init()
        try reply.expectNoFailure()
        value = reply.integer
        version = reply.version
    }
}

extension Kv_V1_AppendResponse {
    init(_ reply: borrowing Reply) throws(GRPCFailure) {
        self.init()
        try reply.expectNoFailure()
        length = UInt64(clamping: reply.integer)
        version = reply.version
    }
}

extension Kv_V1_ExpireResponse {
    init(_ reply: borrowing Reply) throws(GRPCFailure) {
        self.init()
        try reply.expectNoFailure()
        existed = reply.outcome == .number
        version = reply.version
    }
}

/// Describes how to split a batch's single reply into results.
struct BatchPlan: Sendable {
    let conditionCount: Int
    let operations: [Asked]

    func response(_ reply: borrowing Reply) throws(GRPCFailure) -> Kv_V1_BatchResponse {
        if reply.outcome == .conditionFailed { throw failure(reply) }
        try reply.expectNoFailure()
        var response = Kv_V1_BatchResponse()
        response.results.reserveCapacity(operations.count)
        if let bytes = reply.value {
            // Decoding should not fail, because the service encoded these bytes. The check below catches missing
            // results.
            try? ReplyFormat.decode(bytes) { tag, reply in
                let index = Int(clamping: tag) - conditionCount
                guard operations.indices.contains(index) else { return }
                if let result = try? Self.result(of: operations[index], reply) { response.results.append(result) }
            }
        }
        guard response.results.count == operations.count else {
            throw GRPCFailure(ServiceError(.internalError, "the batch was applied, but its results cannot be read"))
        }
        return response
    }

    private static func result(
        of asked: Asked,
        _ reply: borrowing Reply
    ) throws(GRPCFailure) -> Kv_V1_BatchResponse.Result {
        var result = Kv_V1_BatchResponse.Result()
        switch asked {
        case .get: result.get = try .init(reply)
        case .put: result.put = try .init(reply)
        case .delete: result.delete = try .init(reply)
        case .increment: result.increment = try .init(reply)
        case .append: result.append = try .init(reply)
        case .expire: result.expire = try .init(reply)
        case .elements(let plan): try plan.fill(&result, reply)
        case .batch: throw GRPCFailure(ServiceError(.internalError, "batches cannot be nested"))
        }
        return result
    }

    private func failure(_ reply: borrowing Reply) -> GRPCFailure {
        let index = Int(clamping: reply.integer)
        let isCondition = index < conditionCount
        let (name, number) =
            isCondition ? ("condition", index) : ("operation", index - conditionCount)
        var failure = GRPCFailure(conditionFailed: reply.version, "\(name) \(number) does not hold, ")
        failure.metadata[name] = String(number)
        return failure
    }
}

extension Asked {
    /// Encodes the reply as the response to a unary call.
    func message(_ reply: borrowing Reply) throws(GRPCFailure) -> [UInt8] {
        switch self {
        case .get: try Self.encoded(Kv_V1_GetResponse(reply))
        case .put: try Self.encoded(Kv_V1_PutResponse(reply))
        case .delete: try Self.encoded(Kv_V1_DeleteResponse(reply))
        case .increment: try Self.encoded(Kv_V1_IncrementResponse(reply))
        case .append: try Self.encoded(Kv_V1_AppendResponse(reply))
        case .expire: try Self.encoded(Kv_V1_ExpireResponse(reply))
        case .batch(let plan): try Self.encoded(plan.response(reply))
        case .elements(let plan): try Self.encoded(plan.response(reply))
        }
    }

    private static func encoded(_ message: some Message) throws(GRPCFailure) -> [UInt8] {
        do { return try message.serializedBytes() } catch {
            throw GRPCFailure(ServiceError(.internalError, "cannot encode the response: \(error)"))
        }
    }

    /// Puts the answer into a pipeline's message.
    func fill(_ answer: inout Kv_V1_PipelineResponse.Answer, _ reply: borrowing Reply) throws(GRPCFailure) {
        switch self {
        case .get: answer.get = try .init(reply)
        case .put: answer.put = try .init(reply)
        case .delete: answer.delete = try .init(reply)
        case .increment: answer.increment = try .init(reply)
        case .append: answer.append = try .init(reply)
        case .expire: answer.expire = try .init(reply)
        case .batch(let plan): answer.batch = try plan.response(reply)
        case .elements(let plan): try plan.fill(&answer, reply)
        }
    }
}

extension Reply {
    /// - Throws: the reply's error, if it is a failure.
    func expectNoFailure() throws(GRPCFailure) {
        switch outcome {
        case .failed:
            throw GRPCFailure(error ?? ServiceError(.internalError, "a request failed without a reason"))
        case .conditionFailed: throw GRPCFailure(conditionFailed: version)
        default: return
        }
    }
}
