import CMemory
import Synchronization

// Inserts into the tree over a memtable's anchors. `KeyList+Tree.swift` describes the layout and the invariants.
//
// A split copies the upper half of a full node, links the copy into the parent, and only then shrinks the old node. If
// keys arrive in order, the old node stays full and the new node starts with the new key.

extension Memtable {
    /// The tree's maximum height, which suffices for 2³² bytes of entries.
    ///
    /// This follows because each node has at least seven entries, unless it is the last node of its level.
    static let levelsMax = 12

    /// One node on a search path; `position` is the number of the node's entries that sort at or before the key.
    struct Step {
        var node: UInt32
        var position: Int
    }

    /// An upper bound on the tree's size, which grows by at most `treeBytesPerEntry` for each entry.
    ///
    /// A node takes 192 bytes, plus up to 60 for alignment. There is at most one node for every six entries, one more
    /// for each level, and one replaced node for every sixteen entries.
    ///
    /// Allocating sixteen nodes together stays within the bound, because the saved alignment outweighs the unused
    /// nodes.
    static func treeBytesMax(_ entries: Int) -> Int { 512 + 59 * entries + min(43 * entries, 2560) }
    static let treeBytesPerEntry = 59 + 43
    /// Once the memtable has this many entries, tree nodes are allocated in batches.
    static let treeIsLargeAt = 4096
    static let treeNodesAtOnce = 16

    /// Creates the tree's first leaf, which contains only the list's head.
    func plantTree() {
        fillNode(KeyList.firstLeaf, level: 0, skip: 0, first: KeyList.head, next: 0)
        put(KeyList.head, orderedBy: KeyList.head, into: KeyList.firstLeaf, at: 0)
        list.root.initialize(to: Atomic(KeyList.firstLeaf))
        list.commonCount.initialize(to: Atomic(0))
    }

    /// Finds the last anchor at or before `key`, and records the visited nodes in `path`.
    ///
    /// `next` is the following anchor if it is in the same leaf, otherwise 0.
    @inline(__always)
    func descend(to key: ByteView) -> (anchor: UInt32, next: UInt32, isFound: Bool) {
        var node = list.root.pointee.load(ordering: .relaxed)
        var level = Int(list.level(node))
        while true {
            var order = list.order(node).pointee.load(ordering: .relaxed)
            if isBlunt(node, order), let sharper = sharpen(node, order, level, key) {
                node = sharper
                order = list.order(node).pointee.load(ordering: .relaxed)
            }
            let position = list.rank(node, order, key, strictly: false)
            path[level] = Step(node: node, position: position)
            let child = list.child(node, order, position &- 1)
            if level == 0 {
                // Prefetch the anchor for the insert that follows, because the search itself usually does not read it.
                kv_prefetch(list.base + Int(child))
                let next = position < Int(truncatingIfNeeded: order & 15) ? list.child(node, order, position) : 0
                let number = list.numbers(node)[KeyList.slot(order, position &- 1)].load(ordering: .relaxed)
                guard number == orderedWord(key, from: list.skip(node)), child != KeyList.head else {
                    return (child, next, false)
                }
                return (child, next, compareBytes(list.key(child), key) == 0)
            }
            node = child
            list.prefetchNode(node)
            level &-= 1
        }
    }

    /// Inserts an anchor into the tree at the position that the last call to `descend` found.
    @inline(__always)
    func plant(_ anchor: UInt32) { add(anchor, orderedBy: anchor, level: 0) }

    /// Appends an anchor to the last leaf; returns false and does nothing if that leaf is full.
    @inline(__always)
    func plantLast(_ anchor: UInt32) -> Bool {
        let order = list.order(lastLeaf).pointee.load(ordering: .relaxed)
        let count = Int(truncatingIfNeeded: order & 15)
        guard count < KeyList.slotsMax else { return false }
        put(anchor, orderedBy: anchor, into: lastLeaf, at: count)
        return true
    }

    /// Inserts an entry at the node and position recorded in `path[level]`.
    private func add(_ child: UInt32, orderedBy anchor: UInt32, level: Int) {
        let (node, position) = (path[level].node, path[level].position)
        let order = list.order(node).pointee.load(ordering: .relaxed)
        guard Int(truncatingIfNeeded: order & 15) == KeyList.slotsMax else {
            return put(child, orderedBy: anchor, into: node, at: position)
        }
        let isAppended = position == KeyList.slotsMax && nextAnchor(node) == 0
        let kept = isAppended ? position : KeyList.slotsMax / 2
        let first = isAppended ? anchor : orderingAnchor(list.child(node, order, kept), level)
        let other = makeNode(level: level, skip: list.skip(node), first: first, next: nextAnchor(node))
        copy(kept..<KeyList.slotsMax, of: node, order, to: other)
        if isAppended { put(child, orderedBy: anchor, into: other, at: 0) }
        if level == 0, nextAnchor(node) == 0 { lastLeaf = other }
        setNextAnchor(node, first)

        if node == list.root.pointee.load(ordering: .relaxed) {
            precondition(level + 1 < Self.levelsMax, "a tree of \(level + 1) levels")
            let root = makeNode(level: level + 1, skip: 0, first: KeyList.head, next: 0)
            put(node, orderedBy: KeyList.head, into: root, at: 0)
            put(other, orderedBy: first, into: root, at: 1)
            list.root.pointee.store(root, ordering: .releasing)
        } else {
            add(other, orderedBy: first, level: level + 1)
        }
        // The upper half is now reachable through the parent, so this node can drop it.
        if isAppended { return }
        list.order(node).pointee.store(order & ~15 | UInt64(kept), ordering: .releasing)
        if position <= kept {
            put(child, orderedBy: anchor, into: node, at: position)
        } else {
            put(child, orderedBy: anchor, into: other, at: position - kept)
        }
    }

    /// Inserts `child` into a node that has a free slot.
    ///
    /// The node's `order` is updated last, so that readers never see a half-written slot.
    @inline(__always)
    private func put(_ child: UInt32, orderedBy anchor: UInt32, into node: UInt32, at position: Int) {
        let order = list.order(node).pointee.load(ordering: .relaxed)
        let count = order & 15
        let free = order &>> (4 &+ 4 &* count) & 15
        let slot = Int(truncatingIfNeeded: free)
        list.numbers(node)[slot].store(number(of: anchor, list.skip(node)), ordering: .relaxed)
        list.children(node)[slot].store(child, ordering: .releasing)
        // The `order` word is a list of four-bit slot numbers. Insert the new slot at index `position`, and shift the
        // used slots after it up by one.
        let shift = 4 &+ 4 &* UInt64(truncatingIfNeeded: position)
        let below = (1 &<< shift) &- 1
        let through = (1 &<< (4 &+ 4 &* count)) &- 1
        let all = through &<< 4 | 15
        let next = order & below | free &<< shift | (order & through & ~below) &<< 4 | order & ~all
        list.order(node).pointee.store(next &+ 1, ordering: .releasing)
    }

    /// Appends entries to a node that is not yet visible to readers.
    private func copy(_ positions: Range<Int>, of node: UInt32, _ order: UInt64, to other: UInt32) {
        let level = Int(list.level(node))
        let isSameSkip = list.skip(node) == list.skip(other)
        for (slot, position) in positions.enumerated() {
            let child = list.child(node, order, position)
            let number =
                isSameSkip
                ? list.numbers(node)[KeyList.slot(order, position)].load(ordering: .relaxed)
                : self.number(of: orderingAnchor(child, level), list.skip(other))
            list.numbers(other)[slot].store(number, ordering: .relaxed)
            list.children(other)[slot].store(child, ordering: .relaxed)
        }
        list.order(other).pointee.store(KeyList.emptyOrder | UInt64(positions.count), ordering: .relaxed)
    }

    // MARK: Numbers that tell keys apart

    /// Whether the eight-byte key fragments in a node are all equal.
    ///
    /// Every search in such a node has to compare full keys.
    @inline(__always)
    private func isBlunt(_ node: UInt32, _ order: UInt64) -> Bool {
        let count = Int(truncatingIfNeeded: order & 15)
        guard count > KeyList.slotsMax / 2 - 1 else { return false }
        // Skip the head, which has no key.
        let first = list.firstAnchor(node) == KeyList.head ? 1 : 0
        return list.numbers(node)[KeyList.slot(order, first)].load(ordering: .relaxed)
            == list.numbers(node)[KeyList.slot(order, count &- 1)].load(ordering: .relaxed)
    }

    /// Replaces a node with a copy that skips a longer key prefix, if all keys in the node's range share such a prefix.
    ///
    /// The old node stays valid for concurrent readers. `key` is the key about to be inserted.
    @inline(never)
    private func sharpen(_ node: UInt32, _ order: UInt64, _ level: Int, _ key: ByteView) -> UInt32? {
        let (first, next) = (list.firstAnchor(node), nextAnchor(node))
        let isAtEdge = first == KeyList.head || next == 0
        // Budget two extra nodes for the first or last node of a level, which may split before it is replaced again.
        let nodes = isAtEdge ? 3 : 1
        guard (replacedNodes + nodes) * 16 <= entryCount else { return nil }
        let shared = isAtEdge ? commonCount(with: key) : sharedPrefix(list.key(first), list.key(next))
        guard shared > list.skip(node) else { return nil }
        replacedNodes += nodes
        let other = replace(node, order, level, skip: shared)
        if node == list.root.pointee.load(ordering: .relaxed) {
            list.root.pointee.store(other, ordering: .releasing)
        } else {
            let above = path[level + 1]
            let position = above.position - 1
            setChild(other, at: position, of: above.node)
        }
        return other
    }

    /// Returns a copy of a node whose eight-byte key fragments are taken from offset `skip` of each key.
    private func replace(_ node: UInt32, _ order: UInt64, _ level: Int, skip: Int) -> UInt32 {
        let other = makeNode(level: level, skip: skip, first: list.firstAnchor(node), next: nextAnchor(node))
        copy(0..<Int(order & 15), of: node, order, to: other)
        if node == lastLeaf { lastLeaf = other }
        return other
    }

    private func setChild(_ child: UInt32, at position: Int, of node: UInt32) {
        let slot = KeyList.slot(list.order(node).pointee.load(ordering: .relaxed), position)
        list.children(node)[slot].store(child, ordering: .releasing)
    }

    // MARK: The first and last node of each level

    /// Returns the length of the prefix that `key` shares with all stored keys.
    ///
    /// The length is also recorded, so that searches in the tree can skip the prefix.
    private func commonCount(with key: ByteView) -> Int {
        if !mayRelyOnCommon { return 0 }
        let known = list.commonCount.pointee.load(ordering: .relaxed)
        if known > 0 { return Int(known) }
        let first = list.key(list.anchor(after: KeyList.head))
        let common = min(sharedPrefix(first, list.key(lastAnchor)), sharedPrefix(first, key))
        if common == 0 { mayRelyOnCommon = false }
        list.commonCount.pointee.store(UInt32(truncatingIfNeeded: common), ordering: .releasing)
        return common
    }

    /// Shortens the common prefix before inserting a key that does not start with it.
    ///
    /// This copies the first and last node of each level. If the budget for replaced nodes is used up, the copies skip
    /// no prefix at all; `sharpen` has reserved room for these final copies.
    @inline(never)
    func shortenCommonPrefix(_ key: ByteView) {
        let common = Int(list.commonCount.pointee.load(ordering: .relaxed))
        var shared = min(common, sharedPrefix(list.key(list.anchor(after: KeyList.head)), key))
        let copies = 2 * (Int(list.level(list.root.pointee.load(ordering: .relaxed))) + 1)
        if (replacedNodes + copies) * 16 > entryCount { shared = 0 }
        if shared > 0 { replacedNodes += copies } else { mayRelyOnCommon = false }
        let root = list.root.pointee.load(ordering: .relaxed)
        list.root.pointee.store(widened(root, to: shared), ordering: .releasing)
        list.commonCount.pointee.store(UInt32(truncatingIfNeeded: shared), ordering: .releasing)
    }

    /// Reduces the skipped prefix to at most `skip` bytes, in `node` and in its leftmost and rightmost descendants.
    ///
    /// Returns `node`, or its copy if it had to change.
    private func widened(_ node: UInt32, to skip: Int) -> UInt32 {
        let order = list.order(node).pointee.load(ordering: .relaxed)
        let level = Int(list.level(node))
        let wide = list.skip(node) <= skip ? node : replace(node, order, level, skip: skip)
        guard level > 0 else { return wide }
        let now = list.order(wide).pointee.load(ordering: .relaxed)
        let last = Int(now & 15) - 1
        if list.firstAnchor(node) == KeyList.head {
            setChild(widened(list.child(wide, now, 0), to: skip), at: 0, of: wide)
        }
        // This is not an `else` branch, because a node's only child is both its first and its last child.
        if nextAnchor(node) == 0 { setChild(widened(list.child(wide, now, last), to: skip), at: last, of: wide) }
        return wide
    }

    /// The anchor that provides an entry's sort key.
    ///
    /// In a leaf, this is `child` itself. In a branch, it is the first anchor below `child`.
    @inline(__always)
    private func orderingAnchor(_ child: UInt32, _ level: Int) -> UInt32 {
        level == 0 ? child : list.firstAnchor(child)
    }

    @inline(__always)
    private func number(of anchor: UInt32, _ skip: Int) -> UInt64 {
        anchor == KeyList.head ? 0 : orderedWord(list.key(anchor), from: skip)
    }

    // MARK: Nodes

    private func nextAnchor(_ node: UInt32) -> UInt32 {
        (list.base + Int(node)).load(fromByteOffset: 184, as: UInt32.self)
    }

    private func setNextAnchor(_ node: UInt32, _ anchor: UInt32) {
        (list.base + Int(node)).storeBytes(of: anchor, toByteOffset: 184, as: UInt32.self)
    }

    private func makeNode(level: Int, skip: Int, first: UInt32, next: UInt32) -> UInt32 {
        let node = takeTreeNode()
        fillNode(node, level: level, skip: skip, first: first, next: next)
        return node
    }

    private func fillNode(_ node: UInt32, level: Int, skip: Int, first: UInt32, next: UInt32) {
        list.order(node).initialize(to: Atomic(KeyList.emptyOrder))
        for slot in 0..<KeyList.slotsMax {
            (list.numbers(node) + slot).initialize(to: Atomic(.max))
            (list.children(node) + slot).initialize(to: Atomic(0))
        }
        let address = list.base + Int(node)
        address.storeBytes(of: UInt32(truncatingIfNeeded: skip), toByteOffset: 176, as: UInt32.self)
        address.storeBytes(of: first, toByteOffset: 180, as: UInt32.self)
        address.storeBytes(of: next, toByteOffset: 184, as: UInt32.self)
        address.storeBytes(of: UInt32(truncatingIfNeeded: level), toByteOffset: 188, as: UInt32.self)
    }
}
