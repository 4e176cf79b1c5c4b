import KVBase
import KVNode
import KVRaft
import KVRequests
import KVShard
import KVSimulation
import KVTransport

/// Races in which leaders change, shards move, or steps come late.
struct CoordinatorRaces {
    let stage: TransactionStage

    private var clients: RaceClients { stage.clients }
    private var placed: ScriptedCluster { stage.placed }

    /// A deposed coordinator decides after its locks were resolved.
    func deposedWriter() throws {
        let job = clients.send(clients.appending(to: stage.a, stage.b))
        try deposeDuringPass()
        try clients.reply(to: job)
    }

    /// A deposed coordinator reads one key, loses that lock, and then reads another key.
    func deposedReader() throws {
        let job = clients.send([.read(stage.a), .read(stage.b)], declaring: 1)
        try deposeDuringPass()
        for key in [stage.a, stage.b] { try clients.ask(clients.appending(to: key)) }
        try clients.reply(to: job)
    }

    private func deposeDuringPass() throws {
        try stage.stallPass(milliseconds: 400)
        try placed.lead(stage.coordinatorGroup, at: NodeID(2))
        try requireUnlocked(withinMilliseconds: 300)
    }

    /// The coordinator is killed while it holds locks.
    func killedCoordinator() throws {
        try holdLocks()
        placed.crash(NodeID(1))
        try requireUnlocked(withinMilliseconds: 250)
    }

    /// The coordinator's process is frozen while it holds locks, and later resumes its round.
    func frozenCoordinator() throws {
        try holdLocks()
        placed.pause(NodeID(1))
        try requireUnlocked(withinMilliseconds: 1_000)
        try clients.ask(clients.appending(to: stage.a, stage.b))
        placed.resume(NodeID(1))
    }

    /// Brings a round to the moment before or after its decision, as the seed chooses.
    private func holdLocks() throws {
        clients.send(clients.appending(to: stage.a, stage.b))
        guard placed.world.randomness.chance(0.5) else { return try stage.stallPass(milliseconds: 10) }
        stage.holdOutcome()
        try stage.heldStep()
        placed.hold { _ in false }
    }

    private func requireUnlocked(withinMilliseconds limit: UInt64) throws {
        let (cluster, end) = (placed.cluster, placed.world.now + limit * 1_000_000)
        try placed.wait("time passes") { cluster.lockedShards.isEmpty || placed.world.now >= end }
        try RoundInvariant.locksEnd.require(cluster.lockedShards.isEmpty, "\(cluster.lockedShards) after \(limit) ms")
    }

    /// The coordinator stops gracefully under load, and no client gets an error.
    func stoppedCoordinator() throws {
        let job = { clients.appending(to: stage.a, stage.b, stage.c) }
        let calls = try clients.keepSending([job, job, job, { clients.appending(to: stage.a) }]) {
            try placed.run(for: .milliseconds(50))
            let _: Bool = try placed.ask(NodeID(1)) { node, done in node.handOver { node.stop { done(true) } } }
            placed.crash(NodeID(1), .keepAll)
            try placed.run(for: .milliseconds(50))
        }
        for call in calls.joined() { try clients.reply(to: call) }
    }

    /// A round's locks arrive again after it has finished, so that resolving could store its writes twice.
    func repeatedLock() throws {
        try clients.ask(clients.appending(to: stage.a, stage.b))
        for (command, slot) in placed.cluster.rounds?.steps ?? [] {
            if case .lock = command.step { try clients.reply(to: clients.send(command.batch(in: slot))) }
        }
    }

    /// A participant's question about a committed round is logged just after shard 0 was frozen for a move.
    func resolveDuringMove() throws {
        stage.holdOutcome()
        clients.send(clients.appending(to: stage.a, stage.b))
        try placed.wait("the participant asks", seconds: 3) { placed.held.contains { $0.to == NodeID(1) } }
        let network = placed.cluster.network
        var isFreezing = false
        network.onEntries = { [earlier = network.onEntries] group, entries in
            earlier(group, entries)
            if group != .controller, entries.contains(where: { ShardOrderEntry($0.payload)?.order == .freeze }) {
                isFreezing = true
            }
        }
        network.lag[NodeID(1)] = 10_000_000
        placed.cluster.move(ShardID(0), to: GroupID(3))
        try placed.wait("the freeze is proposed", seconds: 3) { isFreezing }
        placed.release { $0.to == NodeID(1) }
    }

    /// A locked shard is ordered to move, a client writes its locked key, and then the coordinator dies.
    func moveUnderLock() throws {
        // Give the target's leader time to stop looking for locks.
        try placed.run(for: .milliseconds(300))
        clients.send(clients.appending(to: stage.a, stage.c))
        try stage.stallPass(milliseconds: 1_000)
        placed.cluster.move(ShardID(1), to: GroupID(3))
        try placed.run(for: .milliseconds(300))
        clients.send(clients.appending(to: stage.a))
        try placed.run(for: .milliseconds(50))
        placed.crash(NodeID(1))
        try placed.wait("the shard moves", seconds: 5) {
            placed.cluster.shardMap?.owner(of: ShardID(1)).group == GroupID(3)
        }
    }

    /// A fetch reaches a former leader that does not know it was deposed, and has missed a write and the round's lock.
    func fetchAtDeposedLeader() throws {
        let (former, group, undeclared) = (placed.cluster.host(NodeID(2)), stage.participant, stage.a + "more")
        try clients.ask(clients.appending(to: stage.a, stage.b))
        // With a slow clock, the leader does not notice that its followers are silent.
        former.clock.rate = 0.01
        placed.hold { held in
            if case .raft(group, _) = held.message { return held.from == former.id || held.to == former.id }
            if case .fetch = held.message.steps.first?.step { return true }
            return false
        }
        try placed.wait("another node leads", seconds: 5) { placed.cluster.leader(of: group) !== former }
        try placed.lead(group, at: NodeID(3))
        try clients.ask(clients.appending(to: undeclared))
        let job = clients.send([.read(stage.a), .read(stage.b), .read(undeclared)], declaring: 2)
        let fetch = try stage.heldStep()
        try RoundInvariant.coverage.require(
            former.node?.reigns.contains { $0.group == group } == true,
            "it stepped down"
        )
        placed.cluster.network.resend(fetch.message, from: fetch.from, to: former.id)
        try placed.run(for: .milliseconds(1))
        placed.release { _ in false }
        former.clock.rate = 1
        try clients.reply(to: job)
    }
}
