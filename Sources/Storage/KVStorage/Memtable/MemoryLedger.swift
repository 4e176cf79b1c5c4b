import CMemory
import Synchronization

/// Counts the memory of all memtables of a node, reuses their arenas, and returns freed memory to the system.
final class MemoryLedger: Sendable {
    let arenas: ArenaPool
    private let memtableBytesUsed = Atomic<Int>(0)
    private let freedBytes = Atomic<Int>(0)
    private let arenasTrimmedAt = Atomic<UInt64>(0)

    init(memtableBytesMax: Int = .max) { arenas = ArenaPool(reusedBytesMax: memtableBytesMax / 8) }

    var memtableBytes: Int { memtableBytesUsed.load(ordering: .relaxed) }

    func addMemtableBytes(_ bytes: Int) { memtableBytesUsed.add(bytes, ordering: .relaxed) }

    func noteFreed(_ bytes: Int) { freedBytes.add(bytes, ordering: .relaxed) }

    /// Frees arenas that have been idle for a few seconds.
    ///
    /// Any thread; cheap to call often.
    func trimArenas(_ nowNanoseconds: UInt64) {
        let last = arenasTrimmedAt.load(ordering: .relaxed)
        guard nowNanoseconds >= last &+ 5_000_000_000,
            arenasTrimmedAt.compareExchange(expected: last, desired: nowNanoseconds, ordering: .relaxed).exchanged
        else { return }
        noteFreed(arenas.trim())
    }

    /// After this many freed bytes, the allocator is asked to give memory back to the system.
    private static let trimBytesMin = 8 << 20

    /// Whether enough memory has been freed to make trimming the heap worthwhile.
    ///
    /// Returning true resets the count of freed bytes, so concurrent callers do not all trim.
    func shouldTrim() -> Bool {
        let freed = freedBytes.load(ordering: .relaxed)
        guard freed >= Self.trimBytesMin else { return false }
        return freedBytes.compareExchange(expected: freed, desired: 0, ordering: .relaxed).exchanged
    }

    /// Returns free heap memory to the system; the allocator would otherwise keep it.
    static func trim() { kv_memory_trim() }
}
