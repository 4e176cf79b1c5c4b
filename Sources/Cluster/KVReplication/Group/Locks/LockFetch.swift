import KVBase
import KVRequests
import KVShard
import KVStorage

/// The coordinator's query for the rows of slots that its round has locked.
struct LockFetch: Sendable {
    let round: RoundID
    let shard: ShardID
    let slots: [Slot]
    let query: RowQuery
    let origin: Origin

    /// Answers the query from the applied state.
    ///
    /// Locked rows cannot change. Once a replica has applied the lock, it can therefore read them without confirming
    /// that it is still the leader.
    func answer(from group: GroupReplica) {
        guard !group.isQuarantined, let shards = group.shards, let machine = shards.machine(of: shard),
            let lock = try? machine.appliedLock()
        else { return origin.complete(Reply(.conditionFailed)) }
        let isHeld = lock.isHeld(by: round) && slots.allSatisfy(lock.slots.contains)
        guard isHeld || group.settings.plantedBugs.contains(.fetchesWithoutLock) else {
            let isOver = lock.round >= round && !lock.isHeld(by: round)
            return origin.complete(Reply(isOver ? .absent : .conditionFailed, version: lock.round.generation))
        }
        var rows = RowFetch(
            query,
            from: machine,
            of: group.id,
            loggedTime: shards.loggedTime,
            millisecondsAhead: group.millisecondsAhead
        )
        let room = group.diskShortage?.room
        if let grant = rows.answerFromMemory() { return send(.success(grant), room) }
        rows.pin()
        group.host.readers.submit { [rows, home = group.host.home, weak group] in
            let grant = Result { try rows.answer() }
            home.execute { [weak group] in
                // Check that the lock is still held. Otherwise the shard may have been released during the read, which
                // invalidates its snapshots.
                guard group?.heldLocks.contains(where: { $0 == (shard, lock.round) }) == true else {
                    return origin.complete(Reply(.conditionFailed))
                }
                // The coordinator repeats the query, and then reaches the next leader.
                if case .failure = grant, group?.avoidDisk() == true { return origin.complete(Reply(.conditionFailed)) }
                send(grant, room)
            }
        }
    }

    private func send(_ grant: Result<[UInt8], any Error>, _ room: SpaceUse.Room?) {
        switch grant {
        case .success(let bytes):
            bytes.withUnsafeBytes { origin.complete(Reply(.done, integer: room?.rawValue ?? 0, value: $0)) }
        case .failure(let error): origin.fail(ServiceError(.corruption, "a key cannot be read: \(error)"))
        }
    }
}
