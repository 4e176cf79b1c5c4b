import CMemory
import Synchronization

/// Reuses the arenas of freed memtables, which avoids page faults and zeroing.
///
/// Only a few idle arenas are kept, and `trim` frees those that stay unused. Large arenas are not kept, because their
/// huge pages cause few faults anyway.
///
/// A reused arena occupies physical memory for its whole capacity, even if it holds little data. Only a few reused
/// arenas may therefore be in use at a time.
final class ArenaPool: Sendable {
    // SENDABLE: an arena has one owner at a time.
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

    /// The maximum number of idle arenas that the pool keeps.
    private static let countMax = 2
    /// Larger arenas are not kept, because they would tie up too much memory.
    private static let arenaBytesMax = 32 << 20
    /// Smaller arenas are not worth keeping.
    private static let bytesMin = 1 << 20

    private let arenas = Mutex<[Arena]>([])
    /// The number of bytes that the pool may still hand out as reused arenas.
    ///
    /// An arena's size is subtracted when it is reused, and added back when it is returned.
    private let reusableBytes: Atomic<Int>

    init(reusedBytesMax: Int) { reusableBytes = Atomic(reusedBytesMax) }

    deinit { removeAll() }

    func removeAll() { for arena in arenas.withLock({ exchange(&$0, with: []) }) { arena.free() } }

    /// Returns `capacity` uninitialized bytes.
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

    /// Returns an arena to the pool; `capacity` must be the value that was passed to `take`.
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

    /// Frees the arenas that have been idle since the previous call, and returns their total capacity.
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
