import KVJSON
import KVRequests

/// The result of a `CollectionOperation`, ready to be written as JSON.
struct CollectionAnswer {
    private enum Content {
        case page(CollectionPage)
        case elements(ValueType, [CollectionElement])
        case integer(name: String, Int64)
        case sum(Double)
        /// A page was requested, but the key is absent.
        case nothing
    }

    /// The key's version after the operation; 0 if the key is absent.
    let version: UInt64
    private let expiresAt: UInt64
    private let content: Content

    /// Decodes the reply to an operation.
    /// - Throws: 413 if the reply is too long; 400 if it is the reply that a session stored for another request.
    init(_ reply: OwnedReply, to operation: CollectionOperation) throws(HTTPFailure) {
        guard reply.outcome == .result else { throw .sequenceReused }
        let decoded: Content?
        do throws(ServiceError) {
            decoded = try Self.content(of: reply, operation.shape)
        } catch {
            throw error.code == .tooLarge ? HTTPFailure(error) : .sequenceReused
        }
        guard let decoded else { throw .sequenceReused }
        (version, expiresAt, content) = (reply.version, reply.expiresAt, decoded)
    }

    /// Nil if the result does not have the expected shape.
    private static func content(
        of reply: OwnedReply,
        _ shape: CollectionOperation.Shape
    ) throws(ServiceError) -> Content? {
        if case .page = shape { return try CollectionPage(reply).map(Content.page) ?? .nothing }
        switch (shape, try CollectionResult(reply)) {
        case (.element(let type, let member), let result):
            return .elements(type, result.element(named: member).map { [$0] } ?? [])
        case (.elements(let type), let result): return result.elements(of: type).map { .elements(type, $0) }
        case (.count, .integer(let count)): return .integer(name: "count", count)
        case (.removed, .integer(let count)): return .integer(name: "removed", count)
        case (.number, .integer(let sum)): return .integer(name: "number", sum)
        case (.number, .score(let sum)): return .sum(sum)
        case (.number, .bytes(let text)): return text.withUnsafeBytes(ScoreText.read).map(Content.sum)
        default: return nil
        }
    }

    /// Writes the fields into an object.
    func write(to json: inout JSONText) {
        json.receipt(version, expiresAt: expiresAt)
        switch content {
        case .page(let page):
            json.field("type", page.type.name)
            json.field("count", page.count)
            json.elements(page.elements, of: page.type)
            json.field("hasMore", page.cursor != 0)
            if page.cursor == 0 { json.null("cursor") } else { json.field("cursor", String(page.cursor)) }
        case .elements(let type, let elements):
            json.field("type", type.name)
            json.elements(elements, of: type)
        case .integer(let name, let number): json.field(name, number)
        case .sum(let sum): json.score("number", sum)
        case .nothing: break
        }
    }
}

extension JSONText {
    fileprivate mutating func elements(_ elements: [CollectionElement], of type: ValueType) {
        key("elements")
        array(elements) { json, element in
            json.object {
                $0.bytes("member", element.member)
                if type.traits.hasValues { $0.bytes("value", element.value) }
                if type.traits.hasScores { $0.score("score", element.score) }
                if element.expiresAt != 0 { $0.field("expiresAt", element.expiresAt) }
            }
        }
    }

    /// Writes a score; infinity becomes the string `inf` or `-inf`, because JSON numbers cannot represent it.
    fileprivate mutating func score(_ name: String, _ score: Double) {
        if score.isFinite { field(name, number: ScoreText.write(score)) } else { field(name, ScoreText.write(score)) }
    }
}

extension HTTPFailure {
    /// The error for a reused sequence number, which made the session replay the reply to a different request.
    static let sequenceReused = HTTPFailure.badRequest(
        "nothing was changed: the session already used this sequence number for a different request"
    )
}
