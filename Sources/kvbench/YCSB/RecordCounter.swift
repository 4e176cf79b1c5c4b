import Synchronization

/// Assigns record numbers to inserts across threads, and tracks which records are ready to be read.
final class RecordCounter: Sendable {
    private let next: Atomic<UInt64>
    /// The lowest record number whose insert has not finished; changed only while `finishedEarly` is locked.
    private let firstUnfinished: Atomic<UInt64>
    /// Inserts that finished while an earlier insert was still pending.
    ///
    /// The set stays bounded, because the earlier insert eventually times out.
    private let finishedEarly = Mutex<Set<UInt64>>([])

    /// Creates a counter for a store that already holds the records `0..<count`.
    init(count: UInt64) {
        next = Atomic(count)
        firstUnfinished = Atomic(count)
    }

    /// The inserts of all records below this number have finished.
    var count: UInt64 { firstUnfinished.load(ordering: .relaxed) }

    /// Returns the number of the new record.
    func beginInsert() -> UInt64 { next.add(1, ordering: .relaxed).oldValue }

    /// Marks an insert as finished.
    ///
    /// As in YCSB, call this for failed inserts too, or `count` would stop advancing.
    func finishInsert(_ record: UInt64) {
        finishedEarly.withLock { finished in
            finished.insert(record)
            var first = count
            while finished.remove(first) != nil { first += 1 }
            firstUnfinished.store(first, ordering: .relaxed)
        }
    }
}
