import KVBase
import KVRequests

/// The ranges ahead of a SCAN that were empty at some time after it began, and that it therefore skips.
///
/// Without them, a scan would follow keys with rising names forever. Every few pages, the scan looks up the last key
/// with some prefix of its position, and notes the gap behind that key. The prefixes grow from one look-up to the next,
/// so they reach the prefix under which the newest key is the last one. See "SCAN" in docs/design/fairness.md.
struct ScanGaps: Equatable {
    private static let pagesPerLookUp: UInt8 = 16
    private static let countMax = 16
    /// Longer keys are shortened, to bound the memory of a cursor.
    private static let keyBytesMax = 128

    /// In descending order, so the last gap is the nearest.
    private(set) var ranges: [KeyRange] = []
    private var pageCount: UInt8 = 0

    init() {}

    /// Counts a page, and returns the prefix to look up now, if any.
    ///
    /// `first` is the page's first key, `position` follows its last key, and all keys start with `common`.
    mutating func prefixToLookUp(afterPageFrom first: [UInt8], to position: [UInt8], under common: [UInt8]) -> [UInt8]?
    {
        pageCount = (pageCount + 1) % Self.pagesPerLookUp
        guard pageCount == 0, ranges.count < Self.countMax else { return nil }
        let length = max(common.count, ranges.last.map { sharedCount($0.start, position) + 1 } ?? 0)
        // The scan is about to leave any prefix that a single page does not share.
        guard length <= min(Self.keyBytesMax, sharedCount(first, position)) else { return nil }
        return Array(position.prefix(length))
    }

    /// Notes that no key with a prefix is at or after `start`.
    mutating func note(noKeysFrom start: [UInt8], under prefix: [UInt8]) {
        let shortened = start.count > Self.keyBytesMax ? KeyRange(prefix: Array(start[..<Self.keyBytesMax])).end : start
        guard let shortened else { return }
        ranges.append(KeyRange(start: shortened, end: KeyRange(prefix: prefix).end))
    }

    /// Forgets the gaps that a scan at `position` has reached, and returns where it continues; nil at the end.
    mutating func skip(from position: [UInt8]) -> [UInt8]? {
        var position = position
        while let nearest = ranges.last, !position.lexicographicallyPrecedes(nearest.start) {
            guard let end = nearest.end else { return nil }
            if position.lexicographicallyPrecedes(end) { position = end }
            ranges.removeLast()
        }
        return position
    }

    private func sharedCount(_ one: [UInt8], _ other: [UInt8]) -> Int { zip(one, other).prefix { $0 == $1 }.count }

    // MARK: Encoding

    //   u8 pages · repeated: varint length · start · varint length · end; an empty end is the end of all keys

    var bytes: [UInt8] {
        var bytes = [pageCount]
        for range in ranges {
            bytes.append(lengthPrefixed: range.start)
            bytes.append(lengthPrefixed: range.end ?? [])
        }
        return bytes
    }

    init?(_ bytes: ArraySlice<UInt8>) {
        guard let pages = bytes.first, pages < Self.pagesPerLookUp else { return nil }
        let ranges = try? bytes.dropFirst().withUnsafeBytes { bytes in
            var (reader, ranges) = (ByteReader(bytes), [KeyRange]())
            while !reader.isAtEnd {
                let (start, end) = (try reader.readLengthPrefixed(), try reader.readLengthPrefixed())
                ranges.append(KeyRange(start: Array(start), end: end.isEmpty ? nil : Array(end)))
            }
            return ranges
        }
        guard let ranges else { return nil }
        (self.ranges, pageCount) = (ranges, pages)
    }
}
