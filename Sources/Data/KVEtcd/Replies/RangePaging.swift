import KVBase

/// The place at which an answer in key order stopped before the end of its range.
struct RangeStop {
    var lastKey: [UInt8]
    var returnedCount: Int64
    var totalCount: Int64
    /// Whether the answer stopped because of its size, and not at the client's limit.
    var isCut: Bool

    func encode(into bytes: inout [UInt8]) {
        bytes.append(lengthPrefixed: lastKey)
        bytes.append(numbers: returnedCount, totalCount, isCut ? 1 : 0)
    }

    static func read(_ reader: inout ByteReader) throws -> RangeStop {
        let (key, returned, total) = (try reader.readCopy(), try reader.readCount(), try reader.readCount())
        return RangeStop(lastKey: key, returnedCount: returned, totalCount: total, isCut: try reader.readFlag())
    }
}

/// Joins the parts of one answer to `Range`.
///
/// Later parts are reads at the first part's revision, so no replica holds a cursor, and the leader may change.
package struct RangeAssembly: Sendable {
    private static let reservedPartsMax: Int64 = 32

    /// The request for the next part; nil once `result` is complete.
    package private(set) var next: EtcdRange?
    package private(set) var result = EtcdResult()
    private var remainingCount: Int64?

    package init(_ range: EtcdRange, _ counts: PageCounts) {
        next = range
        next?.knownCount = counts[range]
    }

    package mutating func add(_ part: EtcdResult, _ counts: inout PageCounts) throws {
        guard var range = next.take() else { return }
        let isFirst = remainingCount == nil
        // Concatenating two protobuf messages concatenates their repeated fields.
        if isFirst { result = part } else { result.message += part.message }
        guard !part.details.isEmpty else { return }
        let stop = try part.details.decoded(RangeStop.read)
        let remaining = (remainingCount ?? stop.totalCount) - stop.returnedCount
        remainingCount = remaining
        range.keys.key = stop.lastKey + [0]
        if range.revision <= 0 { range.revision = part.revision }
        guard stop.isCut else { return counts.note(remaining, for: range) }
        if range.limit > 0 { range.limit -= stop.returnedCount }
        if isFirst { reserveRoom(for: range.limit > 0 ? min(range.limit, remaining) : remaining, after: stop) }
        // Protobuf omits a count of 0, so later parts do not overwrite the first part's count.
        range.knownCount = 0
        next = range
    }

    /// Reserves memory for the expected size of the whole message.
    ///
    /// Growing the message step by step would touch over twice as much new memory, which costs more than the reads.
    private mutating func reserveRoom(for keyCount: Int64, after first: RangeStop) {
        let parts = min(keyCount / max(1, first.returnedCount) + 2, Self.reservedPartsMax)
        result.message.reserveCapacity(Int(max(0, parts)) * result.message.count)
    }
}

/// Remembers how many keys remain after recent pages, so that a paged list is counted only once.
package struct PageCounts: Sendable {
    private static let countMax = 256

    private var pages: [(revision: Int64, keys: EtcdKeyRange, count: Int64)] = []

    package init() {}

    fileprivate subscript(range: EtcdRange) -> Int64? {
        range.revision > 0 ? pages.last { $0.revision == range.revision && $0.keys == range.keys }?.count : nil
    }

    fileprivate mutating func note(_ count: Int64, for range: EtcdRange) {
        // Skip ranges with a filter: the count includes the keys that the filter omits, so subtracting the returned
        // keys does not give the remaining count.
        guard !range.hasFilter, range.keys.end.count <= EtcdLimits.keyBytesMax else { return }
        if pages.count == Self.countMax { pages.removeFirst() }
        pages.append((range.revision, range.keys, count))
    }
}
