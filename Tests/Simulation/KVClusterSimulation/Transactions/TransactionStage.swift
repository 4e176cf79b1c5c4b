import KVBase
import KVController
import KVNodeCore
import KVRequests
import KVShard
import KVSimulation
import KVTransport

/// A cluster of several groups in which a race can hold a round at any step.
///
/// Usually it has three nodes, and node n leads group n. Node 1 coordinates, key `a` is in group 2, and key `b` is in
/// group 3. With `separatesGroups`, six nodes hold two groups, and `b` is in the coordinator's group.
final class TransactionStage {
    typealias Held = (message: PeerMessage, from: NodeID, to: NodeID)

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
    private(set) var held: [Held] = []

    var cluster: SimulatedCluster { placed.cluster }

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
            for number in 1...3 { try lead(GroupID(UInt32(number)), at: NodeID(UInt64(number))) }
            try lead(.controller, at: NodeID(3))
        }
        try run(milliseconds: 20)
    }

    func run(milliseconds: Int) throws { try placed.run(for: .milliseconds(milliseconds)) }

    func lead(_ group: GroupID, at node: NodeID) throws {
        let cluster = cluster
        try cluster.insist("node \(node) leads group \(group)", placed.wait) {
            cluster.leader(of: group)?.id == node
        } order: {
            cluster.leader(of: group)?.node?.transferLeadership(of: group, to: node) { _ in }
        }
    }

    /// Waits for the next pass of a job, and lets that pass take a while; the round holds its locks meanwhile.
    func stallPass(milliseconds: UInt64) throws {
        var hasBegun = false
        cluster.onProgram = { host in
            // The home scheduler's next job is the worker's completion callback.
            if !exchange(&hasBegun, with: true) { host.home?.delayNextJob(byNanoseconds: milliseconds * 1_000_000) }
        }
        try placed.wait("a pass begins", seconds: 3) { hasBegun }
        try RoundInvariant.coverage.require(!cluster.lockedShards.isEmpty, "no shard is locked")
    }

    // MARK: Holding messages

    /// Holds back the matching messages until `release` is called.
    func hold(where matches: @escaping (Held) -> Bool) {
        cluster.network.intercepts = { [unowned self] message, from, to in
            guard matches((message, from, to)) else { return false }
            held.append((message, from, to))
            return true
        }
    }

    /// Keeps the participant from learning how its round has ended.
    func holdOutcome() {
        hold { [participant] held in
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
    func heldStep() throws -> Held {
        try placed.waitFor("a step is held", seconds: 3) { held.first { !$0.message.steps.isEmpty } }
    }

    /// Stops holding messages, sends the held ones that match, and drops the rest.
    func release(where matches: (Held) -> Bool = { _ in true }) {
        hold { _ in false }
        for held in exchange(&held, with: []) where matches(held) {
            cluster.network.resend(held.message, from: held.from, to: held.to)
        }
    }

    // MARK: Checking

    /// Checks what the clients have seen, and only then the logs, so that a failure names the visible harm.
    func audit() throws {
        release()
        try clients.awaitAnswers()
        try cluster.requireUnlocked(placed.wait)
        try clients.ask(clients.appending(to: a + "last", b + "last", c + "last"))
        try clients.audit()
        if let violation = cluster.rounds?.violation { throw violation }
    }
}
