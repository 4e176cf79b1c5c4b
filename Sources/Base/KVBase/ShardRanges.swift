/// The slots of each shard.
///
/// In a new cluster with n shards, shard s has the slots `s * 16384 / n ..< (s + 1) * 16384 / n`. Each split then cuts
/// one range in two. The lower half keeps its number, and the upper half takes the next free one. Within one cluster,
/// the number of shards therefore identifies all ranges.
package struct ShardRanges: Sendable, Equatable {
    package static let countMax = 4096

    package let initialCount: Int
    /// The splits so far, oldest first.
    package private(set) var splits: [ShardSplit] = []
    private var ranges: [Range<Int>]
    /// The shard of each slot.
    ///
    /// It is empty before the first split, because the shard can then be computed, which saves space in the CPU cache.
    private var shardsBySlot: [UInt16] = []

    /// Creates the ranges by splitting at each of `cuts` in order; nil if `count` is out of range or a cut is invalid.
    package init?(initialCount count: Int, cuts: [Int] = []) {
        guard (1...Self.countMax).contains(count) else { return nil }
        initialCount = count
        ranges = (0..<count).map { $0 * Slot.count / count..<($0 + 1) * Slot.count / count }
        for cut in cuts { guard split(at: cut) != nil else { return nil } }
    }

    /// The slots of a shard in a new cluster with `count` shards; nil if that cluster has no such shard.
    package static func initialSlots(of shard: ShardID, among count: Int) -> Range<Int>? {
        let number = Int(shard.rawValue)
        return number < count && count <= Slot.count
            ? number * Slot.count / count..<(number + 1) * Slot.count / count : nil
    }

    package static func == (a: Self, b: Self) -> Bool { a.initialCount == b.initialCount && a.splits == b.splits }

    package var count: Int { ranges.count }
    package var shards: [ShardID] { ranges.indices.map { ShardID(UInt32($0)) } }
    /// The first slot of each split's upper half, oldest first.
    package var cuts: [Int] { splits.map(\.cut) }

    /// - Complexity: O(1).
    @inline(__always)
    package func shard(of slot: Slot) -> ShardID {
        let number = Int(slot.rawValue)
        guard shardsBySlot.isEmpty else { return ShardID(UInt32(shardsBySlot[number])) }
        return ShardID(UInt32(((number + 1) * initialCount - 1) / Slot.count))
    }

    /// - Precondition: `shard` is below `count`.
    package func slots(of shard: ShardID) -> Range<Int> { ranges[Int(shard.rawValue)] }

    /// The split that created a shard; nil for an initial or unknown shard.
    package func origin(of shard: ShardID) -> ShardSplit? {
        (initialCount..<count).contains(Int(shard.rawValue)) ? splits[Int(shard.rawValue) - initialCount] : nil
    }

    /// Whether a shard has lost slots since the cluster had `earlierCount` shards.
    package func isSplit(_ shard: ShardID, since earlierCount: Int) -> Bool {
        splits.dropFirst(max(0, earlierCount - initialCount)).contains { $0.shard == shard }
    }

    /// The slots as the shard's mark records them, which is nil if no split has changed them.
    package func markedSlots(of shard: ShardID) -> Range<Int>? {
        let (number, slots) = (Int(shard.rawValue), slots(of: shard))
        return slots == number * Slot.count / initialCount..<(number + 1) * Slot.count / initialCount ? nil : slots
    }

    /// Whether a tablet whose mark records `slots` has exactly the slots of a known shard.
    package func matches(_ slots: Range<Int>?, of shard: ShardID) -> Bool {
        shard.rawValue < count && slots == markedSlots(of: shard)
    }

    /// The split whose upper half would begin at `cut`; nil if a shard already begins there, or at the shard limit.
    package func nextSplit(at cut: Int) -> ShardSplit? {
        guard (0..<Slot.count).contains(cut), count < Self.countMax else { return nil }
        let shard = shard(of: Slot(rawValue: UInt16(cut)))
        return ShardSplit(shard, slots(of: shard), at: cut, upper: ShardID(UInt32(count)))
    }

    /// Performs the split that `nextSplit(at:)` describes, and returns it.
    @discardableResult
    package mutating func split(at cut: Int) -> ShardSplit? {
        guard let split = nextSplit(at: cut) else { return nil }
        if shardsBySlot.isEmpty {
            shardsBySlot = ranges.indices.flatMap { repeatElement(UInt16($0), count: ranges[$0].count) }
        }
        for slot in split.upperSlots { shardsBySlot[slot] = UInt16(count) }
        ranges[Int(split.shard.rawValue)] = split.lowerSlots
        ranges.append(split.upperSlots)
        splits.append(split)
        return split
    }
}

/// The division of one shard's slots into two halves.
package struct ShardSplit: Sendable, Equatable {
    /// The shard that is split, and keeps the lower half.
    package let shard: ShardID
    /// The slots of both halves together.
    package let slots: Range<Int>
    /// The first slot of the upper half.
    package let cut: Int
    /// The new shard.
    package let upper: ShardID

    /// Nil unless both halves have a slot, and the upper half has a higher number.
    package init?(_ shard: ShardID, _ slots: Range<Int>, at cut: Int, upper: ShardID) {
        guard slots.dropFirst().contains(cut), slots.upperBound <= Slot.count, shard < upper,
            upper.rawValue < ShardRanges.countMax
        else { return nil }
        (self.shard, self.slots, self.cut, self.upper) = (shard, slots, cut, upper)
    }

    package var lowerSlots: Range<Int> { slots.lowerBound..<cut }
    package var upperSlots: Range<Int> { cut..<slots.upperBound }
}

extension [UInt8] {
    /// Appends `varint first slot · varint count`.
    package mutating func append(slotRange slots: Range<Int>) {
        append(varint: UInt64(slots.lowerBound))
        append(varint: UInt64(slots.count))
    }
}

extension ByteReader {
    /// Reads a range of at least one slot.
    package mutating func readSlotRange() throws(DecodingError) -> Range<Int> {
        let (start, first, count) = (offset, try readVarint(), try readVarint())
        guard first < Slot.count, count > 0, count <= UInt64(Slot.count) - first else {
            throw .invalid(offset: start, what: "\(count) slots from slot \(first)")
        }
        return Int(first)..<Int(first + count)
    }
}
