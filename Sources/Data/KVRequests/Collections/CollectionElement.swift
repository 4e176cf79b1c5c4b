// HTTP, gRPC, DUMP and RESTORE read and write values of every type as sequences of elements.

/// One element of a collection; a string counts as one element.
package struct CollectionElement: Equatable, Sendable {
    /// The element's name or content, depending on the value's type.
    ///
    /// It is a hash's field, a member of a set or sorted set, a list's element, or the bytes of a string.
    package var member: [UInt8]
    /// The value of a hash field.
    ///
    /// For a stream, `member` and `value` together encode a `StreamItem`.
    package var value: [UInt8]
    /// The score in a sorted set.
    package var score: Double
    /// When a hash's field expires, in milliseconds since 1970; 0 for never.
    package var expiresAt: UInt64

    package init(_ member: [UInt8], value: [UInt8] = [], score: Double = 0, expiresAt: UInt64 = 0) {
        self.member = member
        self.value = value
        self.score = score
        self.expiresAt = expiresAt
    }
}

/// The result of `CollectionCommand.page`.
///
/// A field or member that exists during the whole iteration is returned exactly once. Lists and streams are paged by
/// index, so their pages are consistent only if the key's version does not change.
package struct CollectionPage: Equatable, Sendable {
    /// The approximate maximum size of a page.
    ///
    /// It does not apply if the request asks for the whole value, with a count of 0.
    package static let bytesMax = 1 << 20

    package var type: ValueType
    /// The number of elements in the whole value.
    package var count: UInt64
    /// The cursor of the next page; 0 after the last page.
    package var cursor: UInt64
    /// The page's elements.
    ///
    /// The requested count is only a hint, so there may be more elements, or none.
    package var elements: [CollectionElement] = []

    /// Builds the arguments of the command that reads a page; pass a cursor of 0 for the first page.
    package static func arguments(key: [UInt8], cursor: UInt64, count: Int) -> [[UInt8]] {
        [key, Array(String(cursor).utf8), Array(String(count).utf8)]
    }

    /// Decodes a reply; nil if the key is absent.
    package init?(_ reply: OwnedReply) throws(ServiceError) {
        guard let parts = try CollectionResult(reply).values else { return nil }
        guard parts.count == 3, let count = parts[0].integer, let cursor = parts[1].integer,
            let values = parts[2].values, values.count.isMultiple(of: reply.type.traits.valuesPerElement)
        else { throw ServiceError(.internalError, "the page of a collection cannot be read") }
        (type, self.count, self.cursor) = (reply.type, UInt64(clamping: count), UInt64(clamping: cursor))
        for index in stride(from: 0, to: values.count, by: type.traits.valuesPerElement) {
            var element = CollectionElement(values[index].bytes ?? [])
            if type.traits.hasScores { element.score = values[index + 1].score ?? 0 }
            if type.traits.hasValues { element.value = values[index + 1].bytes ?? [] }
            if type.traits.hasFields { element.expiresAt = UInt64(clamping: values[index + 2].integer ?? 0) }
            elements.append(element)
        }
    }
}

/// The arguments of `CollectionCommand.load`.
///
/// The command returns the number of elements in the value after loading.
package struct CollectionLoad: Sendable {
    /// How to handle a key that already exists.
    package enum Mode: String, Sendable {
        /// If the key exists, nothing is written and the result is null.
        case create
        /// The old value is dropped, whatever its type.
        case replace
        /// The elements are added to the old value, which must have the same type.
        case extend
    }

    package var type: ValueType
    package var mode: Mode
    package var expiry: Expiry
    package var elements: [CollectionElement]

    package init(_ type: ValueType, _ elements: [CollectionElement], mode: Mode, expiry: Expiry) {
        self.type = type
        self.elements = elements
        self.mode = mode
        self.expiry = expiry
    }

    package var command: CollectionCommand { type.commands.load }

    package func arguments(key: [UInt8]) -> [[UInt8]] {
        var arguments = [key] + ([type.name, mode.rawValue] + expiry.words).map { Array($0.utf8) }
        for element in elements {
            arguments.append(element.member)
            if type.traits.hasScores { arguments.append(Array(ScoreText.write(element.score).utf8)) }
            if type.traits.hasValues { arguments.append(element.value) }
            if type.traits.hasFields { arguments.append(Array(String(element.expiresAt).utf8)) }
        }
        return arguments
    }
}

extension Expiry {
    /// The arguments `expiry-kind milliseconds` of an internal command.
    package var words: [String] {
        switch self {
        case .none: ["none", "0"]
        case .keep: ["keep", "0"]
        case .after(let milliseconds): ["in", String(milliseconds)]
        case .at(let milliseconds): ["at", String(milliseconds)]
        }
    }
}
