import KVBase
import KVRaft
import KVRequests
import KVShard
import KVSimulation
import KVTransport

/// Races between a round and the plain requests or the expiry of its keys.
struct LockRaces {
    private static let hour: UInt64 = 3_600_000

    let stage: TransactionStage

    private var clients: RaceClients { stage.clients }
    private var placed: ScriptedCluster { stage.placed }

    /// A client reads a key of a finished shard, and then a key of a shard that has not finished.
    func readBetweenFinishes() throws {
        clients.send(clients.appending(to: stage.a, stage.b))
        try readBeforeFinish(stage.a)
    }

    /// Like `readBetweenFinishes`, for an undeclared key that the job sets without reading it.
    func blindWrite() throws {
        let commands: [KeyCommand] = [
            .get(stage.a), .set(stage.b, to: 101.element), .set(stage.nearA, to: 102.element),
        ]
        clients.send(
            .job(commands, declaring: 2),
            as: [.read(stage.a), .append(stage.b, 101), .append(stage.nearA, 102)]
        )
        try readBeforeFinish(stage.nearA)
    }

    private func readBeforeFinish(_ key: String) throws {
        stage.holdOutcome()
        try stage.heldStep()
        try placed.run(for: .milliseconds(10))
        try RoundInvariant.coverage.require(clients.ask([.read(stage.b)]).outcome == .found, "no shard has finished")
        let read = clients.send([.read(key)])
        try placed.run(for: .milliseconds(20))
        placed.release()
        try clients.reply(to: read)
    }

    /// A round needs a second lock in a group where a write already waits for that round.
    func secondLock() throws {
        clients.send(clients.appending(to: stage.a, stage.b, stage.nearA), declaring: 2)
        try stage.stallPass(milliseconds: 10)
        try requirePrompt([clients.send(clients.appending(to: stage.a))])
    }

    /// Rounds lock one slot without a pause, while other clients read and write it.
    func hotSlot() throws {
        let job = { clients.appending(to: stage.a, stage.b) }
        try clients.ask(job())
        let calls = try clients.keepSending([job, job, job, { [.read(stage.a)] }, { clients.appending(to: stage.a) }]) {
            try placed.run(for: .milliseconds(20))
            for _ in 0..<10 {
                let script = RequestBatch([.get(stage.nearA), .get(stage.a)]).asProgram(isCommitted: true)
                try requirePrompt([clients.send(script, as: [.read(stage.nearA), .read(stage.a)])])
            }
            try placed.run(for: .milliseconds(100))
        }
        try requirePrompt(calls.joined())
    }

    private func requirePrompt(_ calls: some Sequence<RaceClients.Call>) throws {
        for call in calls {
            try clients.reply(to: call)
            try RoundInvariant.shortWaits.require(call.duration < .milliseconds(30), "it took \(call.duration)")
        }
    }

    /// One key of an MSET is locked, and the round goes on to read the other key.
    func halfLockedMSET() throws {
        for (number, keys) in [[stage.a, stage.nearA], [stage.nearA, stage.a]].enumerated() {
            let job = clients.send(.job([.get(stage.b), .get(stage.a), .get(stage.nearA)], declaring: 2))
            try stage.stallPass(milliseconds: 20)
            var batch = RequestBatch(keys.map { .set($0, to: number.element) })
            batch.joinLast(2)
            try clients.reply(to: clients.send(batch))
            let values = try clients.reply(to: job).parts.map { try $0.get().elements }
            try RoundInvariant.wholeMSET.require(values[1] == values[2], "a job reads \(values)")
        }
    }

    /// A finish reaches its leader together with writes that use up an entry's limit on staged bytes.
    func fullEntry() throws {
        stage.holdOutcome()
        clients.send(clients.appending(to: stage.a, stage.b))
        let held = try stage.heldStep()
        var batch = RequestBatch()
        stage.nearA.withBytes { batch.setRange($0, at: UInt64(Limits.valueBytesMax - $0.count), $0, tag: 0) }
        let rest = String(repeating: "x", count: Limits.batchBytesMax - Limits.valueBytesMax)
        KeyCommand.set(stage.nearA + "rest", to: rest).append(to: &batch)
        let finish = held.message.steps[0].batch(in: Slot(key: Array(stage.a.utf8)))
        finish.bytes.withUnsafeBytes { batch.append($0, like: finish.items[0], tag: 0, joinsPrevious: false) }
        clients.node = held.to
        try clients.reply(to: clients.send(batch))
    }

    /// A round and a plain write create collections at the same revision of a shard, so both get the same id.
    func equalCollectionIDs() throws {
        let lists = [(key: stage.a, elements: Array(100..<400)), (key: stage.nearA, elements: Array(400..<700))]
        let pushes = lists.map { KeyCommand.collection(.rpush, [$0.key] + $0.elements.map(\.element)) }
        let job = clients.send(.job([pushes[0], .get(stage.b)]))
        try stage.stallPass(milliseconds: 20)
        try clients.ask(pushes[1])
        try clients.reply(to: job)
        for (key, elements) in lists {
            let found = try clients.ask(.collection(.lrange, [key, "0", "-1"])).elements
            try RoundInvariant.ownPages.require(found == elements, "\(key) has \(found)")
        }
    }

    // MARK: Expiry

    /// A read arrives before a lock, and is served after the key's original expiry, which the round extends.
    func expiryUnderLock() throws {
        try putExpiring(stage.a, milliseconds: 40)
        placed.hold { [group = stage.participant] held in
            guard case .raft(group, let message) = held.message else { return false }
            return message.payload.kind == .heartbeat || message.payload.kind == .readIndexResponse
        }
        let read = clients.send(RequestBatch([.get(stage.a)]))
        try placed.run(for: .milliseconds(2))
        let job = clients.send(.job([.expire(stage.a, milliseconds: Self.hour), .get(stage.b)]))
        try stage.stallPass(milliseconds: 100)
        try placed.run(for: .milliseconds(50))
        // This write advances the shard's logged time, and the followers learn of its commit at the next tick.
        try clients.ask(.put(stage.nearA))
        try placed.run(for: .milliseconds(20))
        try RoundInvariant.coverage.require(read.result == nil, "the read was served early")
        placed.release()
        try clients.reply(to: job)
        try placed.run(for: .milliseconds(20))
        try requireNoReturn(of: stage.a, after: clients.reply(to: read))
    }

    /// A key expires between two locks of its shard, and the round tries to extend its expiry.
    func expiryBetweenLocks() throws {
        try putExpiring(stage.nearA, milliseconds: 10)
        let job = clients.send(
            .job([.get(stage.a), .get(stage.b), .expire(stage.nearA, milliseconds: Self.hour)], declaring: 2)
        )
        try stage.stallPass(milliseconds: 15)
        try placed.run(for: .milliseconds(10))
        let read = try clients.ask(.get(stage.nearA))
        try clients.reply(to: job)
        try requireNoReturn(of: stage.nearA, after: read)
    }

    /// The coordinator's clock is nine seconds fast, and a job reads a key that has five seconds left.
    func fastClock() throws {
        try setCoordinatorAhead()
        try putExpiring(stage.a, milliseconds: 5_000)
        let job = try clients.reply(to: clients.send(.job([.get(stage.a), .get(stage.b)])))
        try requireNoReturn(of: stage.a, after: job.parts[0].get())
    }

    /// A hash is copied to a group whose clock is so far ahead that all the hash's fields have expired there.
    func fastDestination() throws {
        try setCoordinatorAhead()
        try clients.ask(.collection(.hset, [stage.a, "field", "value"]))
        try clients.ask(.collection(.hpexpire, [stage.a, "5000", "FIELDS", "1", "field"]))
        var batch = RequestBatch([.copy(stage.a, to: stage.c)])
        batch.makeLastSpanSlots()
        let outcome = try clients.reply(to: clients.send(batch)).outcome
        try RoundInvariant.clearAnswers.require(outcome == .done, "copying a live hash gives \(outcome)")
    }

    private func setCoordinatorAhead() throws {
        // Restart the node, because a running node would ignore the clock's jump.
        let host = placed.cluster.host(NodeID(1))
        host.clock.wallOffsetMilliseconds += 9_000
        placed.cluster.restart(host)
        try placed.lead(stage.coordinatorGroup, at: host.id)
    }

    private func putExpiring(_ key: String, milliseconds: UInt64) throws {
        try clients.ask(clients.appending(to: stage.b, stage.c))
        try clients.ask(.put(key, .none, .after(milliseconds: milliseconds)))
    }

    private func requireNoReturn(of key: String, after read: OwnedReply) throws {
        let later = try clients.ask(.get(key))
        try RoundInvariant.expiryIsFinal.require(read.outcome == .found || later.outcome == .absent, "\(key) is back")
    }
}
