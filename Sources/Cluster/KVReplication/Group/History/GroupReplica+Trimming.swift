import KVBase
package import KVEnvironment
import KVRaft
package import KVShard
import KVStorage

// The leader enables, disables and trims change histories through the log, so all replicas keep the same history.

/// Tracks the leader's progress in trimming the change history.
struct HistoryUpkeep {
    /// Whether a worker is looking for rows to trim.
    var isSearching = false
    var trims: UInt64 = 0
}

/// Metrics of the change history, aggregated over a replica's shards.
package struct HistoryNumbers: Sendable {
    package let bytes: UInt64
    /// The time of the oldest change in the history, in milliseconds since 1970; nil if the history is empty.
    package let oldestTime: UInt64?
    /// How many trim commands the replica has proposed since the node started.
    package let trims: UInt64
}

extension GroupReplica {
    /// The metrics of the change history; nil if no shard of this replica keeps a history.
    package var historyNumbers: HistoryNumbers? {
        let kept = histories.filter(\.isOn)
        guard !kept.isEmpty else { return nil }
        return HistoryNumbers(
            bytes: kept.reduce(0) { $0 + $1.keptBytes },
            oldestTime: kept.map(\.extent.oldestTime).filter { $0 > 0 }.min(),
            trims: historyUpkeep.trims
        )
    }

    /// As leader, turns the history of each shard on or off if the setting has changed.
    ///
    /// The proposal can be lost, so call this regularly.
    package func follow(_ policy: HistoryPolicy) {
        assert(host.home.isCurrentOrIdle)
        guard mayOrderHistory else { return }
        var entry = EntryBuilder()
        for hosted in machine.activeTablets where !hosted.isFrozen {
            guard let order = policy.switchOrder(for: hosted.tablet.mark.history) else { continue }
            entry.append(order, shard: hosted.shard, epoch: hosted.presentEpoch)
        }
        if !entry.isEmpty { leaderTerm?.proposeUpkeep(entry.take(), in: self) }
    }

    /// As leader, trims the histories that exceed the retention limits; called about once a second.
    package func trimHistory(_ policy: HistoryPolicy, on workers: any WorkerPool) {
        guard mayOrderHistory, !historyUpkeep.isSearching, let shards else { return }
        let time = logTime
        let due = shards.histories.filter { !$0.isFrozen && policy.isTrimDue($0, at: time) }
            .compactMap { shards.pin($0.shard) }
        guard !due.isEmpty else { return }
        historyUpkeep.isSearching = true
        workers.submit { [weak self, home = host.home] in
            var entry = EntryBuilder()
            for shard in due {
                // Skip an unreadable shard until the next round. Client reads will report the error.
                guard let order = try? policy.trim(shard, at: time) else { continue }
                entry.append(order, shard: shard.shard, epoch: shard.mark.epoch)
            }
            home.execute { [weak self, entry] in
                guard let self else { return }
                historyUpkeep.isSearching = false
                guard mayOrderHistory, !entry.isEmpty else { return }
                historyUpkeep.trims += UInt64(entry.count)
                leaderTerm?.proposeUpkeep(entry.payload, in: self)
            }
        }
    }

    /// Whether this replica may propose commands that manage the change history.
    ///
    /// A leader that cannot commit must not propose them, or they would pile up in its log.
    private var mayOrderHistory: Bool {
        hasAppliedItsTerm && stopReason == nil && !isQuarantined && commitStalledSeconds == nil
    }
}
