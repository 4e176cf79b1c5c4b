import Synchronization

/// Guesses a key's anchor from its hash, which spares a search of the tree; every guess must be checked.
///
/// A search waits for memory at each level of the tree, and a guess waits once. One writer notes anchors, and any
/// thread may guess. A later key with the same slot replaces an earlier one.
struct AnchorHints: ~Copyable {
    typealias Slot = UnsafeMutablePointer<Atomic<UInt32>>

    private static let arenaBytesPerSlot = 128

    /// Nil until the first anchor is noted, so that small memtables pay nothing.
    private let slots = Atomic<Slot?>(nil)
    private let slotCount: Int

    init(arenaBytes: Int) {
        let wanted = max(1, arenaBytes / Self.arenaBytesPerSlot)
        slotCount = 1 << (Int.bitWidth - 1 - wanted.leadingZeroBitCount)
    }

    deinit { slots.load(ordering: .acquiring)?.deallocate() }

    var byteCount: Int { slots.load(ordering: .relaxed) == nil ? 0 : slotCount * MemoryLayout<UInt32>.size }

    /// Notes an anchor whose node is complete.
    ///
    /// Writer only.
    @inline(__always)
    func note(_ anchor: UInt32, hash: UInt64) {
        let first = slots.load(ordering: .relaxed) ?? allocate()
        first[position(of: hash)].store(anchor, ordering: .releasing)
    }

    /// The anchor of a key with this hash, or of another key; 0 if there is none.
    @inline(__always)
    func guess(hash: UInt64) -> UInt32 { slot(hash: hash)?.pointee.load(ordering: .acquiring) ?? 0 }

    /// Where the guess for this hash is kept; the pointer is valid as long as the hints are.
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
