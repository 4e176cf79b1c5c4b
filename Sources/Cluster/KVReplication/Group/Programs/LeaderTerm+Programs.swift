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

extension GroupReplica {
    /// Starts the leader executor's next round, if possible.
    ///
    /// All log entries must have been applied, except possibly the entry of the previous round.
    func advanceExecutor() {
        if let round = executor.logging?.round { return logParts(of: round) }
        guard !executor.isRunning, isLeader, !mayBeReplaced, takesWrites, core.log.applied + 1 >= core.lastIndex,
            !pausesExecutor(), let shards
        else { return }
        let continued = core.log.applied == core.lastIndex ? nil : trialOfLastEntry
        guard continued != nil || core.log.applied == core.lastIndex else { return }
        var programs = executor.takeRound()
        programs.removeAll { program in
            guard !shards.serves(program.shard, program.epoch) else { return false }
            returnMoving(program)
            return true
        }
        guard !programs.isEmpty, let locate = observer?.shardLocator else {
            for program in programs { program.origin.fail(ServiceError(.unavailable, "the leader is still starting")) }
            return askForTurn()
        }
        executor.beginRound()
        let stamp = EntryStamp(index: core.lastIndex + 1, term: core.term, time: logTime)
        executor.lastTrial = nil
        continued?.continueRound(stamp)
        let round = ExecutorRound(
            programs,
            continued ?? GroupTrial(id, shards.seeds, locate, stamp, limits: settings.atomicLimits),
            millisecondsAhead: millisecondsAhead,
            shortage: diskShortage
        )
        executor.round = round
        round.trial.recordEvents(eventDemand)
        locks.bypass.note(round, beginningAt: host.clock.monotonicNanoseconds)
        host.readers.submit { [weak self, home = host.home, clock = host.clock, runner = host.programRunner] in
            round.run(runner, clock)
            home.execute { [weak self] in
                guard let self else { return round.failAll(ServiceError(.unavailable, "the leader has stopped")) }
                finish(round)
            }
        }
    }

    /// The previous round's unapplied writes, if the next round can run on top of those writes.
    ///
    /// The value is nil while any reads wait in `expiryReads`. Those reads need an entry that logs the current time,
    /// and such an entry can be appended only between two rounds.
    private var trialOfLastEntry: GroupTrial<Tablet>? {
        guard expiryReads.isEmpty, executor.isWorthContinuing else { return nil }
        return executor.lastTrial.flatMap { $0.stamp.index == core.lastIndex && $0.stamp.term == core.term ? $0 : nil }
    }

    /// Frees the previous round's overlays once its entry is applied or leadership is lost.
    func dropAppliedTrial() {
        if let trial = executor.lastTrial, trial.stamp.index <= core.log.applied || !isLeader {
            executor.lastTrial = nil
        }
    }

    private func returnMoving(_ program: HeldRequest) {
        program.withRequest { observer?.shardMoves($0.bytes, item: $0.item, origin: program.origin) }
    }

    /// Whether the round's results are still valid; a new term or another entry in the log invalidates them.
    private func mayPropose(_ round: ExecutorRound) -> Bool {
        let isNext = core.lastIndex + 1 == round.nextIndex || settings.plantedBugs.contains(.releasesExecutorEarly)
        let followsState =
            core.term == round.stamp.term ? isNext : settings.plantedBugs.contains(.proposesRoundInLaterTerm)
        return isLeader && !mayBeReplaced && followsState && !round.mustRunAgain
    }

    private func renewLogging(of round: ExecutorRound) {
        executor.logging = (round, host.clock.monotonicNanoseconds + settings.requestTimeoutNanoseconds)
        askForTurn()
    }

    /// Proposes as many parts of a large write as may be in flight.
    ///
    /// After the last part, it proposes the round's final entry.
    private func logParts(of round: ExecutorRound) {
        guard mayPropose(round) else { return finish(round) }
        do {
            guard try observer?.requestLargeWrites() == true, takesWrites else { return }
        } catch {
            var others = round.programs
            others.remove(at: round.outcomes.count - 1).origin.fail(error)
            return end(round, isValid: false, unfinished: others[...])
        }
        while let part = round.parted?.nextPart(applied: core.log.applied - min(core.log.applied, round.overtakenCount))
        {
            guard (try? propose(.commands, part, time: max(round.stamp.time, core.log.lastTime))) != nil else { return }
            round.parted?.partProposed()
            counters.parts += 1
            renewLogging(of: round)
        }
        // Wait until all parts are committed, so that the final entry fits within the limit on uncommitted bytes.
        if round.parted?.hasParts == false, core.log.commit == core.lastIndex { finish(round) }
    }

    private func finish(_ round: ExecutorRound) {
        if round.isAbandoned { return end(round, isValid: false, unfinished: []) }
        // If this starts a transfer of leadership, the round becomes invalid and the next leader runs its programs.
        if round.hasUnreadableKey { _ = avoidDisk() }
        if round.parted?.hasParts == true, mayPropose(round) { return renewLogging(of: round) }
        let isValid = mayPropose(round) && takesWrites
        end(round, isValid: isValid, unfinished: round.programs.dropFirst(isValid ? round.outcomes.count : 0))
    }

    private func end(_ round: ExecutorRound, isValid: Bool, unfinished: ArraySlice<HeldRequest>) {
        defer { askForTurn() }
        let postponed = executor.endRound(unfinished: unfinished)
        guard isLeader, !isQuarantined else { return giveBack() }
        if isValid { proposeEntry(of: round) }
        for payload in postponed { proposeUpkeep(payload) }
        proposeRemovals()
        if !mayBeReplaced { proposeWrites(isUrgent: true) }
        executor.lastCount =
            executor.lastTrial != nil && core.lastIndex == round.stamp.index ? round.outcomes.count : nil
    }

    /// If a program was blocked by a lock, queues it; if it needs another group, passes it to the coordinator.
    private func passOn(_ program: HeldRequest, after outcome: ExecutorOutcome) {
        if let error = outcome.lackOfRoom { return program.origin.fail(error) }
        guard let obstacle = outcome.obstacle, case .failure(let error) = outcome.answer else { return }
        switch obstacle {
        case .lock(let shard, let slot):
            let places = [
                LockQueue.Place(shard: shard, slot: slot), .init(shard: program.shard, slot: program.item.slot),
            ]
            lockKeeper?.hold([program], as: .write, at: places)
        // A request in a session has one slot, so its shard must have left this group.
        case .otherGroup where program.item.operation == .inSession: returnMoving(program)
        case .otherGroup:
            program.withRequest {
                if observer?.passToCoordinator($0, origin: program.origin) != true { program.origin.fail(error) }
            }
        }
    }

    private func proposeEntry(of round: ExecutorRound) {
        let unlogged = round.outcomes.indices.filter { !round.outcomes[$0].isLogged }
        for position in unlogged where round.outcomes[position].isMoving { returnMoving(round.programs[position]) }
        defer { for position in unlogged { passOn(round.programs[position], after: round.outcomes[position]) } }
        let filled = round.entry()
        guard !filled.entry.isEmpty else { return }
        let time = max(round.stamp.time, core.log.lastTime)
        guard let proposed = try? propose(.commands, filled.entry.payload, time: time) else {
            for origin in filled.origins { origin.fail(Self.logIsFull) }
            return
        }
        proposals.wait(filled, index: proposed.index, term: proposed.term)
        for changes in round.changes { shards?.machine(of: changes.shard)?.expect(changes) }
        if round.trial.canContinue, proposed.index == round.stamp.index { executor.lastTrial = round.trial }
        counters.programs += UInt64(filled.origins.count)
        observer?.spannedSlots(self, count: round.spanningCount)
    }
}
