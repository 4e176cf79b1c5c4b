import Synchronization

/// Limits a node's open tables, by count and by the size of their indexes and filters.
///
/// Each `SSTableFile` keeps its reader in a slot. The cache closes readers by the CLOCK algorithm, so recording a use
/// costs one relaxed store. Thread-safe.
package final class SSTableCache: Sendable {
    let links = TableLinks()
    package let openMax: Int
    /// The memory limit for the indexes and filters of open tables.
    package let bytesMax: Int
    private let ring = Mutex(Ring())

    private struct Ring {
        var residents: [Resident] = []
        var bytes = 0
        var hand = 0

        mutating func forget(at index: Int) { bytes -= residents.remove(at: index).bytes }

        mutating func forgetAbsent() {
            residents.removeAll { $0.slot.isAbandoned }
            bytes = residents.reduce(0) { $0 + $1.bytes }
        }
    }

    private struct Resident {
        let slot: ReaderSlot
        let bytes: Int
    }

    /// Creates an empty cache.
    ///
    /// The cache always allows at least one open table, even if that table alone exceeds `bytesMax`.
    package init(openMax: Int, bytesMax: Int) {
        precondition(openMax > 0, "a table cache of \(openMax) tables")
        self.openMax = openMax
        self.bytesMax = bytesMax
    }

    package var openCount: Int { ring.withLock { $0.residents.count { $0.slot.isOpen } } }

    /// How many bytes the indexes and filters of open tables take.
    package var bytes: Int { ring.withLock { $0.bytes } }

    /// Registers a newly opened table, and closes other tables if a limit is exceeded.
    ///
    /// The `bytes` argument is the size of the table's index and filter.
    func opened(_ slot: ReaderSlot, bytes: Int) {
        ring.withLock { ring in
            ring.residents.append(Resident(slot: slot, bytes: bytes))
            ring.bytes += bytes
            guard isOver(ring) else { return }
            ring.forgetAbsent()
            var passes = ring.residents.count * 2
            while isOver(ring), passes > 0 {
                passes -= 1
                if ring.hand >= ring.residents.count { ring.hand = 0 }
                let candidate = ring.residents[ring.hand].slot
                if candidate === slot || candidate.wasUsedSinceLastAsked() {
                    ring.hand += 1
                } else {
                    candidate.close()
                    ring.forget(at: ring.hand)
                }
            }
        }
    }

    private func isOver(_ ring: Ring) -> Bool {
        ring.residents.count > openMax || (ring.bytes > bytesMax && ring.residents.count > 1)
    }
}

/// Holds an open table's reader, and is shared by the table and the cache.
///
/// It avoids a weak reference to the table, which would make the table's reference counting several times slower.
final class ReaderSlot: Sendable {
    private let reader = Mutex<SSTableReader?>(nil)
    private let used = Atomic<Bool>(false)
    private let abandoned = Atomic<Bool>(false)

    var isOpen: Bool { reader.withLock { $0 != nil } }

    /// Whether the table that owned this slot no longer exists.
    var isAbandoned: Bool { abandoned.load(ordering: .relaxed) }

    /// Returns the reader if the table is open, and marks it as used.
    @inline(__always)
    func use() -> SSTableReader? {
        guard let present = reader.withLock({ $0 }) else { return nil }
        if !used.load(ordering: .relaxed) { used.store(true, ordering: .relaxed) }
        return present
    }

    /// Stores the given reader unless the slot already has one, and returns the reader that the slot now holds.
    func keep(_ opened: SSTableReader) -> SSTableReader {
        used.store(true, ordering: .relaxed)
        return reader.withLock { slot -> SSTableReader in
            if let other = slot { return other }
            slot = opened
            return opened
        }
    }

    func wasUsedSinceLastAsked() -> Bool { used.exchange(false, ordering: .relaxed) }

    func close() {
        // Reads in progress hold their own references, so the file closes when they finish.
        let closed = reader.withLock { $0.take() }
        withExtendedLifetime(closed) {}
    }

    /// Closes the slot permanently.
    func abandon() {
        abandoned.store(true, ordering: .relaxed)
        close()
    }
}
