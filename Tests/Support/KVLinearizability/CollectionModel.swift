/// A reply to a command on a collection, in the shapes that Redis uses.
package enum CollectionReply: Hashable, Sendable, CustomStringConvertible {
    case null
    case integer(Int64)
    case text(String)
    case score(Double)
    case list([CollectionReply])

    static func count(_ count: Int) -> CollectionReply { .integer(Int64(count)) }
    static func flag(_ isSet: Bool) -> CollectionReply { .integer(isSet ? 1 : 0) }

    package var description: String {
        switch self {
        case .null: "null"
        case .integer(let number): "\(number)"
        case .text(let text): "\"\(text)\""
        case .score(let score): "\(score)"
        case .list(let replies): "\(replies)"
        }
    }
}

/// A model in which the state and the call determine the reply.
package protocol CollectionModel: SequentialModel where Result == CollectionReply {
    /// Carries out a call, and returns the correct reply.
    func apply(_ call: Call, to state: inout State) -> CollectionReply

    /// Whether a client's reply means the same as the one that `apply` returned.
    func matches(_ reply: CollectionReply, expected: CollectionReply) -> Bool
}

extension CollectionModel {
    package func matches(_ reply: CollectionReply, expected: CollectionReply) -> Bool { reply == expected }

    package func step(_ state: State, _ call: Call, _ result: CollectionReply?) -> State? {
        var next = state
        let expected = apply(call, to: &next)
        return result.map { matches($0, expected: expected) } ?? true ? next : nil
    }
}
