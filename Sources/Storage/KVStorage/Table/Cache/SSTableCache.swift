import Synchronization

/// Limits a node's open tables, by count and by the size of their indexes and filters.
///
/// Each `SSTableFile` keeps its reader in a slot. The cache closes readers by the CLOCK algorithm, so recording a use
/// costs one relaxed store. Thread-safe.
package final class SSTableCache: Sendable {
    /// This many tables may stay open even if the process is short of file descriptors.
    package static let reservedOpenCount = 512

    let links = TableLinks()
    package let openMax: Int
    /// The memory limit for the indexes and filters of open tables.
    package let bytesMax: Int
    private let hasSpareDescriptors: @Sendable () -> Bool
    private let ring = Mutex(Ring())
    /// The memory that all tables would need if they were open.
    private let expectedBytes = Atomic<Int>(0)

    private struct Ring {
        private(set) var residents: [Resident] = []
        private var positions: [ObjectIdentifier: Int] = [:]
        private(set) var bytes = 0
        private(set) var openingCount: UInt64 = 0
        private var hand = 0

        mutating func add(_ resident: Resident) {
            positions[ObjectIdentifier(resident.slot)] = residents.count
            residents.append(resident)
            (bytes, openingCount) = (bytes + resident.bytes, openingCount + 1)
        }

        /// Removes a slot, and moves the last resident to its position.
        mutating func remove(_ slot: ReaderSlot) {
            guard let position = positions.removeValue(forKey: ObjectIdentifier(slot)) else { return }
            residents.swapAt(position, residents.count - 1)
            bytes -= residents.removeLast().bytes
            if position < residents.count { positions[ObjectIdentifier(residents[position].slot)] = position }
        }

        /// Moves the hand on, and returns the slot that it has passed.
        ///
        /// - Precondition: the ring is not empty.
        mutating func nextCandidate() -> ReaderSlot {
            if hand >= residents.count { hand = 0 }
            defer { hand += 1 }
            return residents[hand].slot
        }
    }

    private struct Resident {
        let slot: ReaderSlot
        let bytes: Int
    }

    /// Creates an empty cache.
    ///
    /// The cache always allows at least one open table, even if that table alone exceeds `bytesMax`. It grows beyond
    /// `reservedOpenCount` only while `hasSpareDescriptors` returns true; that is called on any thread.
    package init(openMax: Int, bytesMax: Int, hasSpareDescriptors: @escaping @Sendable () -> Bool = { true }) {
        precondition(openMax > 0, "a table cache of \(openMax) tables")
        self.openMax = openMax
        self.bytesMax = bytesMax
        self.hasSpareDescriptors = hasSpareDescriptors
    }

    package var openCount: Int { ring.withLock { $0.residents.count } }

    /// How often a table has been opened.
    package var openingCount: UInt64 { ring.withLock { $0.openingCount } }

    /// How many bytes the indexes and filters of open tables take.
    package var bytes: Int { ring.withLock { $0.bytes } }

    /// Registers a newly opened table, and closes other tables if a limit is exceeded.
    ///
    /// The `bytes` argument is the size of the table's index and filter.
    func opened(_ slot: ReaderSlot, bytes: Int) {
        let mayGrow = openCount < Self.reservedOpenCount || hasSpareDescriptors()
        ring.withLock { ring in
            let countMax = mayGrow ? openMax : min(openMax, max(Self.reservedOpenCount, ring.residents.count))
            ring.add(Resident(slot: slot, bytes: bytes))
            for _ in 0..<2 * ring.residents.count {
                let count = ring.residents.count
                guard count > countMax || (ring.bytes > bytesMax && count > 1) else { break }
                let candidate = ring.nextCandidate()
                guard candidate !== slot, !candidate.wasUsedSinceLastAsked() else { continue }
                candidate.close()
                ring.remove(candidate)
            }
        }
    }

    /// Counts the index and filter of a table that has come to exist; negative if it has gone.
    func expect(indexBytes: Int) { expectedBytes.add(indexBytes, ordering: .relaxed) }

    /// Whether there is memory to keep the index and filter of a new table whole, which makes lookups faster.
    ///
    /// The last level is the first to go without, because it has most of the data and the fewest lookups per byte.
    func hasRoomForWholeIndex(isBottom: Bool) -> Bool {
        expectedBytes.load(ordering: .relaxed) < bytesMax / 4 * (isBottom ? 1 : 3)
    }

    /// Closes a table that no longer exists.
    func remove(_ slot: ReaderSlot) {
        ring.withLock { $0.remove(slot) }
        slot.close()
    }
}

/// Holds an open table's reader, and is shared by the table and the cache.
///
/// It avoids a weak reference to the table, which would make the table's reference counting several times slower.
final class ReaderSlot: Sendable {
    private let reader = Mutex<SSTableReader?>(nil)
    private let used = Atomic<Bool>(false)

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

    fileprivate func close() {
        // Reads in progress hold their own references, so the file closes when they finish.
        let closed = reader.withLock { $0.take() }
        withExtendedLifetime(closed) {}
    }
}
