import KVBase
import KVController
import KVNode
import KVReplication
import KVRequests
import KVSimulation

/// Races in which a whole group cannot take part in rounds.
struct OutageRaces {
    let stage: TransactionStage

    private var clients: RaceClients { stage.clients }
    private var placed: ScriptedCluster { stage.placed }

    /// A participant's disks fill up after a decision; it finishes that round, and refuses later ones that add data.
    func fullDisk() throws {
        stage.holdOutcome()
        let decided = clients.send(clients.appending(to: stage.a, stage.b))
        try stage.heldStep()
        let disks = placed.state.nodes(of: stage.participant).map(placed.disk)
        for disk in disks { disk.faults.capacityBytes = disk.usedBytes }
        try writeUntilFull()
        placed.release()
        try clients.reply(to: decided)
        try placed.cluster.requireUnlocked(placed.wait)
        try requireOnlyParticipantFails { $0.code == .diskFull }
        try placed.cluster.requireUnlocked(placed.wait)
        try clients.ask([.read(stage.a)])
        try clients.ask([.read(stage.a), .read(stage.b)])
        for disk in disks { disk.faults.capacityBytes = nil }
        try placed.run(for: .milliseconds(3_000))
    }

    private func writeUntilFull() throws {
        for number in 0..<200 {
            let call = clients.send(
                RequestBatch([.set(stage.nearA + "\(number)", to: String(repeating: "x", count: 1_000))])
            )
            try placed.wait("a write has an answer", seconds: 8) { call.result != nil }
            if call.error?.code == .diskFull { return }
        }
        try RoundInvariant.coverage.require(false, "the disks do not fill up")
    }

    /// The coordinator's workers hang in reads of its disk; the next coordinator runs the job that waited for them.
    func hungCoordinatorDisk() throws {
        try clients.ask(clients.appending(to: stage.a, stage.b))
        let coordinator = try placed.leader(of: stage.coordinatorGroup)
        placed.setTableDiskFault(.readsHang, at: coordinator)
        try clients.ask(clients.appending(to: stage.a, stage.b))
        placed.setTableDiskFault(nil, at: coordinator)
        try placed.run(for: .milliseconds(1_000))
    }

    /// A participant loses its majority after a decision, and gets it back later.
    func lostMajority() throws {
        stage.holdOutcome()
        let decided = clients.send(clients.appending(to: stage.a, stage.b))
        try stage.heldStep()
        for node in placed.running { placed.deafen(node, to: stage.participant, for: .seconds(60)) }
        placed.release { _ in false }
        try requireOnlyParticipantFails { $0.code == .noLeader && $0.message.contains("group \(stage.participant)") }
        try clients.reply(to: decided)
        placed.cluster.network.deafUntil = [:]
        _ = try placed.leader(of: stage.participant)
    }

    /// Checks that a job that needs the participant fails without blocking other jobs on its second slot.
    private func requireOnlyParticipantFails(with fits: (ServiceError) -> Bool) throws {
        let refused = clients.send(clients.appending(to: stage.a, stage.b))
        for _ in 0..<60 where refused.result == nil {
            let other = clients.send(clients.appending(to: stage.b, stage.c))
            try clients.reply(to: other)
            try RoundInvariant.shortWaits.require(other.duration < .seconds(1), "another job took \(other.duration)")
            try placed.run(for: .milliseconds(100))
        }
        try clients.requireRefusal(of: refused, fits)
    }

    // MARK: Recovery

    /// A participant is recovered from a replica that has only the first of a committed round's two locks.
    func lostSecondLock() throws {
        let survivor = try follower(of: stage.participant)
        stage.holdOutcome()
        clients.send(clients.appending(to: stage.a, stage.b, stage.nearA), declaring: 2)
        try stage.stallPass(milliseconds: 10)
        try placed.run(for: .milliseconds(5))
        placed.deafen(survivor, to: stage.participant, for: .seconds(1))
        try stage.heldStep()
        try recover(stage.participant, from: survivor)
        try RoundInvariant.coverage.require(!placed.cluster.lockedShards.isEmpty, "the survivor lacks the first lock")
        try clients.ask(.set(stage.nearA, to: 100.element))
        placed.release()
        try placed.cluster.requireUnlocked(placed.wait)
        let found = try clients.ask(.get(stage.nearA)).elements
        try RoundInvariant.ownLocks.require(found == [100], "the unlocked key has \(found)")
    }

    /// A participant loses its last entries under load, and is recovered.
    func recoveredParticipant() throws { try recoverUnderLoad(stage.participant) }

    /// The coordinator's group loses its last entries under load, and is recovered.
    func recoveredCoordinator() throws { try recoverUnderLoad(stage.coordinatorGroup) }

    private func recoverUnderLoad(_ group: GroupID) throws {
        let (survivor, random) = (try follower(of: group), placed.world.randomness)
        clients.node = survivor
        let job = { clients.appending(to: stage.a, stage.b) }
        try clients.keepSending([job, job, job]) {
            try placed.run(for: .milliseconds(5 + random.below(20)))
            placed.deafen(survivor, to: group, for: .seconds(1))
            try placed.run(for: .milliseconds(random.below(10)))
        }
        try recover(group, from: survivor)
        try placed.cluster.requireUnlocked(placed.wait)
        for key in [stage.a, stage.b] {
            let found = try clients.ask(.get(key)).elements
            try RoundInvariant.storedOnce.require(Set(found).count == found.count, "\(key) has \(found)")
        }
    }

    /// Picks a follower of the group such that group 0 keeps its majority if the group's other nodes are lost.
    private func follower(of group: GroupID) throws -> NodeID {
        let (leader, nodes) = (try placed.leader(of: group), placed.state.nodes(of: group))
        let voters = placed.state.voterNodes(of: .controller)
        return try placed.waitFor("group 0 can spare two nodes of group \(group)", seconds: 1) {
            nodes.first { survivor in
                survivor != leader && 2 * voters.count { $0 == survivor || !nodes.contains($0) } > voters.count
            }
        }
    }

    private func recover(_ group: GroupID, from survivor: NodeID) throws {
        placed.permitDataLoss()
        placed.cluster.rounds?.isEnabled = false
        for node in placed.state.nodes(of: group) where node != survivor { placed.crash(node) }
        try placed.run(for: .milliseconds(4_000))
        try placed.order { $0.recoverGroup(group, isDryRun: false, completion: $1) }
        try placed.wait("the survivor leads") { placed.state.recoveringReplica(of: group) == nil }
        try clients.awaitAnswers()
        clients.forgetHistory()
    }
}
