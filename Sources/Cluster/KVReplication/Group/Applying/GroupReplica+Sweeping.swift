import KVBase
package import KVEnvironment
import KVRaft
import KVRequests
import KVShard
import KVStorage

// The leader finds expired rows and orphaned collections, and logs their removal, so that all replicas remove the same
// rows.

extension GroupReplica {
    /// How often `sweepExpired` should be called.
    package static let sweepIntervalNanoseconds: UInt64 = 200_000_000

    /// How far the search for expired rows lags behind the current time; meaningful only on the leader.
    package var expiryDelayMilliseconds: UInt64 { expirySweep.delayMilliseconds }

    /// Starts to remove the rows that have expired by now.
    package func sweepExpired() {
        assert(host.home.isCurrentOrIdle)
        guard core.role == .leader, stopReason == nil, !isQuarantined else { return expirySweep.reset() }
        expirySweep.tick(term: core.term, time: logTime)
        continueSweep()
    }

    /// Proposes the pending removals of expired rows, and starts the next search if there is room for more.
    func continueSweep() {
        guard core.role == .leader, core.term == expirySweep.term, stopReason == nil, let shards
        else { return expirySweep.reset() }
        expirySweep.applied(through: core.log.applied)
        defer {
            if isAsleep, !expirySweep.isClearAhead { wake() }
            if expirySweep.hasWork { listForTurns() }
        }
        // The leader executor would have to wait until the removals are applied, so hold them back like other writes.
        if !executorHoldsWrites { leaderTerm?.proposeRemovals(in: self) }
        guard expirySweep.wantsStep else { return }
        let seeds = shards.seeds.values.filter { TabletRows.expiry.applies(to: $0.mark) }.ordered {
            $0.shard < $1.shard
        }
        guard let step = expirySweep.beginStep(over: seeds, looksAhead: isDrowsy) else { return }
        host.sweepers.submit { [weak self, home = host.home, number = expirySweep.stepNumber] in
            var step = step
            step.run()
            home.execute { [weak self, step] in
                self?.expirySweep.endStep(step, number: number)
                self?.continueSweep()
            }
        }
    }

    /// Searches the shards for orphaned pages, and counts keys by type; called about once a second.
    ///
    /// To work off a backlog, the node also calls this up to five times a second with `isGoingOn` set. Those calls do
    /// nothing unless the last step found many orphans.
    package func collectOrphans(on workers: any WorkerPool, isGoingOn: Bool) {
        if isGoingOn, !orphanSearch.hasBacklog { return }
        // Discard the counts, which would be stale if this replica leads again.
        if core.role != .leader { orphanSearch.census = TypeCensus() }
        guard core.role == .leader, stopReason == nil, !orphanSearch.isRunning, let shards else { return }
        // A sleeping group does not change, so searching it once is enough.
        guard !isAsleep || !orphanSearch.isFinished(at: core.log.applied) else { return }
        let pinned = shards.pin().filter { !host.isPlacementOn || !$0.mark.flags.contains(.released) }
        guard !pinned.isEmpty else { return }
        let counted = isGoingOn ? nil : pinned.filter { !$0.mark.flags.contains(.released) }
        let (before, applied) = (orphanSearch, core.log.applied)
        let changes = pinned.map { shards.takeChangedKeys(of: $0.shard) }
        orphanSearch.isRunning = true
        workers.submit { [weak self, home = host.home] in
            var search = before
            for case (let shard, let keys?) in zip(pinned, changes) { search.note(keys, in: shard) }
            let found = search.step(over: pinned, applied: applied)
            // After an error, the next step counts the same keys again.
            if let counted, let census = try? search.census.afterStep(over: counted) { search.census = census }
            home.execute { [weak self, search] in
                self?.orphanSearch = search
                for (shard, epoch, orphans) in found { self?.remove(orphans, shard, epoch) }
            }
        }
    }

    private func remove(_ orphans: [Collector.Orphan], _ shard: ShardID, _ epoch: Epoch) {
        guard core.role == .leader, stopReason == nil else { return }
        var entry = EntryBuilder()
        for orphan in orphans { entry.append(orphan, shard: shard, epoch: epoch) }
        counters.collections += UInt64(orphans.count)
        leaderTerm?.proposeUpkeep(entry.take(), in: self)
    }
}
