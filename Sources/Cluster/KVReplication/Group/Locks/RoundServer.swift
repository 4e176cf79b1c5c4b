import KVBase
import KVRequests
import KVShard

/// Handles the coordinator's commands at a group's leader: logs each step of a round, and answers queries for rows.
struct RoundServer {
    private let keeper: LockKeeper
    private var term: LeaderTerm { keeper.term }
    private var group: GroupReplica { keeper.group }

    init(_ keeper: LockKeeper) { self.keeper = keeper }

    func serve(_ request: RoutedRequest, origin: Origin) {
        guard let command = RoundCommand(request: request.bytes), request.bytes.count <= RequestBatch.wholeBytesMax
        else {
            return origin.fail(ServiceError(.badRequest, "the step of a transaction across groups cannot be decoded"))
        }
        group.executorWorker.hasNewSteps = true
        if !group.executorWorker.isRunning {
            group.executorWorker.pause.note(command, now: group.host.clock.monotonicNanoseconds)
        }
        func fetch(_ slots: [Slot], _ query: RowQuery) -> LockFetch {
            LockFetch(round: command.round, shard: request.shard, slots: slots, query: query, origin: origin)
        }
        switch command.step {
        case .lock where keeper.mustWait(.firstLock(command.round), at: EmptyCollection()):
            keeper.hold([HeldRequest(request, origin)], as: .firstLock(command.round), at: [])
        case .lock(let slots, let query): lock(fetch(slots, query), request)
        case .fetch(let slots, let query): fetch(slots, query).answer(from: group)
        case .resolve where group.observer?.isRunning(command.round) == true: origin.complete(Reply(.conditionFailed))
        case .begin, .part, .decide, .finish, .resolve: term.proposals.add(step: request, origin: origin)
        }
    }

    /// Logs a `lock` command without its row query, because only this replica has to answer the query.
    private func lock(_ fetch: LockFetch, _ request: RoutedRequest) {
        let ticket = term.locks.queue.lockQueued(fetch.slots, in: fetch.shard, by: fetch.round)
        term.locks.isActive = true
        let sink = CallbackSink { [weak group, number = term.number] reply in
            // The reply may come in a later term, whose queue has issued tickets of its own.
            if let current = group?.leaderTerm, current.number == number { current.locks.queue.lockAnswered(ticket) }
            if let group, reply.error?.code == .unknownOutcome, group.isLeader {
                group.leaderTerm?.locks.uncertainThrough = group.core.lastIndex
            }
            group?.noteLockChange()
            group?.askForTurn()
            // If the command was rerouted to another leader, that leader replies with a grant that has no rows. Pass
            // such a reply, or a failure, straight to the caller.
            guard reply.outcome == .done, reply.value == nil else { return fetch.origin.complete(reply) }
            group?.lockFetches.append(fetch)
        }
        let logged = RoundCommand(fetch.round, .lock(fetch.slots, RowQuery())).batch(in: request.item.slot)
        logged.bytes.withUnsafeBytes { bytes in
            let step = RoutedRequest(bytes: bytes, item: logged.items[0], shard: request.shard, epoch: request.epoch)
            term.proposals.add(step: step, origin: Origin(sink: sink, tag: 0, deadline: fetch.origin.deadline))
        }
    }
}
