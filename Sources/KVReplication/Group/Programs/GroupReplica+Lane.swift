import KVBase
import KVRaft
import KVService
import KVStorage

// Runs programs at the leader, and logs the writes that they made.
//
// A round's entry is proposed only directly after the entry whose state the programs saw, in the same term and with the same
// time. Raft commits an entry only together with the log before it. So every replica repeats the writes on that very state, and
// gets the replies that the programs got.

extension GroupReplica {
    /// Starts a round once everything in the log is applied.
    func advanceLane() {
        guard !lane.isRunning, isLeader, !mayBeReplaced, takesWrites, core.log.applied == core.lastIndex,
            let shards = machine as? ShardGroupMachine
        else { return }
        var (programs, twins) = ([HeldRequest](), [ShardID: ShardStateMachine<Tablet>]())
        for program in lane.takeWaiting() {
            guard shards.serves(program.shard, program.epoch) else {
                program.withRequest { observer?.shardMoves($0.bytes, item: $0.item, origin: program.origin) }
                continue
            }
            if twins[program.shard] == nil { twins[program.shard] = shards.twin(of: program.shard, program.epoch) }
            programs.append(program)
        }
        guard !programs.isEmpty, let runner = host.programRunner else {
            for program in programs { program.origin.fail(ServiceError(.unavailable, "the leader is still starting")) }
            return host.turnEnd.ask()
        }
        lane.beginRound()
        let stamp = EntryStamp(index: core.lastIndex + 1, term: core.term, time: logTime)
        let round = LaneRound(programs, twins, stamp, millisecondsAhead: millisecondsAhead)
        host.readers.submit { [weak self, home = host.home, clock = host.clock] in
            round.run(runner, clock)
            home.execute { [weak self] in
                guard let self else { return round.failAll(ServiceError(.unavailable, "the leader has stopped")) }
                finish(round)
            }
        }
    }

    private func finish(_ round: LaneRound<Tablet>) {
        defer { host.turnEnd.ask() }
        let isNext = core.lastIndex + 1 == round.stamp.index || settings.plantedBugs.contains(.releasesLaneEarly)
        let isValid = isLeader && !mayBeReplaced && takesWrites && core.term == round.stamp.term && isNext
        let postponed = lane.endRound(unfinished: round.programs.dropFirst(isValid ? round.answers.count : 0))
        guard isLeader, !isQuarantined else { return giveBack() }
        if isValid {
            let filled = round.entry()
            let time = max(round.stamp.time, core.log.lastTime)
            if let proposed = try? propose(.commands, filled.entry.payload, time: time) {
                proposals.wait(filled, index: proposed.index, term: proposed.term)
                counters.programs += UInt64(round.answers.count)
            } else {
                for origin in filled.origins { origin.fail(Self.logIsFull) }
            }
        }
        for payload in postponed { proposeUpkeep(payload) }
        if !mayBeReplaced { proposeWrites(isUrgent: true) }
    }
}
