import KVBase
package import KVEnvironment
import KVRaft
import KVService
import KVStorage

// The leader scans for expired keys and orphaned collections, and logs their removal, so that all replicas remove the same rows.
// The same background job counts keys by type for the metrics.

extension GroupReplica {
    /// Scans the next part of the next shard; called about once a second.
    ///
    /// Calls with `isGoingOn` may come five times as often. They only continue a shard that had many expired keys.
    package func sweep(on workers: any WorkerPool, isGoingOn: Bool = false) {
        if !expirySweep.due.isEmpty { sweepDueKeys() }
        if isGoingOn, !expirySweep.hasBacklog { return }
        // If this replica leads again, it must not report what it counted long before.
        if core.role != .leader { expirySweep.census = TypeCensus() }
        guard core.role == .leader, stopReason == nil, !expirySweep.isRunning,
            let shards = machine as? ShardGroupMachine
        else {
            return
        }
        let pinned = shards.pin().filter { !host.isPlacementOn || !$0.mark.flags.contains(.released) }
        guard !pinned.isEmpty else { return }
        let shard = pinned[expirySweep.beginRound(shardCount: pinned.count)]
        let epoch = shard.mark.epoch
        let before = (expirySweep.sweeper(of: shard.shard), expirySweep.collector(of: shard.shard))
        // The sweep is logged later than now, so what has expired by now has expired by then.
        let time = logTime
        let counted = isGoingOn ? nil : pinned.filter { !$0.mark.flags.contains(.released) }
        workers.submit { [weak self, home = host.home, census = expirySweep.census] in
            var (sweeper, collector) = before
            let result = Result<ExpirySweep.Findings, any Error> {
                let (keys, isAtEnd) = try sweeper.round(shard, time: time)
                let records = try sweeper.recordRound(shard, time: time)
                var findings = ExpirySweep.Findings(sweeper: sweeper, keys: keys, isAtEnd: isAtEnd, records: records)
                findings.orphans = try collector.round(shard)
                findings.collector = collector
                return findings
            }
            // Reads report an unreadable shard; the sweep just moves on to the next one, and the census tries again.
            let census = try? counted.map { try census.afterRound(over: $0) }
            home.execute { [weak self] in
                if let census { self?.expirySweep.census = census }
                self?.swept(shard.shard, epoch, try? result.get())
            }
        }
    }

    private func swept(_ shard: ShardID, _ epoch: Epoch, _ found: ExpirySweep.Findings?) {
        expirySweep.endRound(in: shard, found)
        guard let found, core.role == .leader, stopReason == nil else { return }
        var (entry, orphans) = (EntryBuilder(), EntryBuilder())
        for expired in found.keys { entry.append(expired, shard: shard, epoch: epoch) }
        for record in found.records { entry.appendSweep(record: record, shard: shard, epoch: epoch) }
        for orphan in found.orphans { orphans.append(orphan, shard: shard, epoch: epoch) }
        counters.collections += UInt64(found.orphans.count)
        for payload in [entry.take(), orphans.take()] where !payload.isEmpty { proposeUpkeep(payload) }
    }

    /// Looks at the keys that were expected to expire by now, and logs the removal of those that have.
    private func sweepDueKeys() {
        guard core.role == .leader, stopReason == nil, let shards = machine as? ShardGroupMachine else {
            expirySweep.due = DueKeys()
            return
        }
        let time = logTime
        let keys = expirySweep.due.take(at: time)
        guard !keys.isEmpty else { return }
        host.scanners.submit { [weak self, home = host.home, seeds = shards.seeds] in
            var entry = EntryBuilder()
            for due in keys {
                guard let seed = seeds[due.shard] else { continue }
                let reader = ShardReader(shard: due.shard, store: seed.store)
                // The sweeper reports nothing about an unreadable row either.
                _ = try? due.key.withUnsafeBytes { key in
                    try reader.withRow(key, false) { row in
                        guard let expired = (try? StoredValue(row)).flatMap({ Sweeper.Expired(key, $0, at: time) })
                        else { return }
                        entry.append(expired, shard: due.shard, epoch: seed.mark.epoch)
                    }
                }
            }
            home.execute { [weak self, payload = entry.take()] in
                if let self, core.role == .leader, stopReason == nil, !payload.isEmpty { proposeUpkeep(payload) }
            }
        }
    }

    /// Proposes a sweep or a collection; if the log refuses the entry, a later round finds the same rows again.
    func proposeUpkeep(_ payload: [UInt8]) {
        guard !lane.isRunning else { return lane.postpone(payload) }
        _ = try? propose(.commands, payload)
        host.turnEnd.ask()
    }
}
