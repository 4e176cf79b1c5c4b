import Synchronization

/// A hash table that guesses a key's list node (its anchor), to avoid searching the tree.
///
/// A tree search can miss the CPU cache at every level, while a guess misses once. Colliding keys overwrite each other,
/// so the caller must verify every guess. One writer adds anchors, and any thread may guess.
struct AnchorHints: ~Copyable {
    typealias Slot = UnsafeMutablePointer<Atomic<UInt32>>

    private static let arenaBytesPerSlot = 128

    /// The hash table, which is allocated when the first hint is stored so that small memtables need no memory for it.
    private let slots = Atomic<Slot?>(nil)
    private let slotCount: Int

    init(arenaBytes: Int) {
        let wanted = max(1, arenaBytes / Self.arenaBytesPerSlot)
        slotCount = 1 << (Int.bitWidth - 1 - wanted.leadingZeroBitCount)
    }

    deinit { slots.load(ordering: .acquiring)?.deallocate() }

    var byteCount: Int { slots.load(ordering: .relaxed) == nil ? 0 : slotCount * MemoryLayout<UInt32>.size }

    /// Stores a hint for `anchor`, which must be fully initialized.
    ///
    /// Writer only.
    @inline(__always)
    func note(_ anchor: UInt32, hash: UInt64) {
        let first = slots.load(ordering: .relaxed) ?? allocate()
        first[position(of: hash)].store(anchor, ordering: .releasing)
    }

    /// The anchor stored for this hash, or 0 if there is none.
    ///
    /// After a hash collision, it may belong to a different key.
    @inline(__always)
    func guess(hash: UInt64) -> UInt32 { slot(hash: hash)?.pointee.load(ordering: .acquiring) ?? 0 }

    /// A pointer to the slot for this hash, valid for the lifetime of `self`.
    @inline(__always)
    func slot(hash: UInt64) -> Slot? { slots.load(ordering: .acquiring).map { $0 + position(of: hash) } }

    @inline(__always)
    private func position(of hash: UInt64) -> Int { Int(truncatingIfNeeded: hash) & (slotCount &- 1) }

    private func allocate() -> Slot {
        let first = Slot.allocate(capacity: slotCount)
        for position in 0..<slotCount { (first + position).initialize(to: Atomic(0)) }
        slots.store(first, ordering: .releasing)
        return first
    }
}
