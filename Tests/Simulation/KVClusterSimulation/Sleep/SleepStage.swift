import KVBase
import KVController
import KVNode
import KVReplication
import KVRequests
import KVService

/// Five nodes with one sleeping group, on which the races of `SleepRace` run.
///
/// A node without a replica of that group leads group 0.
struct SleepStage {
    private let placed: ScriptedCluster
    private let group = GroupID(1)
    private let key = "key"
    private let leader: NodeID
    private let followers: [NodeID]

    init(seed: UInt64, _ options: SimulationOptions) throws {
        let placed = try ScriptedCluster(seed: seed, nodes: 5, spares: 0, logsEvents: options.logsEvents) {
            ($0.shardCount, $0.sleepingGroupsMin, $0.group.plantedBugs) = (1, 1, options.bugs)
        }
        try placed.order { $0.changePlacement(.pause, isDryRun: false, completion: $1) }
        let (holders, leader) = (placed.state.nodes(of: group), try placed.leader(of: group))
        (self.placed, self.leader, followers) = (placed, leader, holders.filter { $0 != leader })
        let controller = try placed.leader(of: .controller)
        if holders.contains(controller), let outsider = placed.running.first(where: { !holders.contains($0) }) {
            _ = try placed.ask(controller) { $0.transferLeadership(of: .controller, to: outsider, completion: $1) }
                .get()
        }
        try placed.put(key, "old", at: leader)
        try waitForSleep()
    }

    private func waitForSleep() throws {
        let replicas = try ([leader] + followers).map { try placed.node($0).hostedReplica(of: group) }
        try placed.wait("group \(group) sleeps", seconds: 20) { replicas.allSatisfy { $0?.isAsleep == true } }
    }

    private func requireWrite(at node: NodeID) throws {
        do { try placed.put(key, "new", at: node) } catch let error as ServiceError {
            try SleepInvariant.findsLeader.require(false, "a write at node \(node) failed: \(error)")
        }
    }

    /// The leader's process freezes, so its connections stay open.
    func frozenLeader() throws {
        placed.pause(leader)
        try placed.run(for: .seconds(1))
        try requireWrite(at: followers[0])
    }

    /// The leader is cut off from one follower, and in a later sleep from both; group 0 notices neither fault.
    func cutLinks() throws {
        placed.cut(leader, followers[0])
        try placed.run(for: .seconds(4))
        try requireWrite(at: followers[1])
        placed.heal()
        try waitForSleep()
        for follower in followers { placed.cut(leader, follower) }
        try placed.run(for: .milliseconds(3_500))
        try requireWrite(at: followers[0])
    }

    /// The leader and a follower freeze, and resume in a partition after the third replica has recovered the group.
    func lostReplicas() throws {
        let lost = [leader, followers[0]]
        placed.permitDataLoss()
        placed.isolate(lost)
        lost.forEach(placed.pause)
        try placed.run(for: .seconds(4))
        try placed.order { $0.recoverGroup(group, isDryRun: false, completion: $1) }
        try placed.wait("the survivor leads") { placed.state.recoveringReplica(of: group) == nil }
        try requireWrite(at: followers[1])
        lost.forEach(placed.resume)
        // A node distrusts its peers for three seconds after a pause, so ask both within that time and after it.
        for delay in [0, 3] {
            try placed.run(for: .seconds(delay))
            for node in lost {
                for consistency in [Consistency.stale, .linearizable] {
                    let value = try? placed.get(key, at: node, consistency)
                    try SleepInvariant.servesNothing.require(value == nil, "node \(node) served a \(consistency) read")
                }
            }
        }
    }
}
