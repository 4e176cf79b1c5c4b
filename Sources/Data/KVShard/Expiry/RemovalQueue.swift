import DequeModule
package import KVBase

/// Tracks a leader's removals of expired or evicted keys, from when a worker finds them until they are applied.
package struct RemovalQueue {
    private var waiting: Deque<Removals.Batch> = []
    /// The batches in the log, without their commands.
    private var logged: Deque<(index: LogIndex, batch: Removals.Batch)> = []
    /// The total cost of all removals in the queue.
    package private(set) var cost = 0
    /// The size of the keys that the removals evict.
    package private(set) var freedBytes: UInt64 = 0

    package init() {}

    package mutating func append(_ removals: Removals) {
        waiting += removals.batches
        cost += removals.cost
        freedBytes += removals.freedBytes
    }

    package var nextPayload: [UInt8]? { waiting.first?.entry.payload }

    /// Records that `nextPayload` has been appended to the log at the given index.
    package mutating func proposed(at index: LogIndex) {
        var batch = waiting.removeFirst()
        batch.entry = EntryBuilder()
        logged.append((index, batch))
    }

    /// Removes the oldest batch if it has been applied.
    package mutating func takeApplied(through index: LogIndex) -> Removals.Batch? {
        guard let first = logged.first, first.index <= index else { return nil }
        logged.removeFirst()
        forget(first.batch)
        return first.batch
    }

    /// Drops the removals that are not in the log yet.
    package mutating func dropWaiting() { while let batch = waiting.popFirst() { forget(batch) } }

    private mutating func forget(_ batch: Removals.Batch) {
        cost -= batch.cost
        freedBytes -= batch.freedBytes
    }
}
