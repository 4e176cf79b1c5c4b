package import KVBase

// The writers pull a value from these interfaces piece by piece, so a value need not fit in memory. RDB states every
// count before the items that it counts, so a source must not change while it is written.

/// A string that may be too long to hold in memory.
package protocol StringSource {
    var length: Int { get }
    /// Passes all bytes to `body` in order, in pieces of at most `pieceBytes`.
    func forEachPiece(pieceBytes: Int, _ body: ([UInt8]) throws -> Void) throws
}

/// A hash, a list, a set or a sorted set that is not empty.
package protocol CollectionSource {
    var count: Int { get }
    /// The earliest expiry of a hash's fields, in milliseconds since 1970; 0 if no field expires.
    func firstFieldExpiry() throws -> UInt64
    /// Visits the elements, which `RedisElement` describes; a list's elements come in order.
    func forEachElement(
        _ body: (_ member: ArraySlice<UInt8>, _ value: ArraySlice<UInt8>, _ score: Double, _ expiresAt: UInt64) throws
            -> Void
    ) throws
}

/// A stream with its consumer groups; `StreamItem` describes the fields.
package protocol StreamSource {
    var state: (lastID: StreamID, lastDeletedID: StreamID, addedCount: Int64) { get }
    /// Visits the entries in the order of their ids.
    func forEachEntry(_ body: (StreamID, _ fields: [ArraySlice<UInt8>]) throws -> Void) throws
    func groups() throws -> [(name: ArraySlice<UInt8>, lastID: StreamID, readCount: Int64?)]
    func consumers(in group: ArraySlice<UInt8>) throws -> [(name: ArraySlice<UInt8>, seenAt: Int64, activeAt: Int64)]
    func pendingCount(in group: ArraySlice<UInt8>) throws -> Int
    func forEachPending(
        in group: ArraySlice<UInt8>,
        _ body: (StreamID, _ deliveredAt: Int64, _ deliveries: Int64) throws -> Void
    ) throws
    /// The number of the group's pending entries that one consumer owns.
    func ownedCount(of consumer: ArraySlice<UInt8>, in group: ArraySlice<UInt8>) throws -> Int
    func forEachOwned(
        of consumer: ArraySlice<UInt8>,
        in group: ArraySlice<UInt8>,
        _ body: (StreamID) throws -> Void
    ) throws
}

/// A source contradicts its own counts, so the output would be unreadable.
package struct InconsistentSource: Error, Equatable, CustomStringConvertible {
    package let description: String

    static func check(_ found: Int, _ stated: Int, _ things: String) throws(InconsistentSource) {
        guard found == stated else { throw Self(description: "\(found) \(things) were found instead of \(stated)") }
    }
}

extension DumpPayload: CollectionSource {
    package var count: Int { elements.count }

    package func firstFieldExpiry() -> UInt64 {
        type.traits.hasFields ? elements.lazy.map(\.expiresAt).filter { $0 != 0 }.min() ?? 0 : 0
    }

    package func forEachElement(
        _ body: (ArraySlice<UInt8>, ArraySlice<UInt8>, Double, UInt64) throws -> Void
    ) throws {
        for element in elements { try body(element.member[...], element.value[...], element.score, element.expiresAt) }
    }
}

/// A whole stream in memory.
package struct ListedStream: StreamSource {
    package typealias Name = ArraySlice<UInt8>

    package private(set) var state = (lastID: StreamID.zero, lastDeletedID: StreamID.zero, addedCount: Int64(0))
    private var entries: [(id: StreamID, fields: [Name])] = []
    private var allGroups: [(name: Name, lastID: StreamID, readCount: Int64?)] = []
    /// These three are keyed by the group's name.
    private var members: [Name: [(name: Name, seenAt: Int64, activeAt: Int64)]] = [:]
    private var pending: [Name: [(id: StreamID, deliveredAt: Int64, deliveries: Int64)]] = [:]
    private var owned: [Name: [Name: [StreamID]]] = [:]

    /// Takes the items of a stream, with the entries in order.
    package init(_ elements: [RedisElement]) {
        for element in elements { add(StreamItem(member: element.member[...], value: element.value[...])) }
    }

    mutating func add(_ item: StreamItem?) {
        switch item {
        case .entry(let id, let fields): entries.append((id, fields))
        case .state(let last, let deleted, let added): state = (last, deleted, added)
        case .group(let name, let last, let read): allGroups.append((name, last, read))
        case .consumer(let name, let group, let seen, let active):
            members[group, default: []].append((name, seen, active))
        case .pending(let id, let group, let consumer, let time, let count):
            pending[group, default: []].append((id, time, count))
            owned[group, default: [:]][consumer, default: []].append(id)
        case nil: break
        }
    }

    /// The oldest encoding that can represent the stream.
    var encoding: RDBValueType { members.isEmpty ? .stream2 : .stream3 }

    package func forEachEntry(_ body: (StreamID, [Name]) throws -> Void) throws {
        for (id, fields) in entries { try body(id, fields) }
    }

    package func groups() -> [(name: Name, lastID: StreamID, readCount: Int64?)] { allGroups }

    package func consumers(in group: Name) -> [(name: Name, seenAt: Int64, activeAt: Int64)] { members[group] ?? [] }

    package func pendingCount(in group: Name) -> Int { pending[group]?.count ?? 0 }

    package func forEachPending(in group: Name, _ body: (StreamID, Int64, Int64) throws -> Void) throws {
        for (id, time, count) in pending[group] ?? [] { try body(id, time, count) }
    }

    package func ownedCount(of consumer: Name, in group: Name) -> Int { owned[group]?[consumer]?.count ?? 0 }

    package func forEachOwned(of consumer: Name, in group: Name, _ body: (StreamID) throws -> Void) throws {
        for id in owned[group]?[consumer] ?? [] { try body(id) }
    }
}
