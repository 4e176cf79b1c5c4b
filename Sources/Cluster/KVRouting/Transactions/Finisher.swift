import KVBase
import KVNodeCore
import KVReplication
import KVRequests
import KVShard

/// Unlocks the shards of rounds that have ended, and answers the committed jobs.
///
/// It also tracks which groups are unresponsive, because such a group can take part in rounds again once its `finish`
/// call ends.
final class Finisher {
    /// A committed round's jobs, and the shards that have yet to apply its writes.
    private final class Answers {
        var waiting: [(origin: Origin, outcome: RoundWork.Outcome)] = []
        var unfinished: Set<ShardID> = []

        /// Answers the jobs whose shards have all applied the round's writes.
        ///
        /// Answering as soon as the round is decided would save a commit, but a scan could then miss an acknowledged
        /// write.
        func sendReady(on core: NodeCore) {
            waiting.removeAll { origin, outcome in
                guard outcome.shards.isDisjoint(with: unfinished) else { return false }
                core.answer(after: outcome.actions) { [answer = outcome.answer] in
                    switch answer {
                    case .success(let reply): reply.lend(origin.complete)
                    case .failure(let error): origin.fail(error)
                    }
                }
                return true
            }
        }
    }

    private let core: NodeCore
    private let calls: RoundCalls
    /// The shards whose silence made the coordinator abandon a round, and whose `finish` call has not ended yet.
    private var silentShards: Set<ShardID> = []

    init(_ core: NodeCore, _ calls: RoundCalls) {
        self.core = core
        self.calls = calls
    }

    var silentGroups: Set<GroupID> {
        silentShards.isEmpty ? [] : Set(silentShards.map { core.cluster.shardMap.owner(of: $0).group })
    }

    /// A silent group that owns one of the shards; nil if there is none.
    func silentGroup(among shards: Set<ShardID>) -> GroupID? {
        guard !silentShards.isEmpty else { return nil }
        return shards.map { core.cluster.shardMap.owner(of: $0).group }.filter(silentGroups.contains).min()
    }

    func commit(_ round: TransactionRound, _ result: RoundWork.PassResult) {
        let answers = Answers()
        answers.waiting = Array(zip(round.jobs.map(\.origin), result.outcomes))
        for share in result.shares {
            if share.writes != nil { answers.unfinished.insert(share.shard) }
            // If the shard does not answer in time, the jobs succeed anyway: its keys stay locked until it has the writes.
            let writers = result.writers[share.shard].map(withoutStandby)
            finish(round.id, share.writes, in: share.shard, writers: writers) { [core] in
                core.afterInvalidations(for: writers) {
                    if answers.unfinished.remove(share.shard) != nil { answers.sendReady(on: core) }
                }
            }
        }
        answers.sendReady(on: core)
    }

    /// A round's jobs are answered together, and the main site's clients must not wait for the standby.
    private func withoutStandby(_ writers: Writers) -> Writers {
        let nodes = writers.waitingNodes.filter(core.cluster.mayDepend)
        return Writers(sole: writers.sole, byKey: writers.byKey, waitingNodes: nodes)
    }

    /// Unlocks the shards of a round that cannot commit any more.
    func abort(_ round: TransactionRound, silent: [ShardID] = []) {
        silentShards.formUnion(silent)
        for shard in round.work.participants.filter(\.wasAsked).map(\.shard) {
            finish(round.id, nil, in: shard) { [self] in if silent.contains(shard) { silentShards.remove(shard) } }
        }
    }

    private func finish(
        _ round: RoundID,
        _ writes: WriteSet?,
        in shard: ShardID,
        writers: Writers? = nil,
        then next: @escaping () -> Void
    ) {
        let deadline = core.clock.monotonicNanoseconds + core.settings.group.requestTimeoutNanoseconds / 5 * 3
        calls.send(RoundCommand(round, .finish(writes)), to: shard, writers: writers, repeatingUntil: deadline) {
            [log = core.log, turnEnd = core.turnEnd] answer in
            if case .failure(let error) = answer { log.noteFailed(round, in: shard, error) }
            next()
            turnEnd.ask()
        }
    }
}
