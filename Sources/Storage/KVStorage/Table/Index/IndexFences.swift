/// A compact copy of a table's index, built when the table is opened.
///
/// For each data block it holds the location, and eight bytes of the index key as a number. Lookups binary-search the
/// numbers, and compare keys only on ties.
///
/// 1. The numbers start after the prefix that the first and last index keys, and thus all of them, share.
/// 2. Short keys are padded with zeros. A smaller number implies a smaller key, but equal numbers imply nothing.
///
/// It costs 16 bytes a block: 0.5 MiB for each GiB of 32 KiB blocks, or 4 MiB with 4 KiB blocks.
///
/// SAFETY: `numbers` and `locations` have `count` elements, filled in the initializer and freed in `deinit`. `deinit`
/// also runs if the initializer fails after setting both.
// SENDABLE: immutable after the initializer.
final class IndexFences: @unchecked Sendable {
    let count: Int
    private let shared: [UInt8]
    private let numbers: UnsafeMutablePointer<UInt64>
    private let locations: UnsafeMutablePointer<UInt64>
    /// Marks a handle that is too large for `locations`, and must be read from the index block.
    private static let unfit = UInt64.max

    /// Builds the fences of an index block; returns nil if the block's entries cannot be parsed.
    init?(_ layout: BlockLayout) {
        let count = layout.limit > 0 ? layout.restartCount : 0
        var first = BlockEntry()
        var last = BlockEntry()
        if count > 0 {
            guard first.parse(layout.base, layout.restart(0), layout.limit), first.shared == 0,
                last.parse(layout.base, layout.restart(count - 1), layout.limit), last.shared == 0
            else { return nil }
        }
        let firstKey = ByteView(layout.base + first.keyOffset, first.unshared)
        let lastKey = ByteView(layout.base + last.keyOffset, last.unshared)
        shared = count > 0 ? ByteView(firstKey.base, sharedPrefix(firstKey, lastKey)).array : []
        numbers = .allocate(capacity: max(count, 1))
        locations = .allocate(capacity: max(count, 1))
        self.count = count
        var entry = BlockEntry()
        for position in 0..<count {
            guard entry.parse(layout.base, layout.restart(position), layout.limit), entry.shared == 0,
                let handle = BlockHandle(ByteView(layout.base + entry.valueOffset, entry.valueLength))
            else { return nil }
            let key = ByteView(layout.base + entry.keyOffset, entry.unshared)
            numbers[position] = orderedWord(key, from: min(shared.count, key.count))
            let fits = handle.offset < 1 << 40 && handle.length < 1 << 24
            locations[position] = fits ? handle.offset << 24 | UInt64(handle.length) : Self.unfit
        }
    }

    deinit {
        numbers.deallocate()
        locations.deallocate()
    }

    /// The handle of data block `position`; nil if it must be read from the index block.
    @inline(__always)
    func handle(at position: Int) -> BlockHandle? {
        let location = locations[position]
        guard location != Self.unfit else { return nil }
        return BlockHandle(offset: location >> 24, length: UInt32(truncatingIfNeeded: location & 0xff_ffff))
    }

    /// Returns the range of positions to search for the first index key at or after `key`.
    ///
    /// That key's position is either within the range or equal to its upper bound.
    @inline(__always)
    func candidates(_ key: ByteView) -> Range<Int> {
        let order = shared.withView { shared in
            compareBytes(ByteView(key.base, min(key.count, shared.count)), shared)
        }
        // A key that sorts before the common prefix, or is a proper prefix of it, precedes all index keys.
        if order < 0 { return 0..<0 }
        if order > 0 { return count..<count }
        let number = orderedWord(key, from: shared.count)
        var low = 0
        var high = count
        while low < high {
            let middle = (low &+ high) / 2
            if numbers[middle] < number { low = middle &+ 1 } else { high = middle }
        }
        guard low < count, numbers[low] == number else { return low..<low }
        // Use a second binary search to find the last entry that equals `number`. If keys share long prefixes, there
        // can be many such entries.
        var end = count
        high = low &+ 1
        while high < end {
            let middle = (high &+ end) / 2
            if numbers[middle] == number { high = middle &+ 1 } else { end = middle }
        }
        return low..<high
    }
}
