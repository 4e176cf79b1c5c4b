import KVAdminModel
import KVBase
import KVController
import KVEnvironment
import KVNode
import KVNodeCore
import KVOperations
import KVReplication
import KVRequests
import KVService
import KVSimulation
import Testing

@testable import KVClusterSimulation

/// The main site has the nodes 1 to 3, and the standby has the nodes 4 and 5.
struct RecoveryPointTests {
    private struct Stage {
        let cluster: ScriptedCluster
        let clients: RaceClients
        /// The group of shard 0, and its standby node.
        let coordinator: (group: GroupID, node: NodeID, key: String)
        /// A group whose standby replica is on the other node.
        let participant: (group: GroupID, node: NodeID, key: String)

        init(seed: UInt64, bugs: PlantedBugs = [], configure: (inout NodeSettings) -> Void = { _ in }) throws {
            let cluster = try ScriptedCluster.withStandby(seed: seed, usesApplications: true) {
                $0.group.plantedBugs = bugs
                $0.placement.repairAfterNanoseconds = 600_000_000_000
                configure(&$0)
            }
            let (state, map) = (cluster.state, try #require(cluster.state.shardMap))
            let places = (0..<64).map { "{key-\($0)}" }.map { key in
                let group = map.locate(Slot(key: Array(key.utf8))).group
                return (group: group, node: state.standbyReplicas(of: group)[0].placement.node, key: key)
            }
            let first = try #require(places.first { $0.group == map.owners[0].group })
            (self.cluster, clients, coordinator) = (cluster, RaceClients(cluster, at: NodeID(1)), first)
            participant = try #require(places.first { $0.node != first.node })
            try waitUntilCurrent()
        }

        func status(at node: NodeID = NodeID(1)) -> NodeStatus.Standby? {
            try? cluster.node(node).control.standby.status
        }

        /// Waits until the standby is consistent, and has all writes so far.
        func waitUntilCurrent(at node: NodeID = NodeID(1)) throws {
            let since = cluster.world.now
            try cluster.wait("the standby is current", seconds: 20) {
                status(at: node).map { $0.isConsistent && $0.lagMs ?? .max < (cluster.world.now - since) / 2_000_000 }
                    == true
            }
        }

        func transact() throws {
            try clients.reply(to: clients.send(clients.appending(to: coordinator.key, participant.key)))
        }

        var participantWaits: Bool {
            let replica = try? cluster.node(participant.node).hostedReplica(of: participant.group)
            return replica.map { $0.appliedIndex < $0.commitIndex } == true
        }

        func settle() throws -> SettledStandby {
            try cluster.ask(participant.node) { $0.control.standby.settle(completion: $1) }
        }

        func restartStandby() {
            for node in [coordinator.node, participant.node] { cluster.crash(node) }
            for node in [coordinator.node, participant.node] { cluster.start(node) }
        }
    }

    private let main = [1, 2, 3].map { NodeID($0) }

    @Test(arguments: [false, true])
    func `a round's writes wait for its decision even without a common cut`(isBuggy: Bool) throws {
        let stage = try Stage(seed: 1, bugs: isBuggy ? [.finishesBeforeDecision] : [])
        let (cluster, node) = (stage.cluster, stage.participant.node)
        cluster.crash(stage.coordinator.node)
        // A node without its record has no recovery point, and so ignores the horizon.
        cluster.crash(node)
        try cluster.disk(of: node).remove("data/standby")
        cluster.start(node)
        try cluster.run(for: .seconds(2))
        try stage.transact()
        try cluster.run(for: .milliseconds(300))
        #expect(stage.participantWaits == !isBuggy)
    }

    @Test func `a round's writes wait for its decision, also across a restart without the main site`() throws {
        let stage = try Stage(seed: 1)
        let cluster = stage.cluster
        try stage.transact()
        try stage.waitUntilCurrent()
        let whole = try cluster.get(stage.participant.key, at: main[0])
        cluster.deafen(stage.coordinator.node, to: stage.coordinator.group, for: .seconds(600))
        try stage.transact()
        try cluster.run(for: .milliseconds(300))
        #expect(try cluster.get(stage.participant.key, at: stage.participant.node, .stale) == whole)
        #expect(try cluster.get(stage.participant.key, at: stage.participant.node) != whole)

        try cluster.run(for: .seconds(4))
        let expected = "group \(stage.coordinator.group) on node \(stage.coordinator.node) is behind its leader"
        #expect(stage.status()?.lagReason == expected)
        for node in main { cluster.crash(node) }
        let before = try stage.settle()
        #expect(before.isFinal && before.inconsistency == nil && before.point != nil && stage.participantWaits)
        #expect(before.groups.map(\.group) == cluster.state.groups.keys.sorted())
        stage.restartStandby()
        try cluster.run(for: .seconds(1))
        let after = try stage.settle()
        #expect(after.isFinal && after.inconsistency == nil && after.point == before.point)
        #expect(after.groups.map(\.appliedIndex) == before.groups.map(\.appliedIndex))
    }

    @Test func `the standby keeps up with rounds, moves and splits from 80 ms away`() throws {
        let stage = try Stage(seed: 2)
        let cluster = stage.cluster
        cluster.separate(cluster.state.standbyNodes, byRoundTrip: .milliseconds(80))
        let model = stage.coordinator.group
        let target = cluster.state.nextGroup
        try cluster.order { $0.changePlacement(.addGroup(like: model), isDryRun: false, completion: $1) }
        try cluster.waitForRoles()
        try stage.waitUntilCurrent()
        // The driver would add a group after the split, and a new standby replica starts with a snapshot.
        try cluster.order { $0.changePlacement(.pause, isDryRun: false, completion: $1) }
        var points: [UInt64] = []
        for number in 0..<160 {
            if number == 20 {
                try cluster.order { $0.place(.move(ShardID(0), to: target), isDryRun: false, completion: $1) }
            }
            if number == 60 { try cluster.planSplit(of: ShardID(7)) }
            try stage.transact()
            try cluster.run(for: .milliseconds(5))
            let status = try #require(stage.status())
            #expect(status.isConsistent && (number < 100 || status.lagMs ?? .max < 1_000), "\(number): \(status)")
            points.append(status.recoveryPointMs ?? 0)
        }
        #expect(points == points.sorted() && cluster.state.shardMap?.owners[0].group == target)
        try stage.waitUntilCurrent()
        try cluster.checkReplicas()
    }

    @Test func `a wait outlasts a dead node, and ends when that node is removed`() throws {
        let stage = try Stage(seed: 3)
        let (cluster, dead) = (stage.cluster, stage.coordinator.node)
        cluster.crash(dead)
        try stage.transact()
        try cluster.splitNow(ShardID(0))
        try cluster.run(for: .seconds(31))
        #expect(stage.participantWaits)
        let alarm = try cluster.node(main[1]).standingAlarms.first { $0.alarm == .standbyBehind }
        #expect(alarm?.text.contains("standby node \(dead) has not answered") == true)
        #expect(try stage.settle().silentNodes == [dead])
        let latest = try cluster.get(stage.participant.key, at: main[0])
        #expect(try cluster.get(stage.participant.key, at: stage.participant.node) == latest)

        try cluster.order { $0.change(.remove(dead), completion: $1) }
        try cluster.wait("the wait is given up") { !stage.participantWaits }
        #expect(try cluster.node(stage.participant.node).control.standby.inspection?.inconsistency != nil)
        try cluster.waitForRoles()
        try stage.waitUntilCurrent()
    }

    @Test(arguments: [false, true])
    func `a snapshot makes the standby inconsistent until all groups have caught up`(isBuggy: Bool) throws {
        let stage = try Stage(seed: 4, bugs: isBuggy ? [.consistentAfterSnapshot] : [])
        let cluster = stage.cluster
        cluster.deafen(stage.coordinator.node, to: stage.coordinator.group, for: .seconds(600))
        try stage.transact()
        let replica = try #require(try cluster.node(stage.participant.node).hostedReplica(of: stage.participant.group))
        // The simulator reports a quarantine as a bug, unless its reason is a missed move.
        cluster.tell(stage.participant.node) { _ in replica.quarantine("a shard is not available on this node") }
        try cluster.wait("a snapshot is installed") { replica.rebuilds == 1 }
        stage.restartStandby()
        try cluster.run(for: .seconds(3))
        #expect(stage.status()?.isConsistent == isBuggy)
        #expect(try (stage.settle().inconsistency == nil) == isBuggy)
        cluster.deafen(stage.coordinator.node, to: stage.coordinator.group, for: .zero)
        try stage.waitUntilCurrent()
    }

    @Test func `a log that reaches its bound ends the common cut, until the standby has caught up`() throws {
        let stage = try Stage(seed: 7) { if $0.node > NodeID(3) { $0.group.snapshotLogBytesMax = 32 << 10 } }
        let (cluster, node) = (stage.cluster, stage.participant.node)
        cluster.deafen(stage.coordinator.node, to: stage.coordinator.group, for: .seconds(600))
        try cluster.put(stage.coordinator.key, "missed", at: main[0])
        try cluster.run(for: .seconds(1))
        for _ in 0..<100 { try cluster.put(stage.participant.key, String(repeating: "x", count: 500), at: main[0]) }
        #expect(stage.participantWaits)
        try cluster.run(for: .seconds(4))
        #expect(!stage.participantWaits && stage.status()?.isConsistent == false)
        #expect(try cluster.node(node).control.standby.inspection?.inconsistency?.contains("log.retained_max") == true)
        cluster.deafen(stage.coordinator.node, to: stage.coordinator.group, for: .zero)
        try stage.waitUntilCurrent()
    }

    @Test func `the point advances while the groups sleep`() throws {
        let stage = try Stage(seed: 5) { $0.sleepingGroupsMin = 1 }
        let replicas = try stage.cluster.running.flatMap { try stage.cluster.node($0).hostedReplicas }
            .filter { $0.id != .controller }
        try stage.cluster.wait("the groups sleep") { replicas.allSatisfy(\.isAsleep) }
        for _ in 0..<30 {
            try stage.cluster.run(for: .milliseconds(170))
            #expect(replicas.allSatisfy(\.isIdle) && stage.status()?.lagMs ?? .max < 3_000)
        }
    }

    @Test func `after a switch of sites, the former main site is a consistent standby`() throws {
        let stage = try Stage(seed: 6)
        let cluster = stage.cluster
        // The waiting replica's promotion lies behind the entry that waits.
        cluster.deafen(stage.coordinator.node, to: stage.coordinator.group, for: .seconds(3))
        try stage.transact()
        try cluster.change(.switchSites(to: [ScriptedCluster.standbyZone], acceptsFewerReplicas: true))
        try cluster.waitForRoles()
        try stage.transact()
        try stage.waitUntilCurrent(at: NodeID(4))
        #expect(stage.status(at: NodeID(4))?.nodes == ["1", "2", "3"])
        #expect(try cluster.node(NodeID(4)).control.standby.inspection == nil)
        try cluster.checkReplicas()
    }

    @Test func `a standby node accepts the replacement of the node for which its group 0 waits`() throws {
        let stage = try Stage(seed: 1)
        let (cluster, lost) = (stage.cluster, stage.participant.node)
        cluster.wipe(lost)
        try cluster.splitNow(try #require(cluster.state.shardMap?.shards(of: stage.participant.group).first))
        try cluster.order {
            $0.change(.replace(lost, by: lost, peerAddress: ScriptedCluster.address(lost)), completion: $1)
        }
        cluster.start(lost)
        try stage.waitUntilCurrent()
    }
}
