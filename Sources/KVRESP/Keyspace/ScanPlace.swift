import KVBase
import KVService

/// Where a SCAN goes on: the first key that it has not read, and the slots that it began with.
///
/// A scan keeps its slots, so that it misses no key where leadership moves meanwhile. As bytes, which any node keeps for it:
///
///     the key                                  ends with 0, or is empty: the place behind a key, or the start
///     the key · ranges of slots · count · 01   a range is its first slot and its last, a slot and the count are two bytes, highest first
struct ScanPlace: Equatable {
    private static let slotsMark: UInt8 = 1

    var key: [UInt8]
    /// Nil for all.
    var slots: SlotSet?

    init(_ key: [UInt8], _ slots: SlotSet?) {
        self.key = key
        self.slots = slots
    }

    /// Reads what `bytes` wrote; what is no list of ranges is a key.
    init(_ bytes: [UInt8]) {
        self.init(bytes, nil)
        guard bytes.last == Self.slotsMark, bytes.count >= 3 else { return }
        func number(_ place: Int) -> Int { Int(bytes[place]) << 8 | Int(bytes[place + 1]) }
        let listEnd = bytes.count - 3
        let start = listEnd - 4 * number(listEnd)
        guard start >= 0 else { return }
        var ranges: [ClosedRange<Int>] = []
        for place in stride(from: start, to: listEnd, by: 4) {
            let (first, last) = (number(place), number(place + 2))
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
