import CMemory
import Synchronization

// A B+ tree over a `KeyList`'s anchors. Searches compare numbers stored in the nodes, instead of scattered keys.
//
// A node has up to 14 entries. Each has eight key bytes as a number, and a child: an anchor in a leaf, or a lower node
// in a branch. A search misses the cache about once for each lower node, while a skip list misses at nearly every key.
// Insertion is in `Memtable+Tree.swift`.
//
// ```
// node n, 64-byte aligned: three lines of the cache
//   n             u64  order: bits 0 … 3 count; then 14 slots of four bits, the used ones in key order (atomic)
//   n +   8       u64 × 14  by slot: the eight key bytes after `skip`, as a big-endian number (atomic)
//   n + 120       u32 × 14  by slot: the anchor, or the node below (atomic)
//   n + 176       u32  skip: the length of a prefix shared by all keys in this node's range
//   n + 180       u32  the first key's anchor; the head in the first node of each level
//   n + 184       u32  the anchor of the first key that belongs to the next node; 0 if there is none (writer only)
//   n + 188       u32  level, 0 for a leaf
// ```
//
// Readers need no lock, because the list is authoritative and the tree only suggests where to start. An entry is
// complete before `order` publishes it. After a split, the slots of the moved half are reused, so a slow reader may see
// a mix of old and new entries, all with valid offsets. The reader therefore checks the anchor that it reaches. If that
// anchor is past the key, the reader searches again; otherwise it walks the list from there.
//
// The first and last node of a level, including the root, have unbounded key ranges. They can skip only the prefix that
// all keys of the memtable share (`user:0000…`), whose length is `commonCount`. A key without that prefix sorts first
// or last, and the writer lowers `commonCount` before linking it.

extension KeyList {
    /// How many entries a node of the tree has room for.
    static let slotsMax = 14
    static let treeNodeBytes = 192
    /// Where the root's offset is stored.
    static let rootOffset = 32
    /// The offset at which `commonCount` is stored.
    static let commonOffset = 36
    /// The tree's first leaf.
    static let firstLeaf: UInt32 = 128
    /// The offset of the first free byte in an empty memtable.
    static let firstFree = 320
    /// The `order` word of an empty node: a count of 0, and the slots in ascending order.
    static let emptyOrder: UInt64 = 0x0dcb_a987_6543_2100
    /// A reader follows at most this many list links before it searches the tree again.
    private static let stepsMax = 64

    @inline(__always)
    var root: UnsafeMutablePointer<Atomic<UInt32>> {
        (base + Self.rootOffset).assumingMemoryBound(to: Atomic<UInt32>.self)
    }

    /// The length of the prefix that all keys share, or 0 if the tree does not rely on one.
    @inline(__always)
    var commonCount: UnsafeMutablePointer<Atomic<UInt32>> {
        (base + Self.commonOffset).assumingMemoryBound(to: Atomic<UInt32>.self)
    }

    /// Compares `key` with the prefix that all stored keys share.
    ///
    /// The result is negative if `key` sorts before all keys with that prefix, positive if it sorts after them, and
    /// otherwise 0.
    @inline(__always)
    func compareCommon(_ key: ByteView) -> Int {
        let count = Int(commonCount.pointee.load(ordering: .acquiring))
        if count == 0 { return 0 }
        let common = ByteView(base + (Self.firstFree &+ Self.nodeHeader), count)
        return compareBytes(ByteView(key.base, min(key.count, count)), common)
    }

    @inline(__always)
    func order(_ node: UInt32) -> UnsafeMutablePointer<Atomic<UInt64>> {
        (base + Int(node)).assumingMemoryBound(to: Atomic<UInt64>.self)
    }

    @inline(__always)
    func numbers(_ node: UInt32) -> UnsafeMutablePointer<Atomic<UInt64>> {
        (base + (Int(node) &+ 8)).assumingMemoryBound(to: Atomic<UInt64>.self)
    }

    @inline(__always)
    func children(_ node: UInt32) -> UnsafeMutablePointer<Atomic<UInt32>> {
        (base + (Int(node) &+ 120)).assumingMemoryBound(to: Atomic<UInt32>.self)
    }

    @inline(__always)
    func skip(_ node: UInt32) -> Int { Int((base + Int(node)).load(fromByteOffset: 176, as: UInt32.self)) }

    @inline(__always)
    func firstAnchor(_ node: UInt32) -> UInt32 { (base + Int(node)).load(fromByteOffset: 180, as: UInt32.self) }

    @inline(__always)
    func level(_ node: UInt32) -> UInt32 { (base + Int(node)).load(fromByteOffset: 188, as: UInt32.self) }

    /// The slot that holds the node's entry number `position`, counted in key order.
    @inline(__always)
    static func slot(_ order: UInt64, _ position: Int) -> Int {
        Int(truncatingIfNeeded: order &>> UInt64(truncatingIfNeeded: 4 &+ 4 &* position)) & 15
    }

    /// Counts a node's entries before the key, including an equal entry unless `strictly` is set.
    ///
    /// If `isGuess` is set and exactly one entry matches the key's eight compared bytes, that entry is assumed to be
    /// equal. This avoids reading the entry's full key.
    @inline(__always)
    func rank(_ node: UInt32, _ order: UInt64, _ key: ByteView, strictly: Bool, isGuess: Bool = false) -> Int {
        let number = orderedWord(key, from: skip(node))
        let numbers = numbers(node)
        // Count the smaller entries without branching, to avoid branch mispredictions. It is safe to include unused
        // slots, because they never compare as smaller.
        var position = 0
        for slot in 0..<Self.slotsMax {
            let isBefore = numbers[slot].load(ordering: .relaxed) < number
            position &+= Int(truncatingIfNeeded: unsafeBitCast(isBefore, to: UInt8.self))
        }
        let count = Int(truncatingIfNeeded: order & 15)
        position = min(position, count)
        // Correct the count, which may include an entry that the writer has stored but not yet published in the node's
        // `order` word.
        while position > 0, numbers[Self.slot(order, position &- 1)].load(ordering: .relaxed) >= number {
            position &-= 1
        }
        guard position < count, numbers[Self.slot(order, position)].load(ordering: .relaxed) == number else {
            return position
        }
        if isGuess,
            position &+ 1 == count || numbers[Self.slot(order, position &+ 1)].load(ordering: .relaxed) != number
        {
            return position &+ 1
        }
        return rankAmongEqual(node, order, key, number, from: position, strictly: strictly)
    }

    /// Finds the key's position among entries with the same eight-byte key fragment, by comparing the full keys.
    @inline(never)
    private func rankAmongEqual(
        _ node: UInt32,
        _ order: UInt64,
        _ key: ByteView,
        _ number: UInt64,
        from start: Int,
        strictly: Bool
    ) -> Int {
        let numbers = numbers(node)
        let count = Int(truncatingIfNeeded: order & 15)
        var low = start
        var high = start &+ 1
        while high < count, numbers[Self.slot(order, high)].load(ordering: .relaxed) == number { high &+= 1 }
        let isLeaf = level(node) == 0
        while low < high {
            let middle = (low &+ high) / 2
            let child = child(node, order, middle)
            let anchor = isLeaf ? child : firstAnchor(child)
            let difference = anchor == Self.head ? -1 : compareBytes(self.key(anchor), key)
            if difference < 0 || difference == 0 && !strictly { low = middle &+ 1 } else { high = middle }
        }
        return low
    }

    @inline(__always)
    func child(_ node: UInt32, _ order: UInt64, _ position: Int) -> UInt32 {
        children(node)[Self.slot(order, position)].load(ordering: .acquiring)
    }

    /// Prefetches a tree node into the CPU cache.
    @inline(__always)
    func prefetchNode(_ node: UInt32) {
        let address = base + Int(node)
        kv_prefetch(address)
        kv_prefetch(address + 64)
        kv_prefetch(address + 128)
    }

    /// Finds the last anchor at or before `key`, or returns the list's head if there is none.
    ///
    /// If `strictly` is true, an anchor equal to `key` does not qualify. If the key is not found, the result's `next`
    /// field is the following anchor, or 0. Use that field instead of reloading the link, which may by then point to a
    /// smaller, newly inserted key. This method is thread-safe.
    func search(_ key: ByteView, strictly: Bool) -> (anchor: UInt32, next: UInt32, isFound: Bool) {
        while true {
            var anchor = lead(to: key, strictly: strictly)
            if anchor == 0 { continue }
            if anchor != Self.head {
                let difference = compareBytes(self.key(anchor), key)
                if difference > 0 || difference == 0 && strictly { continue }
                if difference == 0 { return (anchor, 0, true) }
            }
            for _ in 0..<Self.stepsMax {
                let next = self.anchor(after: anchor)
                if next == 0 { return (anchor, 0, false) }
                let difference = compareBytes(self.key(next), key)
                if difference > 0 || difference == 0 && strictly { return (anchor, next, false) }
                anchor = next
                if difference == 0 { return (anchor, 0, true) }
            }
        }
    }

    /// Searches the tree for the anchor at which a linear search for `key` should start.
    ///
    /// Returns 0 if the tree was changed concurrently, in which case the caller retries.
    @inline(__always)
    private func lead(to key: ByteView, strictly: Bool) -> UInt32 {
        let side = compareCommon(key)
        if side != 0 { return side < 0 ? Self.head : lastAnchor() }
        var node = root.pointee.load(ordering: .acquiring)
        while true {
            let order = order(node).pointee.load(ordering: .acquiring)
            let position = rank(node, order, key, strictly: strictly)
            guard position > 0 else { return 0 }
            let child = child(node, order, position &- 1)
            if level(node) == 0 { return child }
            node = child
            prefetchNode(node)
        }
    }

    /// Returns the last anchor in the list, or the list's head if there are no anchors.
    func lastAnchor() -> UInt32 {
        var node = root.pointee.load(ordering: .acquiring)
        while true {
            let order = order(node).pointee.load(ordering: .acquiring)
            // No node is ever empty.
            var child = child(node, order, Int(truncatingIfNeeded: order & 15) &- 1)
            if level(node) > 0 {
                node = child
                continue
            }
            // The writer may have appended keys in the meantime, so follow the list to its end.
            for _ in 0..<Self.stepsMax {
                let next = anchor(after: child)
                if next == 0 { return child }
                child = next
            }
            // A concurrent split misled the search, so restart from the root.
            node = root.pointee.load(ordering: .acquiring)
        }
    }
}
