import CMemory
import Synchronization

/// Keeps the memory of a few memtables that are gone for those that come next: memory that was touched before costs no page
/// faults and need not be cleared.
///
/// Bounded by number, and large ones are not kept: memory that waits here is memory that somebody else lacks, and a large arena is
/// mapped in large pages, of which few are to be cleared. `trim` lets go of what nobody took for a while.
///
/// A reused arena is resident as a whole, however little its memtable holds. So only a few are in use at a time.
final class ArenaPool: Sendable {
    // SENDABLE: the memory belongs to whoever has taken it out of here.
    private struct Arena: @unchecked Sendable {
        let memory: UnsafeMutableRawPointer
        let capacity: Int
        var isOld = false

        /// Large arenas bypass the allocator, which would keep their pages after they are freed.
        init(capacity: Int, alignment: Int) {
            self.capacity = capacity
            memory =
                capacity >= bytesMin
                ? kv_map(capacity, alignment) : .allocate(byteCount: capacity, alignment: alignment)
        }

        init(memory: UnsafeMutableRawPointer, capacity: Int) {
            self.memory = memory
            self.capacity = capacity
        }

        func free() { if capacity >= bytesMin { kv_unmap(memory, capacity) } else { memory.deallocate() } }
    }

    /// How many are kept.
    private static let countMax = 2
    /// Larger ones are not kept: one would be more than all others together.
    private static let arenaBytesMax = 32 << 20
    /// Smaller ones are not worth keeping.
    private static let bytesMin = 1 << 20

    private let arenas = Mutex<[Arena]>([])
    /// How many more bytes of reused arenas may be in use.
    private let reusableBytes: Atomic<Int>

    init(reusedBytesMax: Int) { reusableBytes = Atomic(reusedBytesMax) }

    deinit { removeAll() }

    func removeAll() { for arena in arenas.withLock({ exchange(&$0, with: []) }) { arena.free() } }

    /// `capacity` bytes of whatever content.
    func take(_ capacity: Int, alignment: Int) -> (memory: UnsafeMutableRawPointer, isReused: Bool) {
        let kept = arenas.withLock { arenas -> Arena? in
            guard capacity <= reusableBytes.load(ordering: .relaxed),
                let index = arenas.lastIndex(where: { $0.capacity == capacity })
            else { return nil }
            reusableBytes.subtract(capacity, ordering: .relaxed)
            return arenas.remove(at: index)
        }
        return ((kept ?? Arena(capacity: capacity, alignment: alignment)).memory, kept != nil)
    }

    /// Takes memory back that `take` gave with the same capacity.
    func give(_ memory: UnsafeMutableRawPointer, _ capacity: Int, wasReused: Bool) {
        if wasReused { reusableBytes.add(capacity, ordering: .relaxed) }
        let arena = Arena(memory: memory, capacity: capacity)
        let dropped = arenas.withLock { arenas -> Arena? in
            guard capacity >= Self.bytesMin, capacity <= Self.arenaBytesMax else { return arena }
            arenas.append(arena)
            return arenas.count > Self.countMax ? arenas.removeFirst() : nil
        }
        dropped?.free()
    }

    /// Frees what was there at the last call already.
    ///
    /// - Returns: How many bytes of address space that was.
    func trim() -> Int {
        let old = arenas.withLock { arenas -> [Arena] in
            let old = arenas.filter(\.isOld)
            arenas.removeAll(where: \.isOld)
            for index in arenas.indices { arenas[index].isOld = true }
            return old
        }
        for arena in old { arena.free() }
        return old.reduce(0) { $0 + $1.capacity }
    }
}
