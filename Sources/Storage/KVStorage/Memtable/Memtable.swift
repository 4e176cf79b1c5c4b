import CMemory
import Synchronization

/// A tablet's newest writes in memory: a sorted list indexed by a tree, plus the range deletions.
///
/// 1. One writer, the tablet's home scheduler, inserts until the memtable is sealed. Any thread may read concurrently,
/// and must filter by sequence. A worker may insert the first batch, before any other thread knows the memtable.
/// 2. The arena has a fixed size, and its pages are committed on first use. The tablet seals the memtable if a batch
/// would not fit. Keys grow up from the start and values down from the end, so that searches touch fewer cache lines.
/// 3. The flush stores the last batch's mark with the data. Until then, the Raft log must be kept from the first
/// batch's applied index.
// SENDABLE: `list` and `index` allow one writer and many readers. The writer's fields are used only on the home
// scheduler until sealing publishes them through the tablet's mutex. `ranges` and `expiries` have their own mutexes.
final class Memtable: @unchecked Sendable {
    /// Orders a tablet's memtables; it is final once the memtable is active.
    var id: UInt64
    let list: KeyList
    let capacity: Int
    let index: AnchorIndex
    let expiries = Mutex(MemtableExpiries())

    // Only the writer uses these fields until the memtable is sealed.
    /// Where the next node may start.
    private var front = KeyList.firstFree
    /// The arena offset of the most recently stored value.
    ///
    /// Values grow downwards from the end of the arena.
    private var back: Int
    private(set) var entryCount = 0
    private var keyCount = 0
    private(set) var tombstoneCount = 0
    private var expiringCount = 0
    /// The node that was stored last.
    private var lastNode: UInt32 = 0
    private(set) var mark: TabletMark
    private(set) var firstIndex: UInt64?
    private(set) var lastSequence: UInt64
    /// The sequence of the first entry.
    private var firstSequence: UInt64 = 0
    /// The number of the first log segment after this memtable's records.
    ///
    /// It is set when the memtable is sealed, and matters only if the tablet has its own log.
    var logNumberAfter: UInt64 = 0
    /// The monotonic time at which the first batch was written.
    private(set) var bornNanoseconds: UInt64 = 0
    /// The anchor of the last key.
    private(set) var lastAnchor = KeyList.head
    /// The leaf that holds `lastAnchor`.
    var lastLeaf = KeyList.firstLeaf
    /// The nodes that the last search visited, by level.
    let path: UnsafeMutablePointer<Step>
    /// Whether keys have arrived in strictly ascending order.
    private(set) var isInOrder = true
    /// The arena bytes that the tree uses.
    private var treeBytes = 0
    /// The bounds of the space reserved for the next tree nodes.
    private var treeFront = 0
    private var treeEnd = 0
    /// The number of tree nodes that were replaced by copies.
    var replacedNodes = 0
    /// Whether the tree may skip a prefix that all keys share; once false, it stays false.
    var mayRelyOnCommon = true

    /// The prefetched anchors of the next batch's keys, in batch order; 0 for an absent key.
    private var expected: [UInt32] = []
    private var rewriting: RowRewriting

    /// The number of range deletions; lookups and further range deletions get slower as it grows.
    private(set) var rangeCount = 0
    private let hasRanges = Atomic<Bool>(false)
    private let ranges = Mutex<RangeTombstoneSet>(RangeTombstoneSet([]))

    private let ledger: MemoryLedger
    private let isArenaReused: Bool
    /// The bytes charged to the shared budget so far.
    private var charged = 0
    private var usesLargePages = false

    init(
        id: UInt64,
        capacity: Int,
        mark: TabletMark,
        lastSequence: UInt64,
        ledger: MemoryLedger,
        rewrittenPrefix: UInt8? = nil
    ) {
        precondition(capacity > KeyList.firstFree && capacity < Int(UInt32.max), "memtable of \(capacity) bytes")
        self.id = id
        self.capacity = capacity
        index = AnchorIndex(arenaBytes: capacity)
        back = capacity
        self.mark = mark
        self.lastSequence = lastSequence
        self.ledger = ledger
        rewriting = RowRewriting(prefix: rewrittenPrefix, capacity: capacity)
        let alignment = capacity > 2 * Self.largePage ? Self.largePage : 64
        let arena = ledger.arenas.take(capacity, alignment: alignment)
        list = KeyList(base: arena.memory)
        isArenaReused = arena.isReused
        list.link(KeyList.head).initialize(to: Atomic(0))
        path = .allocate(capacity: Self.levelsMax)
        path.initialize(repeating: Step(node: 0, position: 0), count: Self.levelsMax)
        plantTree()
    }

    deinit {
        ledger.addMemtableBytes(-charged)
        ledger.noteFreed(used)
        ledger.arenas.give(list.base, capacity, wasReused: isArenaReused)
        path.deallocate()
    }

    /// The number of arena bytes in use.
    ///
    /// Only the writer may read this property.
    var used: Int { front &+ (capacity &- back) }

    /// The number of bytes that the memtable's indexes use outside the arena.
    ///
    /// Only the writer may read this property.
    var indexBytes: Int { index.byteCount &+ expiringCount &* MemtableExpiries.bytesPerEntry }

    /// Adds the memtable's growth since the last call to the shared memory budget.
    ///
    /// Only the writer may call this method.
    func chargeGrowth() {
        let used = used
        if used > 2 * Self.largePage, !usesLargePages { useLargePages() }
        let bytes = used + indexBytes
        ledger.addMemtableBytes(bytes - charged)
        charged = bytes
    }

    /// Prepares the arena for a batch of `bytes`, so that a large batch causes few page faults.
    func expectGrowth(by bytes: Int) { if bytes > 2 * Self.largePage, !usesLargePages { useLargePages() } }

    /// The size of a huge page.
    private static let largePage = 2 << 20

    /// Switches the arena to huge pages, which speed up searches in a large memtable.
    ///
    /// A new arena uses normal pages. It fills from both ends, so even a nearly idle tablet would otherwise occupy two
    /// huge pages.
    private func useLargePages() {
        usesLargePages = true
        guard capacity > 2 * Self.largePage else { return }
        kv_use_large_pages(list.base, capacity, Self.largePage)
    }

    /// Whether nothing was written, not even a mark.
    var isClean: Bool { firstIndex == nil }

    /// Whether the memtable holds neither keys nor range deletions.
    ///
    /// An empty memtable may still carry a newer mark.
    var isEmpty: Bool { entryCount == 0 && !hasRanges.load(ordering: .acquiring) }

    /// Whether in-place overwrites have saved enough space to justify a larger memtable.
    var isOftenOverwritten: Bool { rewriting.overwrittenBytes > used / 4 }

    /// Whether the memtable has outgrown the CPU cache.
    var isWorthPrefetching: Bool { used > 256 << 10 }

    /// Whether the arena has room for `bytes` more bytes.
    func fits(bytes: Int) -> Bool { bytes <= room }

    private var room: Int { capacity - (used - treeBytes + Self.treeBytesMax(entryCount)) }

    /// Allows the next batch to overwrite, in place, rows that are newer than `pinnedSequence`.
    ///
    /// `bytes` is an upper bound on the space that the batch needs. Only the writer may call this method.
    func allowRewriting(after pinnedSequence: UInt64, forBatchOf bytes: Int) {
        rewriting.begin(pinnedSequence: pinnedSequence, spareBytes: room - bytes)
    }

    /// An upper bound on the arena space that the entries need, including headers, alignment, capacity fields and tree
    /// growth.
    static func worstCase(entries: Int, bytes: Int) -> Int {
        bytes + entries * (KeyList.nodeHeader + KeyList.rowHeader + 12 + treeBytesPerEntry)
    }

    /// Records that a batch with this mark has been inserted.
    ///
    /// Only the writer may call this method.
    func advance(to mark: TabletMark, lastSequence: UInt64, nowNanoseconds: UInt64) {
        if firstIndex == nil {
            firstIndex = mark.appliedIndex
            bornNanoseconds = nowNanoseconds
        }
        self.mark = mark
        self.lastSequence = lastSequence
    }

    /// The newest version of `key` at or below `tag`; 0 if there is none.
    ///
    /// Thread-safe.
    @inline(__always)
    func find(_ key: ByteView, hash: UInt64, _ tag: UInt64) -> UInt32 {
        let anchor = index.probe(hash: hash)?.anchor(of: key, in: list) ?? list.anchor(of: key)
        return anchor == 0 ? 0 : list.version(of: anchor, atMost: tag)
    }

    /// Stores the prefetched anchors for the next batch.
    ///
    /// Writer only.
    func expect(_ anchors: ArraySlice<UInt32>) {
        if !expected.isEmpty { expected.removeAll(keepingCapacity: true) }
        if !anchors.isEmpty { expected.append(contentsOf: anchors) }
    }

    /// Inserts an entry; `position` is its index among the prefetched anchors, if any.
    ///
    /// Writer only.
    /// - Precondition: the entry fits, and `tag` is newer than all other versions of the key.
    func insert(_ key: ByteView, _ tag: UInt64, _ value: ByteView, expected position: Int = .max) {
        if entryCount == 0 { begin(with: EntryTag.sequence(tag)) }
        entryCount &+= 1
        if WriteKind.put != EntryTag.kind(tag) { tombstoneCount &+= 1 }
        if position < expected.count {
            let anchor = expected[position]
            // The anchors may have been prefetched for a different batch, so verify the key.
            if anchor != 0, compareBytes(list.key(anchor), key) == 0 { return addVersion(anchor, key, tag, value) }
        }
        let probe = index.probe(hash: hashKey(key))
        if let anchor = probe?.anchor(of: key, in: list), anchor != 0 { return addVersion(anchor, key, tag, value) }
        if mayRelyOnCommon, list.compareCommon(key) != 0 { shortenCommonPrefix(key) }
        // Keys often arrive in sorted order, so compare with the last key before searching the tree.
        let order = lastAnchor == KeyList.head ? -1 : compareBytes(list.key(lastAnchor), key)
        if order == 0 { return addVersion(lastAnchor, key, tag, value) }
        if order < 0 {
            let node = storeNode(key, tag, value, flag: 0)
            link(node, after: lastAnchor, before: 0)
            lastAnchor = node
            if !plantLast(node) {
                _ = descend(to: key)
                plant(node)
            }
            return noteKey(node, at: probe)
        }
        let (before, next, isFound) = descend(to: key)
        if isFound { return addVersion(before, key, tag, value) }
        isInOrder = false
        let node = storeNode(key, tag, value, flag: 0)
        // Use the next anchor that the tree search found, if any. Looking it up in the list could cause a CPU cache
        // miss.
        link(node, after: before, before: next != 0 ? next : list.anchor(after: before))
        plant(node)
        noteKey(node, at: probe)
    }

    /// Records the expiry time of the most recently inserted entry.
    ///
    /// Only the writer may call this method.
    ///
    /// - Precondition: the entry's key is never overwritten in place.
    func noteExpiry(_ moment: UInt64, sequence: UInt64) {
        assert(EntryTag.sequence(list.tag(lastNode)) == sequence, "a row that is overwritten in place expires")
        expiringCount += 1
        expiries.withLock { $0.add(lastNode, moment: moment, sequence: sequence) }
    }

    /// Adds a newly linked key to the index.
    ///
    /// There is no index while keys arrive in order. That indicates a bulk load, whose keys are rarely read back soon.
    @inline(__always)
    private func noteKey(_ anchor: UInt32, at probe: AnchorIndex.Probe?) {
        keyCount &+= 1
        probe?.add(anchor)
        if !isInOrder { index.grow(toHold: keyCount, of: list) }
    }

    /// Stores the base sequence; entries store only their offset from it.
    private func begin(with sequence: UInt64) {
        firstSequence = sequence
        list.base.storeBytes(of: sequence, toByteOffset: KeyList.sequenceOffset, as: UInt64.self)
    }

    /// Links a key's first version into the list.
    @inline(__always)
    private func link(_ node: UInt32, after before: UInt32, before next: UInt32) {
        list.link(node).initialize(to: Atomic(next))
        list.link(before).pointee.store(node, ordering: .releasing)
    }

    /// Adds a newer version to the chain of an existing key.
    @inline(__always)
    private func addVersion(_ anchor: UInt32, _ key: ByteView, _ tag: UInt64, _ value: ByteView) {
        if exchange(&isInOrder, with: false) { index.grow(toHold: keyCount, of: list) }
        let older = list.newest(anchor)
        precondition(list.tag(older) < tag, "version \(tag) after \(list.tag(older))")
        if rewriting.covers(key), overwrite(older, tag, value) { return }
        let node = storeNode(key, tag, value, flag: KeyList.versionBit)
        list.link(node).initialize(to: Atomic(older))
        list.newerLink(anchor).pointee.store(node, ordering: .releasing)
        if older != anchor { list.newerLink(older).pointee.store(node, ordering: .releasing) }
    }

    /// Overwrites a key's newest version in place; returns false if that is not allowed.
    private func overwrite(_ node: UInt32, _ tag: UInt64, _ value: ByteView) -> Bool {
        let (row, oldTag) = (list.row(node), list.tag(node))
        let room = Int((row - RowRewriting.roomWordBytes).load(as: UInt32.self))
        guard EntryTag.kind(tag) == WriteKind.put, EntryTag.kind(oldTag) == WriteKind.put,
            rewriting.replaces(sequence: EntryTag.sequence(oldTag), room: room, withValueOf: value.count)
        else { return false }
        entryCount &-= 1
        fill(row, tag, value)
        return true
    }

    /// Allocates and fills a node, except for its link.
    @inline(__always)
    private func storeNode(
        _ key: ByteView,
        _ tag: UInt64,
        _ value: ByteView,
        flag: UInt32
    ) -> UInt32 {
        let node = (front &+ 3) & ~3
        let end = node &+ KeyList.nodeHeader &+ key.count
        let isRewritten = rewriting.covers(key)
        let room = isRewritten ? rewriting.takeRoom(forValueOf: value.count) : value.count
        let row = (back &- KeyList.rowHeader &- room) & ~3
        let start = isRewritten ? row &- RowRewriting.roomWordBytes : row
        precondition(end <= start, "memtable of \(capacity) bytes overrun at \(end), \(start)")
        front = end
        back = start
        if isRewritten { list.base.storeBytes(of: UInt32(room), toByteOffset: start, as: UInt32.self) }
        let offset = UInt32(truncatingIfNeeded: node)
        let address = list.base + node
        address.storeBytes(of: UInt32(truncatingIfNeeded: key.count) | flag, toByteOffset: 4, as: UInt32.self)
        address.storeBytes(of: UInt32(truncatingIfNeeded: row), toByteOffset: 8, as: UInt32.self)
        (address + KeyList.nodeHeader).copyMemory(from: key.base, byteCount: key.count)
        list.newerLink(offset).initialize(to: Atomic(0))
        fill(list.base + row, tag, value)
        lastNode = offset
        return offset
    }

    @inline(__always)
    private func fill(_ row: UnsafeMutableRawPointer, _ tag: UInt64, _ value: ByteView) {
        let above = EntryTag.sequence(tag) &- firstSequence
        precondition(above <= UInt32.max, "sequence \(EntryTag.sequence(tag)) after \(firstSequence) in one memtable")
        precondition(value.count < 1 << KeyList.kindShift, "a value of \(value.count) bytes")
        let length = UInt32(truncatingIfNeeded: value.count) | UInt32(EntryTag.kind(tag)) &<< KeyList.kindShift
        list.sequenceWord(of: row).pointee.store(UInt32(truncatingIfNeeded: above), ordering: .relaxed)
        list.lengthWord(of: row).pointee.store(length, ordering: .relaxed)
        (row + KeyList.rowHeader).copyMemory(from: value.base, byteCount: value.count)
    }

    /// Adds a range deletion.
    ///
    /// Only the writer may call this method.
    func insertRange(_ tombstone: RangeTombstone) {
        rangeCount += 1
        ranges.withLock { $0 = $0.adding(tombstone) }
        hasRanges.store(true, ordering: .releasing)
    }

    /// The range deletions so far.
    ///
    /// Thread-safe.
    var rangeTombstones: RangeTombstoneSet? {
        guard hasRanges.load(ordering: .acquiring) else { return nil }
        return ranges.withLock { $0 }
    }

    /// Allocates a tree node.
    ///
    /// A large tree allocates nodes in batches, to waste less on cache-line alignment.
    func takeTreeNode() -> UInt32 {
        if treeFront == treeEnd {
            let count = entryCount < Self.treeIsLargeAt ? 1 : Self.treeNodesAtOnce
            let node = (front &+ 63) & ~63
            let end = node &+ count &* KeyList.treeNodeBytes
            precondition(end <= back, "memtable of \(capacity) bytes overrun at \(end), \(back)")
            treeBytes &+= end &- front
            front = end
            (treeFront, treeEnd) = (node, end)
        }
        defer { treeFront &+= KeyList.treeNodeBytes }
        return UInt32(truncatingIfNeeded: treeFront)
    }
}
