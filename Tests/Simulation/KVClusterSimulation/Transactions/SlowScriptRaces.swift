import KVBase
import KVRequests

/// Races between rounds and a slow script that uses only one group.
struct SlowScriptRaces {
    let stage: TransactionStage

    private var clients: RaceClients { stage.clients }
    private var placed: ScriptedCluster { stage.placed }

    /// A script pops random members in shard 0, while rounds of the other two groups need their decisions.
    func slowScriptAtCoordinator() throws {
        let (set, members) = (stage.c + "set", Array(100..<140))
        try clients.ask(.collection(.sadd, [set] + members.map(\.element)))
        try clients.ask(clients.appending(to: stage.a, stage.b))
        let script = try startScript(.collection(.spop, [set, "20"]), at: NodeID(1), milliseconds: 1_000)
        for _ in 0..<3 {
            let job = clients.send(clients.appending(to: stage.a, stage.b))
            try placed.run(for: .milliseconds(5))
            try requirePrompt(clients.send([.read(stage.a)]), job)
        }
        try RoundInvariant.coverage.require(script.result == nil, "the script has ended early")
        let popped = try clients.reply(to: script).parts[0].get().elements
        let left = try clients.ask(.collection(.smembers, [set])).elements
        try RoundInvariant.sameSeed.require((popped + left).ordered() == members, "\(popped) popped, \(left) left")
    }

    /// A script holds back the first lock of a round, and then a further lock of another round.
    func slowScriptAtParticipant() throws {
        try clients.ask(clients.appending(to: stage.a, stage.b))
        for isFurtherLock in [false, true] {
            var jobs: [RaceClients.Call] = []
            if isFurtherLock {
                jobs.append(clients.send(clients.appending(to: stage.a, stage.b, stage.nearA), declaring: 2))
                try stage.stallPass(milliseconds: 15)
            }
            let script = try startScript(.get(otherKeyNearA), at: NodeID(2), milliseconds: 1_000)
            jobs.append(clients.send(clients.appending(to: stage.a, stage.b)))
            try placed.run(for: .milliseconds(5))
            try requirePrompt(clients.send([.read(stage.b)]), clients.send(clients.appending(to: stage.b, stage.c)))
            try RoundInvariant.coverage.require(script.result == nil, "the script has ended early")
            for call in jobs + [script] { try clients.reply(to: call) }
        }
    }

    /// One slow script follows another, and a job needs their group.
    func slowScriptsInTurn() throws {
        try clients.ask(clients.appending(to: stage.a, stage.b))
        let host = placed.cluster.host(NodeID(2))
        var job: RaceClients.Call?
        for _ in 0..<40 where job?.result == nil {
            // The next script is already waiting when a script ends.
            host.slowReadNanoseconds = 100_000_000
            clients.send(RequestBatch([.get(otherKeyNearA)]).asProgram(isCommitted: true))
            try placed.run(for: .milliseconds(50))
            job = job ?? clients.send(clients.appending(to: stage.a, stage.b, stage.nearA), declaring: 2)
        }
        host.slowReadNanoseconds = nil
        try RoundInvariant.shortWaits.require(job?.result != nil && job?.error == nil, "the job has starved")
    }

    /// A key in the group of `a` that no job locks.
    private var otherKeyNearA: String {
        let map = placed.state.shardMap
        let slots = [stage.a, stage.nearA].map { Slot(key: Array($0.utf8)) }
        return (0..<64).map { "{other-\($0)}" }.first { key in
            let slot = Slot(key: Array(key.utf8))
            return !slots.contains(slot) && map?.shard(of: slot) == map?.shard(of: slots[0])
        } ?? stage.nearA
    }

    private func startScript(_ command: KeyCommand, at leader: NodeID, milliseconds: UInt64) throws -> RaceClients.Call
    {
        let host = placed.cluster.host(leader)
        host.slowReadNanoseconds = milliseconds * 1_000_000
        let script = clients.send(RequestBatch([command]).asProgram(isCommitted: true))
        try placed.wait("the script begins", seconds: 1) { host.slowReadNanoseconds == nil }
        return script
    }

    private func requirePrompt(_ calls: RaceClients.Call...) throws {
        for call in calls {
            try clients.reply(to: call)
            try RoundInvariant.shortWaits.require(call.duration < .milliseconds(100), "it took \(call.duration)")
        }
    }
}
