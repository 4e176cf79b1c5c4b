import KVBase
package import KVRequests
package import KVStorage

/// Applies the cluster's retention setting to one shard, and decides which `HistoryOrder` the shard's leader logs.
///
/// Trimming the history uses a range deletion, which causes a compaction. To keep trims rare, each trim frees an eighth
/// of the retention limit.
package struct HistoryPolicy: Sendable, Equatable {
    private static let stepsOfLimit: UInt64 = 8

    /// The version number of the retention setting; 0 if retention was never configured.
    package let generation: UInt64
    /// The retention limits of the whole cluster; nil if no history is kept.
    package let retention: ChangeRetention?
    private let initialShardCount: Int

    package init(generation: UInt64, retention: ChangeRetention?, initialShardCount: Int) {
        (self.generation, self.retention, self.initialShardCount) = (generation, retention, initialShardCount)
    }

    /// The retention limits of one shard, in the units of its `HistoryMark`.
    ///
    /// The shard's share of the cluster's byte limit is proportional to its number of slots.
    private func limits(of history: ShardHistory) -> ChangeRetention? {
        let (number, counted) = (Int(history.shard.rawValue), Int(history.extent.countedSlots))
        let initial = (number + 1) * Slot.count / initialShardCount - number * Slot.count / initialShardCount
        let slots = counted > 0 ? counted : history.slots?.count ?? initial
        return retention.map {
            ChangeRetention(milliseconds: $0.milliseconds, bytes: $0.bytes.share(slots, of: Slot.count))
        }
    }

    /// Returns the `HistoryOrder` that applies this policy to a shard.
    ///
    /// Returns nil if the shard already has this generation of the policy, or a newer one.
    package func switchOrder(for extent: HistoryMark) -> HistoryOrder? {
        generation > extent.generation ? HistoryOrder(retention == nil ? .stop : .keep, generation: generation) : nil
    }

    /// Whether the shard's history is too large or too old at the given time.
    ///
    /// Always false if the shard uses a different generation of the retention setting.
    package func isTrimDue(_ history: ShardHistory, at time: UInt64) -> Bool {
        let extent = history.extent
        guard let retention = limits(of: history), extent.generation == generation, extent.keptBytes > 0 else {
            return false
        }
        let age = time - min(time, extent.oldestTime)
        return extent.keptBytes > retention.bytes
            || age > retention.milliseconds + retention.milliseconds / Self.stepsOfLimit
    }

    /// Returns the `HistoryOrder` that trims the history to its age and size limits; nil if nothing needs trimming.
    ///
    /// Times and byte offsets grow from row to row, so a binary search needs at most 64 seeks. Runs on a worker thread.
    ///
    /// - Throws: if a row is damaged or a file cannot be read.
    package func trim<Store: RowStore>(_ shard: PinnedShard<Store>, at time: UInt64) throws(ApplyError) -> HistoryOrder?
    {
        let extent = shard.mark.history
        guard let retention = limits(of: ShardHistory(shard.shard, shard.mark)), extent.keptBytes > 0 else {
            return nil
        }
        let isOver = extent.keptBytes > retention.bytes
        let offsetMin = isOver ? extent.addedBytes - (retention.bytes - retention.bytes / Self.stepsOfLimit) : 0
        let timeMin = time - min(time, retention.milliseconds)
        var walk = try HistoryWalk(shard)
        // Invariant: rows up to `low` are trimmed, and rows after `high` are kept.
        var (low, high) = (extent.start, shard.mark.revision)
        // Start with the values that apply if every row is trimmed. The current logged time is then a valid lower
        // bound, because no future row can be older.
        var firstKept = (offset: extent.addedBytes, time: shard.mark.loggedTime)
        while low < high {
            let middle = high - (high - low) / 2
            try walk.seek(to: middle)
            let row = try walk.row()
            if let row, row.time < timeMin || row.earlierBytes < offsetMin {
                low = row.lastRevision
            } else {
                high = middle - 1
                if let row { firstKept = (row.earlierBytes, row.time) }
            }
        }
        guard low > extent.start else { return nil }
        return HistoryOrder(
            .trim(through: low, trimmedBytes: firstKept.offset, oldestTime: firstKept.time),
            generation: generation
        )
    }
}
