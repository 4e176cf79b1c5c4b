// A whole stream as a series of items, for export, import, DUMP and RESTORE. docs/formats/streams.md
//
//   member     value, as words of the form `length:bytes,`
//   an id      field, value, field, value…
//   state      last id, last deleted id, entries added
//   group      name, last delivered id, entries read or -1
//   consumer   group, name, seen at, active at or 0
//   pending    group, consumer, id, delivered at, deliveries

/// The id of an entry of a stream.
package struct StreamID: Hashable, Comparable, Sendable, CustomStringConvertible {
    package var milliseconds: UInt64
    package var sequence: UInt64

    package static let zero = StreamID(0, 0)
    package static let max = StreamID(.max, .max)

    package init(_ milliseconds: UInt64, _ sequence: UInt64) {
        self.milliseconds = milliseconds
        self.sequence = sequence
    }

    /// Parses `milliseconds-sequence`, or milliseconds alone.
    package init?(text: ArraySlice<UInt8>, missingSequence: UInt64 = 0) {
        guard text.count < 128 else { return nil }
        let parts = text.split(separator: UInt8(ascii: "-"), maxSplits: 1, omittingEmptySubsequences: false)
        guard let milliseconds = UInt64(digits: parts[0]),
            let sequence = parts.count == 1 ? missingSequence : UInt64(digits: parts[1])
        else { return nil }
        self.init(milliseconds, sequence)
    }

    package var description: String { "\(milliseconds)-\(sequence)" }

    /// The id immediately after this one; nil if this is the largest id.
    package var next: StreamID? {
        self == .max ? nil : StreamID(sequence == .max ? milliseconds + 1 : milliseconds, sequence &+ 1)
    }

    /// The id immediately before this one; nil if this is the smallest id, `0-0`.
    package var previous: StreamID? {
        self == .zero ? nil : StreamID(sequence == 0 ? milliseconds - 1 : milliseconds, sequence &- 1)
    }

    package static func < (a: Self, b: Self) -> Bool { (a.milliseconds, a.sequence) < (b.milliseconds, b.sequence) }
}

/// One part of a stream; times are in milliseconds since 1970.
package enum StreamItem: Equatable, Sendable {
    /// A stream entry; its `fields` array alternates between names and values, and has at least one pair.
    case entry(StreamID, fields: [ArraySlice<UInt8>])
    case state(lastID: StreamID, lastDeletedID: StreamID, addedCount: Int64)
    /// A consumer group; `readCount` is the number of entries that it has read, or nil if unknown.
    case group(ArraySlice<UInt8>, lastID: StreamID, readCount: Int64?)
    /// A consumer in a consumer group; `activeAt` is 0 if no entry was ever delivered to the consumer.
    case consumer(ArraySlice<UInt8>, group: ArraySlice<UInt8>, seenAt: Int64, activeAt: Int64)
    case pending(StreamID, group: ArraySlice<UInt8>, consumer: ArraySlice<UInt8>, deliveredAt: Int64, deliveries: Int64)

    /// Decodes an item from a member and a value; nil if they are malformed.
    package init?(member: ArraySlice<UInt8>, value: ArraySlice<UInt8>) {
        guard let words = Self.words(in: value) else { return nil }
        func id(_ index: Int) -> StreamID? { StreamID(text: words[index]) }
        func number(_ index: Int) -> Int64? { UInt64(digits: words[index]).flatMap(Int64.init(exactly:)) }
        switch (String(decoding: member.prefix(16), as: UTF8.self), words.count) {
        case ("state", 3):
            guard let last = id(0), let deleted = id(1), let added = number(2) else { return nil }
            self = .state(lastID: last, lastDeletedID: deleted, addedCount: added)
        case ("group", 3):
            guard let last = id(1), number(2) != nil || words[2].elementsEqual("-1".utf8) else { return nil }
            self = .group(words[0], lastID: last, readCount: number(2))
        case ("consumer", 4):
            guard let seen = number(2), let active = number(3) else { return nil }
            self = .consumer(words[1], group: words[0], seenAt: seen, activeAt: active)
        case ("pending", 5):
            guard let id = id(2), let time = number(3), let count = number(4) else { return nil }
            self = .pending(id, group: words[0], consumer: words[1], deliveredAt: time, deliveries: count)
        default:
            guard let id = StreamID(text: member), id != .zero, !words.isEmpty, words.count.isMultiple(of: 2) else {
                return nil
            }
            self = .entry(id, fields: words)
        }
    }

    package var encoded: (member: [UInt8], value: [UInt8]) {
        func word(_ value: some CustomStringConvertible) -> ArraySlice<UInt8> { ArraySlice(value.description.utf8) }
        let (member, words): (String, [ArraySlice<UInt8>]) =
            switch self {
            case .entry(let id, let fields): (id.description, fields)
            case .state(let last, let deleted, let added): ("state", [word(last), word(deleted), word(added)])
            case .group(let name, let last, let read): ("group", [name, word(last), word(read ?? -1)])
            case .consumer(let name, let group, let seen, let active):
                ("consumer", [group, name, word(seen), word(active)])
            case .pending(let id, let group, let consumer, let time, let count):
                ("pending", [group, consumer, word(id), word(time), word(count)])
            }
        var value: [UInt8] = []
        for word in words {
            value += "\(word.count):".utf8
            value += word
            value.append(UInt8(ascii: ","))
        }
        return (Array(member.utf8), value)
    }

    private static func words(in value: ArraySlice<UInt8>) -> [ArraySlice<UInt8>]? {
        var (rest, words) = (value, [ArraySlice<UInt8>]())
        while !rest.isEmpty {
            guard let colon = rest.prefix(12).firstIndex(of: UInt8(ascii: ":")),
                let count = UInt64(digits: rest[..<colon]), count < rest.endIndex - colon - 1
            else { return nil }
            let end = colon + 1 + Int(count)
            guard rest[end] == UInt8(ascii: ",") else { return nil }
            words.append(rest[(colon + 1)..<end])
            rest = rest[(end + 1)...]
        }
        return words
    }
}

extension UInt64 {
    fileprivate init?(digits: ArraySlice<UInt8>) { self.init(String(decoding: digits, as: UTF8.self)) }
}
