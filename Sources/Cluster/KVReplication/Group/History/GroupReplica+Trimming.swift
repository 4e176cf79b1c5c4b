import KVBase
package import KVEnvironment
import KVRaft
package import KVShard
import KVStorage

// The leader logs the commands that switch and trim its shards' change histories, so all replicas keep the same
// history.

/// The state of a leader's trimming of the change history.
struct HistoryUpkeep {
    /// Whether a worker is looking for rows to trim.
    var isSearching = false
    /// The trims that this replica has found as leader.
    var trims: UInt64 = 0
}

/// The histories of one replica's shards together, for the metrics.
package struct HistoryNumbers: Sendable {
    package let bytes: UInt64
    /// In milliseconds since 1970; nil if no change is kept.
    package let oldestTime: UInt64?
    /// The trims that the replica has proposed since the node started.
    package let trims: UInt64
}

extension GroupReplica {
    /// Nil if no shard of this replica keeps a history.
    package var historyNumbers: HistoryNumbers? {
        let extents = histories.filter(\.isOn).map(\.extent)
        guard !extents.isEmpty else { return nil }
        return HistoryNumbers(
            bytes: extents.reduce(0) { $0 + $1.keptBytes },
            oldestTime: extents.map(\.oldestTime).filter { $0 > 0 }.min(),
            trims: historyUpkeep.trims
        )
    }

    /// As leader, turns the history of each shard on or off if the setting has changed.
    ///
    /// The order can be lost, so call this regularly.
    package func follow(_ policy: HistoryPolicy) {
        guard mayOrderHistory else { return }
        var entry = EntryBuilder()
        for hosted in machine.activeTablets where !hosted.isFrozen {
            guard let order = policy.switchOrder(for: hosted.tablet.mark.history) else { continue }
            entry.append(order, shard: hosted.shard, epoch: hosted.presentEpoch)
        }
        if !entry.isEmpty { proposeUpkeep(entry.take()) }
    }

    /// As leader, trims the histories that are beyond the retention; called about once a second.
    package func trimHistory(_ policy: HistoryPolicy, on workers: any WorkerPool) {
        guard mayOrderHistory, !historyUpkeep.isSearching, let shards = machine as? ShardGroupMachine else { return }
        let time = logTime
        let due = shards.histories.filter { !$0.isFrozen && policy.isTrimDue($0.extent, at: time) }
            .compactMap { shards.pin($0.shard) }
        guard !due.isEmpty else { return }
        historyUpkeep.isSearching = true
        workers.submit { [weak self, home = host.home] in
            var entry = EntryBuilder()
            for shard in due {
                // Reads report an unreadable shard; the next round tries it again.
                guard let order = try? policy.trim(shard, at: time) else { continue }
                entry.append(order, shard: shard.shard, epoch: shard.mark.epoch)
            }
            home.execute { [weak self, entry] in
                guard let self else { return }
                historyUpkeep.isSearching = false
                guard mayOrderHistory, !entry.isEmpty else { return }
                historyUpkeep.trims += UInt64(entry.count)
                proposeUpkeep(entry.payload)
            }
        }
    }

    /// Whether this replica may propose history commands; a leader that cannot commit would fill its log with them.
    private var mayOrderHistory: Bool {
        hasAppliedItsTerm && stopReason == nil && !isQuarantined && commitStalledSeconds == nil
    }
}
