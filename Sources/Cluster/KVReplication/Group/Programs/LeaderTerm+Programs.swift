import KVBase
import KVRaft
import KVRequests
import KVShard
import KVStorage

// Runs programs and multi-slot requests at the leader, and logs the writes that they made.
//
// If the programs ran on the state at index N, their writes must be logged at N + 1, with the term and time that the
// programs saw. Raft commits an entry only together with the log before it, so every replica applies the writes to the
// same state. The one exception is a write too large for one entry. Its parts are logged in between, which is safe
// because they change no key. For the same reason, the coordinator's decisions may overtake a slow round (`StepBypass`).

extension LeaderTerm {
    /// Whether the leader executor must let the coordinator go first; the group's writes are not held meanwhile.
    func pausesExecutor(in group: GroupReplica) -> Bool {
        !group.executorWorker.isRunning && group.executorWorker.pause.lasts(at: group.host.clock.monotonicNanoseconds)
    }

    /// Answers rounds, frees overlays whose entries are applied, and then advances; call it after applying entries.
    func continueExecutor(in group: GroupReplica) {
        if !unloggedRounds.isEmpty { answerUnloggedRounds(in: group) }
        if let index = executor.lastTrial?.index, index <= group.core.log.applied || !group.isLeader {
            executor.lastTrial = nil
            // These writes may have been waiting for the next round.
            if !proposals.filling.isEmpty { group.askForTurn() }
        }
        if group.executorHoldsWrites { advanceExecutor(in: group) }
    }

    /// Starts the leader executor's next round, if possible.
    ///
    /// Each log entry must have been applied, or come from an earlier round whose overlays were kept.
    func advanceExecutor(in group: GroupReplica) {
        if let round = group.executorWorker.round {
            if round.loggingDeadline != nil { logParts(of: round, in: group) }
            return
        }
        let (applied, lastIndex) = (group.core.log.applied, group.core.log.lastIndex)
        guard group.isLeader, !group.mayBeReplaced, takesWrites(in: group), !isThrottled(in: group),
            !pausesExecutor(in: group), !unloggedRounds.isFull, let shards = group.shards
        else { return }
        let continued = applied == lastIndex ? nil : trialOfLastEntry(in: group)
        guard applied == lastIndex || continued != nil && isNextRoundDue(in: group) else { return }
        proposals.failStoppedWakingWrites()
        let wakesClients = proposals.filling.firstWakesClients
        let skipsPrograms = exchange(&areWakingWritesOverdue, with: false) && wakesClients
        var programs = skipsPrograms ? [] : executor.takeRound(after: group.executorWorker.lastCount)
        programs.removeAll { program in
            guard !shards.serves(program.shard, program.epoch) else { return false }
            group.returnMoving(program)
            return true
        }
        let takesPlainWrites = wakesClients || mayRunPlainWrites(in: group)
        guard !programs.isEmpty || takesPlainWrites, let locate = group.observer?.shardLocator else {
            for program in programs { program.origin.fail(ServiceError(.unavailable, "the leader is still starting")) }
            return group.askForTurn()
        }
        let stamp = EntryStamp(index: group.core.log.lastIndex + 1, term: number, time: group.logTime)
        executor.lastTrial = nil
        continued?.continueRound(stamp, applied: applied)
        let plainWrites = takesPlainWrites ? proposals.lendOldest() : nil
        if let plainWrites, !wakesClients { plainWriteCredit.spend(on: plainWrites) }
        plainWriteCredit.earn(programs: programs.count)
        let round = ExecutorRound(
            programs,
            plainWrites: plainWrites,
            continued ?? GroupTrial(group.id, shards.seeds, locate, stamp, limits: group.settings.atomicLimits),
            millisecondsAhead: group.millisecondsAhead,
            shortage: group.diskShortage,
            waitingClients: group.host.hasWaiters ? group.host.waitingClients : nil
        )
        group.executorWorker.round = round
        round.recordEvents(group.eventDemand)
        let (host, bugs) = (group.host, group.settings.plantedBugs)
        round.began = host.clock.monotonicNanoseconds
        host.readers.submit { [weak group, home = host.home, clock = host.clock, runner = host.programRunner] in
            round.run(runner, clock, plantedBugs: bugs)
            home.execute { [weak group] in
                guard let group else { return round.failAll(ServiceError(.unavailable, "the leader has stopped")) }
                group.roundReturned(round)
            }
        }
    }

    /// The previous round's unapplied writes, if the next round can run on top of those writes.
    ///
    /// The value is nil while any reads wait in `expiryReads`. Those reads need an entry that logs the current time,
    /// and such an entry can be appended only between two rounds.
    private func trialOfLastEntry(in group: GroupReplica) -> GroupTrial<Tablet>? {
        executor.lastTrial?.index == group.core.lastIndex && group.expiryReads.isEmpty ? executor.lastTrial?.trial : nil
    }

    /// Whether to start a round although earlier rounds are not applied.
    ///
    /// While the log is being synced, a further entry would only wait, so the programs had better gather.
    private func isNextRoundDue(in group: GroupReplica) -> Bool {
        let lastIndex = group.core.log.lastIndex
        return group.core.log.durable == lastIndex
            || group.core.log.applied + 1 == lastIndex && executor.hasWaiting
                && executor.isWorthContinuing(after: group.executorWorker.lastCount)
    }

    /// Whether the waiting writes must be left for the next round, so that they do not end a series of rounds.
    @inline(__always)
    func continuesWithPlainWrites(in group: GroupReplica) -> Bool {
        executor.lastTrial != nil && !unloggedRounds.isFull && trialOfLastEntry(in: group) != nil
            && mayRunPlainWrites(in: group)
    }

    private func mayRunPlainWrites(in group: GroupReplica) -> Bool {
        proposals.filling.count == 1 && !group.refusesWrites && group.millisecondsAhead == 0
            && plainWriteCredit.covers(proposals.filling.last) && !proposals.filling.last.origins.mayStopWrites
    }

    /// Fails the queued programs that are late, after giving up a large write whose next part is overdue.
    func expirePrograms(at now: UInt64, in group: GroupReplica) {
        if let deadline = group.executorWorker.round?.loggingDeadline, deadline <= now { stopLogging(in: group) }
        executor.expire(at: now)
        if !unloggedRounds.isEmpty { expireUnloggedRounds(at: now) }
    }

    // MARK: Large writes

    private func renewLogging(of round: ExecutorRound, in group: GroupReplica) {
        round.loggingDeadline = group.host.clock.monotonicNanoseconds + group.settings.requestTimeoutNanoseconds
        group.askForTurn()
    }

    /// Gives up a round whose large write is only partly logged, and requeues its programs.
    ///
    /// The logged parts have no effect without the final entry.
    func stopLogging(in group: GroupReplica) {
        guard let round = group.executorWorker.round, round.loggingDeadline != nil else { return }
        group.executorWorker.round = nil
        proposals.recallLent()
        executor.putBack(round.programs)
    }

    /// Proposes as many parts of a large write as may be in flight.
    ///
    /// After the last part, it proposes the round's final entry.
    private func logParts(of round: ExecutorRound, in group: GroupReplica) {
        guard mayPropose(round, in: group) else { return finish(round, in: group) }
        guard takesWrites(in: group) else { return }
        let applied = group.core.log.applied
        while let part = round.parted?.nextPart(applied: applied - min(applied, round.overtakenCount)) {
            guard (try? group.propose(.commands, part, time: round.entryTime(in: group))) != nil else { return }
            round.parted?.partProposed()
            group.counters.parts += 1
            renewLogging(of: round, in: group)
        }
        // Wait until all parts are committed, so that the final entry fits within the limit on uncommitted bytes.
        if round.parted?.hasParts == false, group.core.log.commit == group.core.lastIndex { finish(round, in: group) }
    }

    // MARK: Ending a round

    /// Whether the round's results are still valid; a new term or another entry in the log invalidates them.
    private func mayPropose(_ round: ExecutorRound, in group: GroupReplica) -> Bool {
        let bugs = group.settings.plantedBugs
        let isNext = group.core.lastIndex + 1 == round.nextIndex || bugs.contains(.releasesExecutorEarly)
        let followsState = number == round.stamp.term ? isNext : bugs.contains(.proposesRoundInLaterTerm)
        return group.isLeader && !group.mayBeReplaced && followsState && !round.mustRunAgain
            && (proposals.isLending || !round.hasRunPlainWrites)
    }

    func finish(_ round: ExecutorRound, in group: GroupReplica) {
        if round.isAbandoned { return end(round, isValid: false, unfinished: [], in: group) }
        // If this starts a transfer of leadership, the round becomes invalid and the next leader runs its programs.
        if round.hasUnreadableKey { _ = group.avoidDisk() }
        if round.parted?.hasParts == true, mayPropose(round, in: group) { return renewLogging(of: round, in: group) }
        let isValid = mayPropose(round, in: group) && takesWrites(in: group)
        end(
            round,
            isValid: isValid,
            unfinished: round.programs.dropFirst(isValid ? round.outcomes.count : 0),
            in: group
        )
    }

    private func end(_ round: ExecutorRound, isValid: Bool, unfinished: ArraySlice<HeldRequest>, in group: GroupReplica)
    {
        defer { group.askForTurn() }
        let postponed = group.executorWorker.endRound()
        round.releaseTrialIfLarge(on: group.host)
        executor.putBack(unfinished)
        guard group.isLeader, !group.isQuarantined else { return group.giveBack() }
        let isBatchDone = isValid && round.hasRunPlainWrites
        let isBatchDeclined = proposals.isLending && (!isBatchDone || round.wakingWrites?.isNextDeclined == true)
        if isValid, let run = round.wakingWrites {
            proposals.recallLent(after: run, group.host.waitingClients)
        } else if isBatchDone {
            proposals.dropLent()
        } else {
            areWakingWritesOverdue = round.plainWrites?.wakesClients == true
            proposals.recallLent()
        }
        if isValid { conclude(round, in: group) }
        for payload in postponed { proposeUpkeep(payload, in: group) }
        proposeRemovals(in: group)
        if !group.mayBeReplaced, isBatchDeclined || !continuesWithPlainWrites(in: group) {
            proposeWrites(in: group, isUrgent: true)
        }
        group.executorWorker.lastCount = executor.lastTrial?.index == group.core.lastIndex ? round.outcomes.count : nil
    }

    /// If a program was blocked by a lock, queues it; if it needs another group, passes it to the coordinator.
    private func passOn(_ program: HeldRequest, after outcome: ExecutorOutcome, in group: GroupReplica) {
        if let error = outcome.lackOfRoom { return program.origin.fail(error) }
        // A sequence that stopped before its first job reports nothing about the keys.
        if case .success(let reply) = outcome.answer { return reply.lend { program.origin.complete($0) } }
        guard let obstacle = outcome.obstacle, case .failure(let error) = outcome.answer else { return }
        switch obstacle {
        case .lock(let shard, let slot):
            let places = [
                LockQueue.Place(shard: shard, slot: slot), .init(shard: program.shard, slot: program.item.slot),
            ]
            LockKeeper(self, group)?.hold([program], as: .write, at: places)
        // A request in a session has one slot, so its shard must have left this group.
        case .otherGroup where program.item.operation == .inSession: group.returnMoving(program)
        case .otherGroup:
            guard let observer = group.observer else { return program.origin.fail(error) }
            program.withRequest { observer.passToCoordinator($0, origin: program.origin) }
        }
    }

    /// Logs a valid round if it needs an entry, and passes on the programs that it could not serve.
    private func conclude(_ round: ExecutorRound, in group: GroupReplica) {
        let (programs, outcomes) = (round.programs, round.outcomes)
        let unserved = outcomes.indices.filter { !outcomes[$0].isFinal }
        for position in unserved where outcomes[position].isMoving { group.returnMoving(programs[position]) }
        defer { for position in unserved { passOn(programs[position], after: outcomes[position], in: group) } }
        guard awaitReadIndex(for: round, in: group) else { return proposeEntry(of: round, in: group) }
        let index = round.stamp.index - 1
        if index > group.appliedIndex, round.trial.canContinue { executor.lastTrial = (round.trial, index) }
        group.observer?.spannedSlots(group, count: round.spanningCount)
    }

    private func proposeEntry(of round: ExecutorRound, in group: GroupReplica) {
        let filled = round.entry(on: group.host)
        guard !filled.entry.isEmpty else { return }
        guard let index = try? group.propose(filled.entry.payload, for: filled, time: round.entryTime(in: group)) else {
            for origin in filled.origins { origin.fail(Self.logIsFull) }
            return
        }
        for changes in round.changes { group.shards?.machine(of: changes.shard)?.expect(changes) }
        if round.trial.canContinue, index == round.stamp.index { executor.lastTrial = (round.trial, index) }
        if round.hasRunPlainWrites, let plainWrites = round.plainWrites {
            if round.plainWriteCount == plainWrites.items.count {
                group.timer.clockProposal(plainWrites, index: index, term: number)
            }
            group.counters.plainWritesInRounds += UInt64(round.plainWriteCount)
        }
        group.counters.programs += UInt64(round.outcomes.count { $0.isFinal })
        group.observer?.spannedSlots(group, count: round.spanningCount)
    }
}

extension ExecutorRound {
    /// The timestamp for an entry that is logged for this round, or ahead of it.
    func entryTime(in group: GroupReplica) -> UInt64 { max(stamp.time, group.core.log.lastTime) }
}
