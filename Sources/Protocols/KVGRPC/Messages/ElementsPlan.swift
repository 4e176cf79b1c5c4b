import FoundationEssentials
import KVRequests
import SwiftProtobuf

/// Describes how to convert the reply to a collection request into a response.
struct ElementsPlan: Sendable {
    enum Kind: Sendable {
        case page
        case member(Data)
        case range
        case replace
        case add
        case remove
        case pop
        case increment
    }

    let kind: Kind
    /// The type that the request named.
    let type: ValueType
    var condition = Condition.none

    var operation: GRPCMetrics.Operation {
        switch kind {
        case .page, .member, .range: .get
        case .replace, .add: .put
        case .remove, .pop: .delete
        case .increment: .increment
        }
    }

    /// Whether this is a replace that requires the key to be absent.
    ///
    /// The command checks that condition itself, so the client needs no read permission.
    var onlyCreates: Bool { if case .replace = kind { condition == .absent } else { false } }

    /// Whether the command is wrapped in a transaction that first checks the condition.
    var isChecked: Bool { condition != .none && !onlyCreates }

    /// Extracts the command's reply, which is the transaction's last reply if a condition was checked.
    func commandReply(in reply: borrowing Reply) throws(GRPCFailure) -> OwnedReply {
        try reply.expectNoFailure()
        var last = isChecked ? nil : OwnedReply(copying: reply)
        if isChecked, reply.outcome == .done, let bytes = reply.value {
            try? ReplyFormat.decode(bytes) { _, inner in last = OwnedReply(copying: inner) }
        }
        // A reused sequence number or token returns the stored reply of an earlier request, which may be of another
        // kind.
        guard let last, last.outcome == .result else {
            throw .badRequest("nothing was changed: this sequence number or token was used for a different request")
        }
        return last
    }

    func response(_ reply: borrowing Reply) throws(GRPCFailure) -> any Message {
        switch kind {
        case .page, .member, .range: try Kv_V1_ReadElementsResponse(reply, self)
        case .replace: try Kv_V1_ReplaceElementsResponse(reply, self)
        case .add: try Kv_V1_AddElementsResponse(reply, self)
        case .remove: try Kv_V1_RemoveElementsResponse(reply, self)
        case .pop: try Kv_V1_PopElementsResponse(reply, self)
        case .increment: try Kv_V1_IncrementElementResponse(reply, self)
        }
    }

    func fill(_ result: inout Kv_V1_BatchResponse.Result, _ reply: borrowing Reply) throws(GRPCFailure) {
        switch kind {
        case .page, .member, .range: result.readElements = try .init(reply, self)
        case .replace: result.replaceElements = try .init(reply, self)
        case .add: result.addElements = try .init(reply, self)
        case .remove: result.removeElements = try .init(reply, self)
        case .pop: result.popElements = try .init(reply, self)
        case .increment: result.incrementElement = try .init(reply, self)
        }
    }

    func fill(_ answer: inout Kv_V1_PipelineResponse.Answer, _ reply: borrowing Reply) throws(GRPCFailure) {
        switch kind {
        case .page, .member, .range: answer.readElements = try .init(reply, self)
        case .replace: answer.replaceElements = try .init(reply, self)
        case .add: answer.addElements = try .init(reply, self)
        case .remove: answer.removeElements = try .init(reply, self)
        case .pop: answer.popElements = try .init(reply, self)
        case .increment: answer.incrementElement = try .init(reply, self)
        }
    }
}
