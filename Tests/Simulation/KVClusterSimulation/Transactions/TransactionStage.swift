import KVBase
import KVController
import KVNodeCore
import KVRequests
import KVShard
import KVSimulation
import KVTransport

/// The keys and clients with which a race can hold a round at any step, in a cluster of several groups.
///
/// Usually it has three nodes, and node n leads group n. Node 1 coordinates, key `a` is in group 2, and key `b` is in
/// group 3. With `separatesGroups`, six nodes hold two groups, and `b` is in the coordinator's group.
struct TransactionStage {
    let placed: ScriptedCluster
    let clients: RaceClients
    let a: String
    /// A key in another slot of the shard of `a`.
    let nearA: String
    let b: String
    /// A key in shard 0.
    let c: String
    /// The group of `a`.
    let participant: GroupID
    /// The group of shard 0 at the start.
    let coordinatorGroup: GroupID

    init(
        seed: UInt64,
        _ given: SimulationOptions,
        separatesGroups: Bool,
        configure: (inout NodeSettings) -> Void
    ) throws {
        var options = SimulationOptions()
        options.useTransactions()
        (options.faults, options.nodes, options.comparesClocks) = ([], separatesGroups ? 6 : 3, false)
        (options.race, options.bugs, options.logsEvents) = (given.race, given.bugs, given.logsEvents)
        let placed = try ScriptedCluster(seed: seed, options) {
            ($0.shardCount, $0.placement.shardsPerGroup) = (4, 2)
            $0.placement.replicas = separatesGroups ? .three : .all
            $0.placement.repairAfterNanoseconds = 600_000_000_000
            configure(&$0)
        }
        if separatesGroups { try placed.waitForRest() } else { try placed.cluster.divide(placed.wait) }
        let map = try placed.waitFor("the shards have owners", seconds: 1) { placed.state.shardMap }
        func keys(in shard: Int) -> [String] {
            (0..<64).map { "{key-\($0)}" }.filter { map.shard(of: Slot(key: Array($0.utf8))).rawValue == shard }
        }
        let groups = map.owners.map(\.group)
        let shardOfA = groups.firstIndex { $0 != groups[0] } ?? 0
        (self.placed, participant, coordinatorGroup) = (placed, groups[shardOfA], groups[0])
        (a, nearA) = (keys(in: shardOfA)[0], keys(in: shardOfA)[1])
        (b, c) = (keys(in: separatesGroups ? 0 : 2)[1], keys(in: 0)[0])
        clients = RaceClients(placed, at: separatesGroups ? try placed.leader(of: groups[0]) : NodeID(3))
        if separatesGroups {
            let nodes = Set(placed.state.nodes(of: participant) + placed.state.nodes(of: coordinatorGroup))
            try RoundInvariant.coverage.require(nodes.count == 6, "the groups share nodes\n\(placed.watch.summary)")
        } else {
            for number in 1...3 { try placed.lead(GroupID(UInt32(number)), at: NodeID(UInt64(number))) }
            try placed.lead(.controller, at: NodeID(3))
        }
        try placed.run(for: .milliseconds(20))
    }

    /// Waits for the next pass of a job, and lets that pass take a while; the round holds its locks meanwhile.
    func stallPass(milliseconds: UInt64) throws {
        var hasBegun = false
        placed.cluster.onProgram = { host in
            // The home scheduler's next job is the worker's completion callback.
            if !exchange(&hasBegun, with: true) { host.home?.delayNextJob(byNanoseconds: milliseconds * 1_000_000) }
        }
        try placed.wait("a pass begins", seconds: 3) { hasBegun }
        try RoundInvariant.coverage.require(!placed.cluster.lockedShards.isEmpty, "no shard is locked")
    }

    // MARK: Holding messages

    /// Keeps the participant from learning how its round has ended.
    func holdOutcome() {
        placed.hold { [participant] held in
            guard case .requests(let requests) = held.message else { return false }
            return switch held.message.steps.first?.step {
            case .finish: requests.group == participant
            case .resolve: true
            default: false
            }
        }
    }

    /// Waits until a step is held.
    @discardableResult
    func heldStep() throws -> ScriptedCluster.Held {
        try placed.waitFor("a step is held", seconds: 3) { placed.held.first { !$0.message.steps.isEmpty } }
    }

    // MARK: Checking

    /// Checks what the clients have seen, and only then the logs, so that a failure names the visible harm.
    func audit() throws {
        placed.release()
        try clients.awaitAnswers()
        try placed.cluster.requireUnlocked(placed.wait)
        try clients.ask(clients.appending(to: a + "last", b + "last", c + "last"))
        try clients.audit()
        if let violation = placed.cluster.rounds?.violation { throw violation }
    }
}
