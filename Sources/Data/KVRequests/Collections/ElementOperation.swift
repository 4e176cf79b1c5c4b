/// An operation of the HTTP or gRPC API on a collection's elements, translated into a command.
///
/// The caller must have refused the types and options for which `ValueType.commands` has no command.
package struct ElementOperation: Sendable {
    /// The maximum number of elements that one request may send or ask for.
    package static let elementsMax = 10_000
    /// How many elements a page has if the request names no limit.
    package static let pageElementsDefault = 100

    package enum Amount: Sendable {
        case whole(Int64)
        case number(Double)
    }

    /// One end of a range of scores.
    package struct Bound: Sendable {
        fileprivate let text: String

        package init(_ score: Double, isExcluded: Bool = false) {
            text = (isExcluded ? "(" : "") + ScoreText.write(score)
        }
    }

    package let command: CollectionCommand
    private let afterKey: [[UInt8]]

    private init(_ command: CollectionCommand?, _ afterKey: [[UInt8]]) {
        guard let command else { preconditionFailure("the type does not offer this operation") }
        (self.command, self.afterKey) = (command, afterKey)
    }

    private init(_ command: CollectionCommand?, words: [String]) { self.init(command, words.map { Array($0.utf8) }) }

    package func arguments(key: [UInt8]) -> [[UInt8]] { [key] + afterKey }

    // MARK: Reads

    package static func page(cursor: UInt64, count: Int) -> Self {
        Self(.page, Array(CollectionPage.arguments(key: [], cursor: cursor, count: count).dropFirst()))
    }

    package static func lookUp(_ member: [UInt8], in type: ValueType) -> Self { Self(type.commands.lookUp, [member]) }

    package static func range(from start: Int64, through stop: Int64, isReversed: Bool, in type: ValueType) -> Self {
        Self(
            isReversed ? type.commands.reversedRangeByIndex : type.commands.rangeByIndex,
            words: [String(start), String(stop)] + (type.traits.hasScores ? ["WITHSCORES"] : [])
        )
    }

    /// A `limit` of nil returns all elements after `offset`.
    package static func range(min: Bound, max: Bound, isReversed: Bool, offset: UInt64, limit: Int?) -> Self {
        let options = ["WITHSCORES", "LIMIT", String(offset), String(limit ?? -1)]
        return isReversed
            ? Self(.zrevrangebyscore, words: [max.text, min.text] + options)
            : Self(.zrangebyscore, words: [min.text, max.text] + options)
    }

    // MARK: Writes

    package static func load(_ load: CollectionLoad) -> Self {
        Self(load.command, Array(load.arguments(key: []).dropFirst()))
    }

    package static func add(_ elements: [CollectionElement], atFirstEnd: Bool, to type: ValueType) -> Self {
        // LPUSH reverses the order of its elements, so they are passed in reverse.
        atFirstEnd
            ? Self(type.commands.addFirst, elements.reversed().map(\.member))
            : load(CollectionLoad(type, elements, mode: .extend, expiry: .keep))
    }

    /// If members can repeat, there must be one member, and all its occurrences are removed.
    package static func remove(_ members: [[UInt8]], from type: ValueType) -> Self {
        Self(type.commands.remove, type.traits.hasDistinctMembers ? members : [Array("0".utf8)] + members)
    }

    package static func pop(_ count: Int, atLastEnd: Bool, from type: ValueType) -> Self {
        Self(atLastEnd ? type.commands.popLast : type.commands.pop, words: [String(count)])
    }

    package static func increment(_ member: [UInt8], by amount: Amount, in type: ValueType) -> Self {
        let (text, onField): (String, CollectionCommand?) =
            switch amount {
            case .whole(let whole): (String(whole), type.commands.increment)
            case .number(let number): (ScoreText.write(number), .hincrbyfloat)
            }
        return type.traits.hasScores
            ? Self(type.commands.increment, [Array(text.utf8), member]) : Self(onField, [member, Array(text.utf8)])
    }
}

extension CollectionResult {
    /// The element in the result of `ElementOperation.lookUp`; nil if it does not exist.
    package func element(named member: [UInt8]) -> CollectionElement? {
        // A set answers 0 or 1. Other types answer with the value or the score, or with null.
        self == .null || self == .integer(0) ? nil : CollectionElement(member, value: bytes ?? [], score: score ?? 0)
    }

    /// The elements in the result of a range or a pop; nil if this is the result of another operation.
    package func elements(of type: ValueType) -> [CollectionElement]? {
        if self == .null { return [] }
        let width = type.traits.valuesPerElement
        guard case .list(let values) = self, values.count.isMultiple(of: width) else { return nil }
        var elements: [CollectionElement] = []
        for index in stride(from: 0, to: values.count, by: width) {
            guard let member = values[index].bytes, let score = type.traits.hasScores ? values[index + 1].score : 0
            else { return nil }
            elements.append(CollectionElement(member, score: score))
        }
        return elements
    }
}
