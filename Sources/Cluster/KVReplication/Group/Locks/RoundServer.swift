import KVBase
import KVRequests
import KVShard
import KVStorage

/// Handles the coordinator's commands at a group's leader: logs each step of a round, and answers queries for rows.
struct RoundServer {
    struct Fetch: Sendable {
        let round: RoundID
        let shard: ShardID
        let slots: [Slot]
        let query: RowQuery
        let origin: Origin
    }

    private let keeper: LockKeeper
    private var group: GroupReplica { keeper.group }

    init(_ keeper: LockKeeper) { self.keeper = keeper }

    func serve(_ request: RoutedRequest, origin: Origin) {
        guard let command = RoundCommand(request: request.bytes), request.bytes.count <= RequestBatch.wholeBytesMax
        else {
            return origin.fail(ServiceError(.badRequest, "the step of a transaction across groups cannot be decoded"))
        }
        group.locks.bypass.hasNewSteps = true
        if !group.executor.isRunning {
            group.locks.bypass.pause.note(command, now: group.host.clock.monotonicNanoseconds)
        }
        switch command.step {
        case .lock where keeper.mustWait(.firstLock(command.round), at: EmptyCollection()):
            keeper.hold([HeldRequest(request, origin)], as: .firstLock(command.round), at: [])
        case .lock(let slots, let query):
            lock(Fetch(round: command.round, shard: request.shard, slots: slots, query: query, origin: origin), request)
        case .fetch(let slots, let query):
            answer([Fetch(round: command.round, shard: request.shard, slots: slots, query: query, origin: origin)])
        case .resolve where group.observer?.isRunning(command.round) == true: origin.complete(Reply(.conditionFailed))
        case .begin, .part, .decide, .finish, .resolve: group.proposals.add(step: request, origin: origin)
        }
    }

    /// Logs a `lock` command without its row query, because only this replica has to answer the query.
    private func lock(_ fetch: Fetch, _ request: RoutedRequest) {
        let ticket = group.locks.queue.lockQueued(fetch.slots, in: fetch.shard, by: fetch.round)
        group.locks.isActive = true
        let sink = CallbackSink { [weak group] reply in
            group?.locks.queue.lockAnswered(ticket)
            if let group, reply.error?.code == .unknownOutcome, group.isLeader {
                group.locks.uncertainThrough = group.core.lastIndex
            }
            group?.locks.noteChange()
            group?.askForTurn()
            // If the command was rerouted to another leader, that leader replies with a grant that has no rows. Pass
            // such a reply, or a failure, straight to the caller.
            guard reply.outcome == .done, reply.value == nil else { return fetch.origin.complete(reply) }
            group?.locks.fetches.append(fetch)
        }
        let logged = RoundCommand(fetch.round, .lock(fetch.slots, RowQuery())).batch(in: request.item.slot)
        logged.bytes.withUnsafeBytes { bytes in
            let step = RoutedRequest(bytes: bytes, item: logged.items[0], shard: request.shard, epoch: request.epoch)
            group.proposals.add(step: step, origin: Origin(sink: sink, tag: 0, deadline: fetch.origin.deadline))
        }
    }

    /// Answers row queries from the applied state.
    ///
    /// Locked rows cannot change. Once a replica has applied the lock, it can therefore read them without confirming
    /// that it is still the leader.
    func answer(_ fetches: [Fetch]) {
        for fetch in fetches {
            guard !group.isQuarantined, let machine = keeper.shards.machine(of: fetch.shard),
                let lock = try? machine.appliedLock()
            else {
                fetch.origin.complete(Reply(.conditionFailed))
                continue
            }
            let isHeld = lock.isHeld(by: fetch.round) && fetch.slots.allSatisfy(lock.slots.contains)
            guard isHeld || group.settings.plantedBugs.contains(.fetchesWithoutLock) else {
                let isOver = lock.round >= fetch.round && !lock.isHeld(by: fetch.round)
                fetch.origin.complete(Reply(isOver ? .absent : .conditionFailed, version: lock.round.generation))
                continue
            }
            var rows = RowFetch(
                fetch.query,
                from: machine,
                of: group.id,
                loggedTime: keeper.shards.loggedTime,
                millisecondsAhead: group.millisecondsAhead
            )
            let room = group.diskShortage?.room
            if let grant = rows.answerFromMemory() {
                Self.send(.success(grant), room, to: fetch.origin)
                continue
            }
            rows.pin()
            group.host.readers.submit { [rows, home = group.host.home, weak group] in
                let grant = Result { try rows.answer() }
                home.execute { [weak group] in
                    // Check that the lock is still held. Otherwise the shard may have been released during the read,
                    // which invalidates its snapshots.
                    guard group?.heldLocks.contains(where: { $0 == (fetch.shard, lock.round) }) == true else {
                        return fetch.origin.complete(Reply(.conditionFailed))
                    }
                    // The coordinator repeats the query, and then reaches the next leader.
                    if case .failure = grant, group?.avoidDisk() == true {
                        return fetch.origin.complete(Reply(.conditionFailed))
                    }
                    Self.send(grant, room, to: fetch.origin)
                }
            }
        }
    }

    private static func send(_ grant: Result<[UInt8], any Error>, _ room: SpaceUse.Room?, to origin: Origin) {
        switch grant {
        case .success(let bytes):
            bytes.withUnsafeBytes { origin.complete(Reply(.done, integer: room?.rawValue ?? 0, value: $0)) }
        case .failure(let error): origin.fail(ServiceError(.corruption, "a key cannot be read: \(error)"))
        }
    }
}
