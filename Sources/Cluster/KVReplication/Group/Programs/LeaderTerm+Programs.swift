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

    /// Frees the previous round's overlays if its entry is applied, and then advances; call it after applying entries.
    func continueExecutor(in group: GroupReplica) {
        if let trial = executor.lastTrial, trial.stamp.index <= group.core.log.applied || !group.isLeader {
            executor.lastTrial = nil
        }
        if group.executorHoldsWrites { advanceExecutor(in: group) }
    }

    /// Starts the leader executor's next round, if possible.
    ///
    /// All log entries must have been applied, except possibly the entry of the previous round.
    func advanceExecutor(in group: GroupReplica) {
        if let round = group.executorWorker.round {
            if round.loggingDeadline != nil { logParts(of: round, in: group) }
            return
        }
        let (applied, lastIndex) = (group.core.log.applied, group.core.log.lastIndex)
        guard group.isLeader, !group.mayBeReplaced, takesWrites(in: group), applied + 1 >= lastIndex,
            !pausesExecutor(in: group), let shards = group.shards
        else { return }
        let continued = applied == lastIndex ? nil : trialOfLastEntry(in: group)
        guard continued != nil || applied == lastIndex else { return }
        var programs = executor.takeRound(after: group.executorWorker.lastCount)
        programs.removeAll { program in
            guard !shards.serves(program.shard, program.epoch) else { return false }
            group.returnMoving(program)
            return true
        }
        guard !programs.isEmpty, let locate = group.observer?.shardLocator else {
            for program in programs { program.origin.fail(ServiceError(.unavailable, "the leader is still starting")) }
            return group.askForTurn()
        }
        let stamp = EntryStamp(index: group.core.log.lastIndex + 1, term: number, time: group.logTime)
        executor.lastTrial = nil
        continued?.continueRound(stamp)
        let round = ExecutorRound(
            programs,
            continued ?? GroupTrial(group.id, shards.seeds, locate, stamp, limits: group.settings.atomicLimits),
            millisecondsAhead: group.millisecondsAhead,
            shortage: group.diskShortage
        )
        group.executorWorker.round = round
        round.trial.recordEvents(group.eventDemand)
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
        guard group.expiryReads.isEmpty, executor.isWorthContinuing(after: group.executorWorker.lastCount) else {
            return nil
        }
        return executor.lastTrial.flatMap {
            $0.stamp.index == group.core.lastIndex && $0.stamp.term == number ? $0 : nil
        }
    }

    /// Fails the queued programs that are late, after giving up a large write whose next part is overdue.
    func expirePrograms(at now: UInt64, in group: GroupReplica) {
        if let deadline = group.executorWorker.round?.loggingDeadline, deadline <= now { stopLogging(in: group) }
        executor.expire(at: now)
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
        executor.putBack(round.programs)
    }

    /// Proposes as many parts of a large write as may be in flight.
    ///
    /// After the last part, it proposes the round's final entry.
    private func logParts(of round: ExecutorRound, in group: GroupReplica) {
        guard mayPropose(round, in: group) else { return finish(round, in: group) }
        do {
            guard try group.observer?.requestLargeWrites() == true, takesWrites(in: group) else { return }
        } catch {
            var others = round.programs
            others.remove(at: round.outcomes.count - 1).origin.fail(error)
            return end(round, isValid: false, unfinished: others[...], in: group)
        }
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
        if isValid { proposeEntry(of: round, in: group) }
        for payload in postponed { proposeUpkeep(payload, in: group) }
        proposeRemovals(in: group)
        if !group.mayBeReplaced { proposeWrites(in: group, isUrgent: true) }
        group.executorWorker.lastCount =
            executor.lastTrial != nil && group.core.lastIndex == round.stamp.index ? round.outcomes.count : nil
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
            program.withRequest {
                if group.observer?.passToCoordinator($0, origin: program.origin) != true { program.origin.fail(error) }
            }
        }
    }

    private func proposeEntry(of round: ExecutorRound, in group: GroupReplica) {
        let (programs, outcomes) = (round.programs, round.outcomes)
        let unlogged = outcomes.indices.filter { !outcomes[$0].isLogged }
        for position in unlogged where outcomes[position].isMoving { group.returnMoving(programs[position]) }
        defer { for position in unlogged { passOn(programs[position], after: outcomes[position], in: group) } }
        if let bytes = round.refusedStringBytes { group.requestPages(forStringOf: bytes) }
        let filled = round.entry()
        guard !filled.entry.isEmpty else { return }
        guard let index = try? group.propose(filled.entry.payload, for: filled, time: round.entryTime(in: group)) else {
            for origin in filled.origins { origin.fail(Self.logIsFull) }
            return
        }
        for changes in round.changes { group.shards?.machine(of: changes.shard)?.expect(changes) }
        if round.trial.canContinue, index == round.stamp.index { executor.lastTrial = round.trial }
        group.counters.programs += UInt64(filled.origins.count)
        group.observer?.spannedSlots(group, count: round.spanningCount)
    }
}

extension ExecutorRound {
    /// The timestamp for an entry that is logged for this round, or ahead of it.
    func entryTime(in group: GroupReplica) -> UInt64 { max(stamp.time, group.core.log.lastTime) }
}
