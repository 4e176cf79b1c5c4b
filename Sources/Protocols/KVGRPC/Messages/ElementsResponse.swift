import FoundationEssentials
import KVRequests
import SwiftProtobuf

/// The response to a call on the elements of a collection.
protocol ElementsResponse: Message {
    /// Fills in this response from the command's reply.
    mutating func read(_ reply: OwnedReply, _ plan: ElementsPlan) throws(ServiceError)
}

extension ElementsResponse {
    init(_ reply: borrowing Reply, _ plan: ElementsPlan) throws(GRPCFailure) {
        self.init()
        let reply = try plan.commandReply(in: reply)
        if plan.onlyCreates, (try? CollectionResult(reply)) == .null {
            throw GRPCFailure(conditionFailed: reply.version)
        }
        do throws(ServiceError) {
            try read(reply, plan)
        } catch {
            throw GRPCFailure(error)
        }
    }
}

extension Kv_V1_ReadElementsResponse: ElementsResponse {
    mutating func read(_ reply: OwnedReply, _ plan: ElementsPlan) throws(ServiceError) {
        guard reply.version != 0 else { return }
        found = true
        type = Kv_V1_ValueType(reply.type)
        version = reply.version
        expiresAtMilliseconds = reply.expiresAt
        switch plan.kind {
        case .page:
            guard let page = try CollectionPage(reply) else { return }
            (count, cursor, elements) = (page.count, page.cursor, page.elements.map { Kv_V1_Element($0) })
        case .member(let member):
            if let element = try CollectionResult(reply).element(named: Array(member)) {
                elements = [Kv_V1_Element(element)]
            }
        default: elements = try CollectionResult(reply).messages(of: plan.type)
        }
    }
}

extension Kv_V1_ReplaceElementsResponse: ElementsResponse {
    mutating func read(_ reply: OwnedReply, _ plan: ElementsPlan) throws(ServiceError) {
        count = try CollectionResult(reply).count
        version = reply.version
        expiresAtMilliseconds = reply.expiresAt
    }
}

extension Kv_V1_AddElementsResponse: ElementsResponse {
    mutating func read(_ reply: OwnedReply, _ plan: ElementsPlan) throws(ServiceError) {
        version = reply.version
        count = try CollectionResult(reply).count
    }
}

extension Kv_V1_RemoveElementsResponse: ElementsResponse {
    mutating func read(_ reply: OwnedReply, _ plan: ElementsPlan) throws(ServiceError) {
        removed = try CollectionResult(reply).count
        version = reply.version
    }
}

extension Kv_V1_PopElementsResponse: ElementsResponse {
    mutating func read(_ reply: OwnedReply, _ plan: ElementsPlan) throws(ServiceError) {
        elements = try CollectionResult(reply).messages(of: plan.type)
        version = reply.version
    }
}

extension Kv_V1_IncrementElementResponse: ElementsResponse {
    mutating func read(_ reply: OwnedReply, _ plan: ElementsPlan) throws(ServiceError) {
        switch try CollectionResult(reply) {
        case .integer(let sum): value = sum
        case .score(let sum): number = sum
        case let other: sum = other.bytes?.withUnsafeBytes(ScoreText.read).map { .number($0) }
        }
        version = reply.version
    }
}

extension CollectionResult {
    fileprivate var count: UInt64 { UInt64(clamping: integer ?? 0) }

    fileprivate func messages(of type: ValueType) -> [Kv_V1_Element] {
        (elements(of: type) ?? []).map(Kv_V1_Element.init)
    }
}

extension Kv_V1_Element {
    init(_ element: CollectionElement) {
        self.init()
        member = Data(element.member)
        value = Data(element.value)
        score = element.score
        expiresAtMilliseconds = element.expiresAt
    }
}

extension [Kv_V1_Element] {
    /// An upper bound on the elements' encoded size, both as protobuf and as a service request.
    var byteCount: Int { reduce(0) { $0 + 40 + $1.member.count + $1.value.count } }
}

extension Kv_V1_ValueType {
    init(_ type: ValueType) {
        self =
            switch type {
            case .string: .string
            case .hash: .hash
            case .list: .list
            case .set: .set
            case .sortedSet: .zset
            case .stream: .stream
            }
    }
}
