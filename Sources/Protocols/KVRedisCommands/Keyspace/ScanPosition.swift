import KVBase
import KVRequests

/// Where a SCAN resumes: the first unread key, and the slots that the scan began with.
///
/// A scan keeps its slots, so that it misses no key if leadership moves. There are two encodings:
///
///     key                              the key is empty or ends with 0
///     key · slot ranges · count · 01   a range is its first and last slot; slots and count are 2 bytes, big-endian
struct ScanPosition: Equatable {
    private static let slotsMark: UInt8 = 1

    var key: [UInt8]
    /// The slots to scan, or nil to scan all slots.
    var slots: SlotSet?

    init(_ key: [UInt8], _ slots: SlotSet?) {
        self.key = key
        self.slots = slots
    }

    /// Decodes `bytes`; anything without a valid list of ranges is a plain key.
    init(_ bytes: [UInt8]) {
        self.init(bytes, nil)
        guard bytes.last == Self.slotsMark, bytes.count >= 3 else { return }
        func number(_ offset: Int) -> Int { Int(bytes[offset]) << 8 | Int(bytes[offset + 1]) }
        let listEnd = bytes.count - 3
        let start = listEnd - 4 * number(listEnd)
        guard start >= 0 else { return }
        var ranges: [ClosedRange<Int>] = []
        for offset in stride(from: start, to: listEnd, by: 4) {
            let (first, last) = (number(offset), number(offset + 2))
            guard first <= last, last < Slot.count else { return }
            ranges.append(first...last)
        }
        (key, slots) = (Array(bytes[..<start]), SlotSet(ranges))
    }

    var bytes: [UInt8] {
        guard let slots else { return key }
        func bytes(_ number: Int) -> [UInt8] {
            [UInt8(truncatingIfNeeded: number >> 8), UInt8(truncatingIfNeeded: number)]
        }
        let ranges = slots.ranges.flatMap { bytes($0.lowerBound) + bytes($0.upperBound) }
        return key + ranges + bytes(slots.ranges.count) + [Self.slotsMark]
    }
}
