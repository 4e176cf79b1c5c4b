import KVBase
import KVClusterSimulation
import KVNode
import KVRequests
import KVService
import KVStorage
import Testing

@testable import KVReplication

@Suite struct `sleeping groups` {
    enum Fault: CaseIterable { case crash, pause, isolation }

    private let placed: ScriptedCluster

    init() throws {
        placed = try ScriptedCluster(seed: 3, nodes: 4, spares: 0) { settings in
            (settings.shardCount, settings.placement.shardsPerGroup, settings.sleepingGroupsMin) = (4, 1, 4)
            settings.placement.repairAfterNanoseconds = 600_000_000_000
            settings.keyspaceFlags = [.keyevent, .expired]
        }
        try placed.write(keys: 20)
        try waitForSleep()
    }

    private func replicas(on nodes: [NodeID]? = nil) -> [GroupReplica] {
        (nodes ?? placed.running).flatMap { (try? placed.node($0).hostedReplicas) ?? [] }.filter {
            $0.id != .controller
        }
    }

    private func waitForSleep() throws {
        try placed.wait("all data groups sleep", seconds: 20) { replicas().allSatisfy(\.isAsleep) }
    }

    private func waitForLeaders(without lost: NodeID) throws {
        let others = replicas(on: placed.running.filter { $0 != lost })
        try placed.wait("other nodes lead", seconds: 5) { others.count(where: \.isLeader) == 4 }
    }

    @Test func `keep their leaders, and their nodes stay ready`() throws {
        let elections = replicas().map(\.electionsBegun)
        var awake = 0
        for _ in 0..<100 {
            try placed.run(for: .milliseconds(73))
            awake += replicas().count { !$0.isAsleep }
            #expect(replicas().allSatisfy { $0.shortfalls == [] })
            #expect(try placed.running.allSatisfy { try placed.node($0).isReady })
        }
        #expect(awake < 15 * replicas().count)
        #expect(replicas().map(\.electionsBegun) == elections)
    }

    @Test func `wake for a write, each alone and without delay`() throws {
        let began = placed.world.now
        try placed.put("a", "1", at: NodeID(1))
        #expect(placed.world.now - began < 20_000_000)
        try placed.wait("only one group is awake", seconds: 1) { replicas().count { !$0.isAsleep } == 3 }
        try waitForSleep()
        #expect(try placed.get("a", at: NodeID(2)) == "1")
    }

    @Test(arguments: Fault.allCases, [false, true])
    func `replace a failed leader without a request`(fault: Fault, leadsGroupZero: Bool) throws {
        let controller = try placed.leader(of: .controller)
        let victim = try #require(placed.running.first { ($0 == controller) == leadsGroupZero })
        try #require(replicas(on: [victim]).count(where: \.isLeader) > 0)
        try placed.run(for: .milliseconds(300))
        let began = placed.world.now
        switch fault {
        case .crash: placed.crash(victim)
        case .pause: placed.pause(victim)
        case .isolation: placed.isolate([victim])
        }
        try waitForLeaders(without: victim)
        #expect(placed.world.now - began < 600_000_000)
        placed.heal()
        placed.resume(victim)
        placed.start(victim)
        try placed.waitForRest()
        try waitForSleep()
        try placed.verify(keys: 20)
    }

    @Test func `replace a leader that only group 0 still hears`() throws {
        let (group, leader) = (GroupID(1), try placed.leader(of: GroupID(1)))
        placed.deafen(leader, to: group, for: .seconds(10))
        let others = replicas().filter { $0.id == group && !$0.isLeader }
        try placed.wait("another node leads", seconds: 4) { others.contains(where: \.isLeader) }
    }

    @Test func `notice missing heartbeats although all connections stay open`() throws {
        let follower = try #require(replicas(on: [NodeID(1)]).first { !$0.isLeader })
        placed.deafen(NodeID(1), to: follower.id, for: .seconds(10))
        try placed.wait("the follower gives up on its leader", seconds: 4) { follower.leaderNode == nil }
    }

    @Test func `wake if their leader's replica stops`() throws {
        let leader = try #require(replicas().first { $0.isLeader })
        try placed.ask(try #require(leader.leaderNode)) { _, done in done(leader.stop("a test stops it")) }
        placed.permitDataLoss()
        try placed.wait("another node leads", seconds: 1) { replicas().contains { $0.id == leader.id && $0.isLeader } }
    }

    @Test func `serve no old value from the lease of a leader that froze in its sleep`() throws {
        for id in placed.running {
            placed.configure(id) { $0.group.leases = true }
            placed.crash(id)
            placed.start(id)
        }
        try placed.waitForRest()
        try waitForSleep()
        let (frozen, keys) = (try placed.leader(of: GroupID(1)), (0..<20).map { "data-\($0)" })
        let other = try #require(placed.running.first { $0 != frozen })
        placed.pause(frozen)
        try placed.run(for: .seconds(1))
        for key in keys { try placed.put(key, "new", at: other) }
        placed.isolate([frozen])
        placed.resume(frozen)
        var batch = RequestBatch()
        for (tag, key) in keys.enumerated() {
            Array(key.utf8).withUnsafeBytes { batch.get($0, tag: UInt64(tag), consistency: .lease) }
        }
        #expect(try placed.submit(batch, at: frozen).allSatisfy { (try? $0.get()) == nil })
    }

    @Test func `report an expired key on time`() throws {
        let channel = Subscription(.channel, Array("__keyevent@0__:expired".utf8))
        let listener = try SimulatedListener(placed.node(NodeID(1)).messageHub, channel)
        var batch = RequestBatch()
        Array("a".utf8).withUnsafeBytes { batch.put($0, $0, tag: 0, expiry: .after(milliseconds: 10_000)) }
        _ = try placed.submit(batch, at: NodeID(1))[0].get()
        let written = placed.world.now
        try waitForSleep()
        try #require(placed.world.now < written + 5_000_000_000)
        try placed.run(for: .nanoseconds(written + 10_400_000_000 - placed.world.now))
        #expect(try listener.heard() == ["a"])
    }

    @Test func `split a shard, clean both halves, and sleep again`() throws {
        let began = placed.world.now
        try placed.splitNow(ShardID(0))
        #expect(placed.world.now - began < 500_000_000)
        try placed.waitForRest()
        try waitForSleep()
        #expect(replicas().allSatisfy { !$0.isPausedForSplit && $0.tablets.allSatisfy { $0.tablet.foreignBytes == 0 } })
        try placed.verify(keys: 20)
    }

    @Test func `leave a node that is drained`() throws {
        try placed.order { $0.changePlacement(.drain(NodeID(4)), isDryRun: false, completion: $1) }
        try placed.wait("node 4 is empty", seconds: 5) { replicas(on: [NodeID(4)]).isEmpty }
        try waitForSleep()
        try placed.verify(keys: 20)
    }

    @Test func `wake and step down on nodes that are cut off`() throws {
        placed.isolate([NodeID(1), NodeID(2)])
        placed.cut(NodeID(1), NodeID(2))
        placed.cut(NodeID(3), NodeID(4))
        try placed.run(for: .seconds(1))
        #expect(replicas().allSatisfy { !$0.isAsleep && !$0.isLeader })
    }
}

@Suite struct `races in sleeping groups` {
    private static let bugs: [(PlantedBug, SleepInvariant)] = [
        (.sleepsThroughDeath, .findsLeader), (.countsSleepAsAnswer, .servesNothing),
    ]

    @Test(arguments: SleepRace.allCases)
    func `break no invariant`(race: SleepRace) throws {
        var options = SimulationOptions()
        options.sleepRace = race
        _ = try Seeds.run([1], options)
    }

    @Test(arguments: bugs)
    func `reveal a planted bug`(bug: PlantedBug, invariant: SleepInvariant) {
        var options = SimulationOptions()
        bug.plant(in: &options)
        let violation = #expect(throws: SimulationViolation.self) { try Simulation.run(seed: 1, options) }
        #expect(violation?.invariant == invariant.rawValue)
    }
}

@Suite struct `a cache in sleeping groups` {
    @Test func `shrinks to a lower limit, and sleeps again`() throws {
        let cache = try CacheCluster { ($0.placement.shardsPerGroup, $0.sleepingGroupsMin) = (4, 1) }
        let placed = cache.placed
        let replicas = try placed.running.flatMap { try placed.node($0).hostedReplicas }.filter { $0.id != .controller }
        try cache.set(.allKeysLRU, limit: 4 * CacheCluster.limit)
        try cache.write(CacheCluster.names("key", 80))
        try placed.wait("the groups sleep", seconds: 10) { replicas.allSatisfy(\.isAsleep) }
        try cache.set(.allKeysLRU)
        try cache.expectFull(slack: 3)
        try placed.wait("the groups sleep again", seconds: 10) { replicas.allSatisfy(\.isAsleep) }
    }
}
