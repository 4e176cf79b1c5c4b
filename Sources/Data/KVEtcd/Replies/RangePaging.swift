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

extension EtcdRange {
    /// Turns this range into the request for its next part.
    mutating func resume(after stop: RangeStop) {
        keys.key = stop.lastKey + [0]
        if limit > 0 { limit -= stop.returnedCount }
        // Protobuf omits a count of 0, so later parts do not overwrite the first part's count.
        knownCount = 0
    }
}

/// Plans the reads of one answer to `Range`.
///
/// The first pass reads all parts to measure them. The second pass reads the parts again for which there was no memory.
/// Concatenating the parts concatenates their repeated fields.
///
/// Later parts are reads at the first part's revision, so no replica holds a cursor, and the leader may change.
package struct RangeAssembly: ResponseAssembly {
    /// The request for the next part; nil once all parts are read.
    package private(set) var next: EtcdRange?
    package private(set) var revision: Int64 = 0
    package private(set) var isMeasured = false
    package private(set) var bytesLeft = 0
    private var kept: [[UInt8]] = []
    /// The request for the first part that was not kept.
    private var firstDropped: EtcdRange?
    private var remainingCount: Int64?

    package init(_ range: EtcdRange, _ counts: PageCounts) {
        next = range
        next?.knownCount = counts[range]
    }

    package var nextStep: EtcdStep? { next.map(EtcdStep.range) }
    package var oldestNeeded: Int64? { next?.revision }
    package var keptBytes: Int { kept.reduce(0) { $0 + $1.count } }

    package func shrinkNextStep() -> Bool { false }

    /// Takes the answer to `next`; the first pass keeps it only if it fits into `roomBytes`.
    package mutating func add(_ part: EtcdResult, _ counts: inout PageCounts, roomBytes: Int) throws {
        guard var range = next.take() else { return }
        let stop = part.details.isEmpty ? nil : try part.details.decoded(RangeStop.read)
        if range.revision <= 0 { range.revision = part.revision }
        // A second read of this part omits the count too.
        range.knownCount = 0
        if isMeasured { kept.append(part.message) } else { measure(part, of: range, stop, roomBytes) }
        if let stop {
            range.resume(after: stop)
            if stop.isCut {
                next = range
            } else if !isMeasured, let remainingCount {
                counts.note(remainingCount, for: range)
            }
        }
        if next == nil { (isMeasured, next) = (true, firstDropped.take()) }
        guard !isMeasured || (next == nil ? keptBytes == bytesLeft : keptBytes < bytesLeft) else {
            throw DecodingError.invalid(offset: 0, what: "a range whose size differs between two reads")
        }
    }

    package mutating func takePiece() -> [UInt8]? {
        guard isMeasured, !kept.isEmpty else { return nil }
        bytesLeft -= kept[0].count
        return kept.removeFirst()
    }

    private mutating func measure(_ part: EtcdResult, of range: EtcdRange, _ stop: RangeStop?, _ roomBytes: Int) {
        let isFirst = remainingCount == nil
        if isFirst { revision = part.revision }
        if let stop { remainingCount = (remainingCount ?? stop.totalCount) - stop.returnedCount }
        bytesLeft += part.message.count
        guard firstDropped == nil else { return }
        if part.message.count <= roomBytes || (isFirst && stop?.isCut != true) { return kept.append(part.message) }
        firstDropped = range
        guard isFirst, let stop else { return }
        // Keep the count, which the second pass does not repeat.
        kept = [[]]
        kept[0].append(field: 4, stop.totalCount)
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
