package import KVBase

/// Metrics of log writes, updated once per batch on the home scheduler.
package struct LogTimings: Sendable {
    /// The time from dequeuing a batch until the batch's write call returns.
    package var writes = Distribution.latency
    /// The duration of each sync.
    package var syncs = Distribution.latency
    /// How many entries share one write and one sync.
    package var entriesPerSync = Distribution.count
    package var bytes: UInt64 = 0

    /// Counts a batch that became durable, unless it wrote nothing.
    mutating func record(_ batch: LogThread.Batch) {
        guard !batch.done.isEmpty, batch.times.synced >= batch.times.written else { return }
        writes.observe(batch.times.written - min(batch.times.began, batch.times.written))
        syncs.observe(batch.times.synced - batch.times.written)
        var entries: UInt64 = 0
        for case .append(let work, _) in batch.done { entries += UInt64(work.entries.count) }
        if entries > 0 { entriesPerSync.observe(entries) }
        bytes += batch.bytes
    }
}
