import KVBase
import KVRequests

/// Where a SCAN resumes: the first unread key, the slots that the scan began with, and the gaps that it will skip.
///
/// A scan keeps its slots, so that it misses no key if leadership moves. Numbers have 2 bytes, and are big-endian.
///
///     place                              all slots
///     place · slot ranges · count · 01   a range is its first and last slot
///
///     place   key                                          the key is empty or ends with 0; only if there are no gaps
///             key · ScanGaps · their length in bytes · 02
struct ScanPosition: Equatable {
    private static let slotsMark: UInt8 = 1
    private static let gapsMark: UInt8 = 2

    var key: [UInt8]
    /// The slots to scan, or nil to scan all slots.
    var slots: SlotSet?
    /// Nil if the scan looks for no gaps.
    var gaps: ScanGaps?

    init(_ key: [UInt8], _ slots: SlotSet?) {
        self.key = key
        self.slots = slots
    }

    /// Decodes `bytes`; anything without a valid ending is a plain key.
    init(_ bytes: [UInt8]) {
        self.init(bytes, nil)
        takeSlots()
        guard let ending = ending(marked: Self.gapsMark, unitBytes: 1), let found = ScanGaps(key[ending]) else {
            return
        }
        (key, gaps) = (Array(key[..<ending.lowerBound]), found)
    }

    private mutating func takeSlots() {
        guard let list = ending(marked: Self.slotsMark, unitBytes: 4) else { return }
        var ranges: [ClosedRange<Int>] = []
        for offset in stride(from: list.lowerBound, to: list.upperBound, by: 4) {
            let (first, last) = (number(at: offset), number(at: offset + 2))
            guard first <= last, last < Slot.count else { return }
            ranges.append(first...last)
        }
        (key, slots) = (Array(key[..<list.lowerBound]), SlotSet(ranges))
    }

    /// The offsets of the bytes that a count and a mark at the end of `key` describe.
    private func ending(marked mark: UInt8, unitBytes: Int) -> Range<Int>? {
        guard key.last == mark, key.count >= 3 else { return nil }
        let start = key.count - 3 - unitBytes * number(at: key.count - 3)
        return start >= 0 ? start..<key.count - 3 : nil
    }

    private func number(at offset: Int) -> Int { Int(key[offset]) << 8 | Int(key[offset + 1]) }

    var bytes: [UInt8] {
        func bytes(_ number: Int) -> [UInt8] {
            [UInt8(truncatingIfNeeded: number >> 8), UInt8(truncatingIfNeeded: number)]
        }
        var place = key
        if let gaps = gaps?.bytes { place += gaps + bytes(gaps.count) + [Self.gapsMark] }
        guard let slots else { return place }
        let ranges = slots.ranges.flatMap { bytes($0.lowerBound) + bytes($0.upperBound) }
        return place + ranges + bytes(slots.ranges.count) + [Self.slotsMark]
    }
}
