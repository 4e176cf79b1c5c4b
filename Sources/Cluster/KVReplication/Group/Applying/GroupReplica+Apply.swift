import KVBase
import KVRaft
import KVRequests
import KVShard
import KVStorage

// Applies committed entries to the tablets and answers their callers.

extension GroupReplica {
    /// Applies committed entries and serves the reads that waited for them; called after `endTurn`.
    package func apply() {
        assert(host.home.isCurrentOrIdle)
        guard stopReason == nil else { return }
        let bytesLeft = settings.applyBytesMax - exchange(&pipeline.bytesInRounds, with: 0)
        if !defersApplying { applyCommitted(bytesMax: bytesLeft) }
        if isPausedForSplit { resumeAfterSplit() }
        if hasLockNews { followLocks() }
        serveReads()
        leaderTerm?.continueExecutor(in: self)
        if expirySweep.hasWork { continueSweep() }
        eviction?.advance()
        // The core may now hand over the next page of entries, or leave a joint configuration.
        if core.peek({ $0.hasEffects }) { askForTurn() }
    }

    /// Whether this follower leaves its committed entries for a later turn, because nothing waits for them.
    var defersApplying: Bool {
        guard core.role == .follower, settings.followersApplyInRuns, pipeline.deferral.mayWait else { return false }
        // If the whole log is committed, the writes may have ended, and the run would not grow.
        guard core.log.commit < core.log.lastIndex else { return false }
        guard reads.count == 0, barriers.count == 0, loggedWrites.isEmpty else { return false }
        // Other groups of the standby may be waiting for these entries.
        guard host.applyGate == nil else { return false }
        // Readers of changes and etcd watches do not wait at the replica, so assume that there are some.
        return !host.reportsHistory && shards?.mayHoldEtcd == false
    }

    /// Applies entries in order.
    ///
    /// It stops after `bytesMax` bytes, so that replies and messages are not delayed.
    func applyCommitted(bytesMax: Int) {
        var bytes = 0
        let applied = core.log.applied
        defer {
            evictOldEntries()
            if core.log.applied != applied { reportHistory() }
        }
        while !pipeline.isPaused, stopReason == nil, !isQuarantined, let entry = pipeline.first {
            guard bytes < bytesMax else {
                askForTurn()
                return
            }
            guard entry.holdsChecksum(group: id) else {
                stop("entry \(entry.index) of its log fails its checksum; run 'walreplay verify' on the stopped node")
                return
            }
            guard passesGate(entry), apply(entry) else { return }
            bytes += cost(ofApplied: entry)
            pipeline.removeFirst()
            core.applied(through: entry.index)
            timer.clockApplied(entry)
            noteHealth(entry.index, isOrder: handover.entryApplied(at: entry.index))
            observer?.entryApplied(self, entry)
            pauseIfShortOfMemory()
        }
    }

    /// Applies one entry; returns false if applying is now blocked, or the replica was quarantined or stopped.
    private func apply(_ entry: Entry) -> Bool {
        switch entry.kind {
        case .empty:
            guard entry.index != store.state.versionsIndex || continueVersions(entry) else { return false }
            // A new leader's first entry is empty. Once it is applied, the leader knows all locks from earlier terms,
            // so check the waiting requests again.
            noteLockChange()
            _ = loggedWrites.takeWaiter(at: entry.index, term: entry.term)
            return true
        case .configuration:
            _ = loggedWrites.takeWaiter(at: entry.index, term: entry.term)
            applyConfiguration(entry)
            return true
        case .commands:
            if entry.term > termStarts.lastTerm { termStarts.note(entry, previousTime: timeAtAppliedIndex) }
            replayedTime = max(replayedTime, entry.time)
            let order = id == .controller ? nil : ShardOrderEntry(entry.payload)
            handover.beginEntry(orderAbout: order?.shard)
            guard let order else { return applyCommands(entry) }
            let step = ShardOrderStep(group: self, entry: entry, step: order)
            if case .adopt(let former, let revision, let chainedHash) = order.order {
                guard step.adopt(from: former, revision: revision, chainedHash: chainedHash) else { return false }
                machine.advanceTime(to: entry.time)
                _ = loggedWrites.takeWaiter(at: entry.index, term: entry.term)
                return true
            }
            guard !step.waitsToRelease(), !step.waitsForUpperHalf(), applyCommands(entry) else { return false }
            if case .split = order.order { observer?.shardWasSplit(in: self) }
            return true
        }
    }

    /// Returns the callers that wait for `entry`; a retry of the entry gets the same callers.
    func beginCommands(_ entry: Entry) -> OriginList {
        if pipeline.origins == nil {
            let waiter = loggedWrites.takeWaiter(at: entry.index, term: entry.term)
            pipeline.beginCommands(for: waiter)
        }
        return pipeline.origins ?? OriginList()
    }

    /// The kinds of key events to record while the next entry is applied; only a leader records any.
    var eventDemand: EventDemand { core.role == .leader ? observer?.eventDemand ?? [] : [] }

    /// Applies an entry's commands and answers their callers; returns whether the entry is done.
    private func applyCommands(_ entry: Entry) -> Bool {
        let origins = beginCommands(entry)
        var moving: Set<Int> = []
        let shift = origins.isEmpty ? MomentShift(milliseconds: 0) : momentShift
        let demand = shards?.demandAhead ?? eventDemand
        shards?.record(demand)
        let mayHaveWriters = !origins.isEmpty && (!demand.isEmpty || core.role != .leader)
        let toTrackers = !mayHaveWriters || !EarlyChanges.report(of: entry, origins, demand, in: self)
        let transactions = shift.milliseconds > 0 ? transactions(in: entry) : []
        do {
            let outcome = try machine.apply(entry, wantsReplies: !origins.isEmpty) { position, reply in
                guard position < origins.count else { return }
                if reply.error?.code == .moving, position < pipeline.items.count {
                    moving.insert(position)
                } else if reply.outcome == .opened {
                    complete(origins[position], opened: reply, at: position)
                } else {
                    shift.complete(origins[position], reply, isOfTransaction: transactions.contains(position))
                }
            }
            if case .blocked(let load) = outcome {
                block(shards?.fetchingAhead(for: pipeline.queue) ?? load)
                return false
            }
        } catch StorageError.memtablesFull {
            block(forNanoseconds: ShardGroupMachine.stallNanoseconds)
            return false
        } catch {
            applyFailed(entry, error)
            return false
        }
        pipeline.commandsApplied()
        if !moving.isEmpty { returnMoving(moving, entry, origins) }
        if shards?.hasChangedLocks == true { noteLockChange() }
        if shards?.hasChangedEtcd == true {
            // Send the commit index now instead of at the next tick, because followers serve etcd watches.
            core.announceCommit()
            observer?.etcdChanged()
        }
        host.expiredKeys += shards?.expiredCount ?? 0
        host.evictedKeys += shards?.evictedCount ?? 0
        if !demand.isEmpty, let events = shards?.takeEvents(), !events.isEmpty {
            report(events, toTrackers: toTrackers)
        }
        return true
    }

    /// Raises the shards' revision counters after a recovery; returns false if the entry cannot be applied yet.
    private func continueVersions(_ entry: Entry) -> Bool {
        guard let shards else { return true }
        do {
            try shards.continueRevisions(from: store.state.versionsFrom, at: entry)
            handover.mayHaveMissedJump = true
            return true
        } catch StorageError.memtablesFull {
            block(forNanoseconds: ShardGroupMachine.stallNanoseconds)
        } catch { applyFailed(entry, error) }
        return false
    }

    /// Passes requests back to the node to be routed again; they had no effect, because their shard is moving.
    private func returnMoving(_ positions: Set<Int>, _ entry: Entry, _ origins: OriginList) {
        entry.payload.forEachCommand { command, request in
            let position = Int(command.ordinal)
            guard positions.contains(position) else { return }
            withClientMoments(request) {
                observer?.shardMoves($0, item: pipeline.items[position], origin: origins[position])
            }
        }
    }

    /// Pauses applying until `load` calls back; a snapshot that is installed meanwhile cancels the wait.
    func block(_ load: (@escaping @Sendable ((any Error)?) -> Void) -> Void) {
        let wait = pipeline.block()
        load { [weak self] error in
            guard let self, self.pipeline.unblock(wait) else { return }
            self.resumeApplying(error)
        }
    }

    /// Pauses applying, and retries the current entry after `delay`.
    func block(forNanoseconds delay: UInt64) {
        block { resume in _ = host.home.schedule(afterNanoseconds: delay) { resume(nil) } }
    }

    private func resumeApplying(_ error: (any Error)?) {
        guard stopReason == nil, !isQuarantined else { return }
        if let error, let entry = pipeline.first {
            applyFailed(entry, error)
        } else {
            applyCommitted(bytesMax: settings.applyBytesMax)
            askForTurn()
        }
    }

    private func applyFailed(_ entry: Entry, _ error: any Error) {
        let recovery = pipeline.failed(with: error)
        if recovery == .retry { return block(forNanoseconds: ApplyPipeline.retryNanoseconds) }
        failApplying("this node cannot apply it: \(error)")
        let reason = "entry \(entry.index) cannot be applied: \(error)"
        if recovery == .stop { stop(reason) } else { quarantine(reason) }
        if case .quarantineAndRetry(let delay) = recovery, activeQuarantine?.reason == reason {
            activeQuarantine?.retryAt = host.clock.monotonicNanoseconds + delay
        }
    }

    /// Abandons the entry that is being applied, and fails its callers with "outcome unknown".
    func failApplying(_ why: String) {
        guard let origins = pipeline.takeOrigins() else { return }
        let unknown = ServiceError(.unknownOutcome, "the write is logged, but \(why)")
        for origin in origins { origin.fail(unknown) }
    }

    private func applyConfiguration(_ entry: Entry) {
        // Skip the change if the manifest already includes it, which can happen when the log is replayed after a
        // restart.
        guard entry.index > store.state.membershipIndex else { return }
        do {
            let context = try GroupMembership.Context(decoding: ConfigurationChange(decoding: entry.payload).context)
            membership = membership.changed(to: try core.applyConfiguration(entry), context)
        } catch {
            // The change is invalid. Ignoring it is safe, because every replica refuses it in the same way.
            return
        }
        observer?.configurationChanged(self)
        let bytes = membership.encoded
        store.change { state in
            state.membership = bytes
            state.membershipIndex = entry.index
        } completion: { [weak self] error in
            if let error { self?.stop("its manifest cannot be written: \(error)") }
        }
    }
}
