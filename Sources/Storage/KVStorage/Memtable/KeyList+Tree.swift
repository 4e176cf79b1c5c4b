import CMemory
import Synchronization

// The tree over the anchors: where a key belongs is found by comparing numbers that lie together, not keys that lie apart.
//
// A B+ tree of up to 14 entries a node. An entry is eight bytes of a key as a number, and a child: in a leaf the offset of the anchor, in
// a branch that of the node below whose first key it is. So a search waits for memory once a node, and the upper nodes are in the
// processor's cache; a skip list waits at nearly every key it looks at. `Memtable+Tree.swift` has the writer's half.
//
// ```
// node n, 64-byte aligned: three lines of the cache
//   n             u64  order: bits 0 … 3 count; then 14 slots of four bits, those in use in the order of their keys (atomic)
//   n +   8       u64 × 14  by slot: eight bytes of the key behind the first `skip` ones, as a big-endian number (atomic)
//   n + 120       u32 × 14  by slot: the anchor, or the node below (atomic)
//   n + 176       u32  skip: how many bytes all keys share that can belong here
//   n + 180       u32  the first key's anchor; the head in the first node of each level
//   n + 184       u32  the anchor of the first key that belongs to the next node; 0 where there is none (writer only)
//   n + 188       u32  level, 0 for a leaf
// ```
//
// Readers take no lock and need none to be right, because the list has the last word: the tree only says where to begin. An entry is
// complete before `order` shows it. A node that was full keeps its first half when the other half has moved and was made known in the
// node above; its slots are then used again. A reader who came before all that may meet any mixture of old and new entries, each of which
// is a valid offset. So it compares the key of the anchor it was led to: where that is not before the key sought, it searches again, and
// where others lie between, it walks.
//
// Any key can belong to the first and last node of a level, so none may skip anything there, and the root is both. Where all keys of
// the memtable begin alike (`user:0000…`), these skip what all have in common: `commonCount` says how much that is, and a key that
// begins otherwise is before all or behind all. The writer makes it less before it links such a key.

extension KeyList {
    /// How many entries a node of the tree has room for.
    static let slotsMax = 14
    static let treeNodeBytes = 192
    /// Where the root's offset is stored.
    static let rootOffset = 32
    /// Where stands what all keys have in common.
    static let commonOffset = 36
    /// The tree's first leaf.
    static let firstLeaf: UInt32 = 128
    /// Where the first node of the list may start; the first key that came has it.
    static let firstFree = 320
    /// No slot in use; all in the order of their numbers.
    static let emptyOrder: UInt64 = 0x0dcb_a987_6543_2100
    /// How many anchors a reader passes before it asks the tree again.
    private static let stepsMax = 64

    @inline(__always)
    var root: UnsafeMutablePointer<Atomic<UInt32>> {
        (base + Self.rootOffset).assumingMemoryBound(to: Atomic<UInt32>.self)
    }

    /// How many bytes of all keys are the same, where the tree relies on it; else 0.
    @inline(__always)
    var commonCount: UnsafeMutablePointer<Atomic<UInt32>> {
        (base + Self.commonOffset).assumingMemoryBound(to: Atomic<UInt32>.self)
    }

    /// Whether a key is before (below 0) or behind all others by what they have in common; 0 where it begins like them.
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

    /// The slot at `position`, by the order of keys.
    @inline(__always)
    static func slot(_ order: UInt64, _ position: Int) -> Int {
        Int(truncatingIfNeeded: order &>> UInt64(truncatingIfNeeded: 4 &+ 4 &* position)) & 15
    }

    /// Eight bytes of a key behind the first `skip` ones, zeros where it ends: these numbers never order two keys wrongly.
    @inline(__always)
    static func number(_ key: ByteView, _ skip: Int) -> UInt64 {
        let left = key.count &- skip
        if left >= 8 { return UInt64(bigEndian: key.base.loadUnaligned(fromByteOffset: skip, as: UInt64.self)) }
        guard left > 0 else { return 0 }
        var number: UInt64 = 0
        for offset in skip..<key.count {
            number = number &<< 8 | UInt64(key.base.load(fromByteOffset: offset, as: UInt8.self))
        }
        return number &<< UInt64(truncatingIfNeeded: 64 &- 8 &* left)
    }

    /// How many entries of a node are before the key, or at it unless `strictly`, by their `order`.
    ///
    /// With `isGuess`, a single entry with the key's number counts as the key, so that its anchor need not be read yet.
    @inline(__always)
    func rank(_ node: UInt32, _ order: UInt64, _ key: ByteView, strictly: Bool, isGuess: Bool = false) -> Int {
        let number = Self.number(key, skip(node))
        let numbers = numbers(node)
        // All slots, in whatever order: unused ones hold a number that is not smaller. The answers are added up as numbers: a branch on
        // each would often be guessed wrong.
        var position = 0
        for slot in 0..<Self.slotsMax {
            let isBefore = numbers[slot].load(ordering: .relaxed) < number
            position &+= Int(truncatingIfNeeded: unsafeBitCast(isBefore, to: UInt8.self))
        }
        let count = Int(truncatingIfNeeded: order & 15)
        position = min(position, count)
        // An entry that `order` does not show yet may have been counted.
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

    /// Where numbers do not tell, keys are compared.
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

    /// Starts to bring a node of the tree into the cache.
    @inline(__always)
    func prefetchNode(_ node: UInt32) {
        let address = base + Int(node)
        kv_prefetch(address)
        kv_prefetch(address + 64)
        kv_prefetch(address + 128)
    }

    /// The last anchor before the key, or at it unless `strictly` (the head where there is none), and whether it is at it; where it is
    /// not, the anchor that was seen behind it (0: none).
    ///
    /// Loaded again, that link may lead to a newer key, which is before the one sought. Any thread.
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

    /// Where the tree says that the key belongs; 0 where the tree changed meanwhile.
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

    /// The last anchor; the head where there is none.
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
            // The tree may have grown on the right meanwhile.
            for _ in 0..<Self.stepsMax {
                let next = anchor(after: child)
                if next == 0 { return child }
                child = next
            }
            // Led by a node that was split meanwhile: from the root again.
            node = root.pointee.load(ordering: .acquiring)
        }
    }
}
