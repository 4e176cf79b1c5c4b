import KVBase
import KVClusterSimulation
import KVController
import KVEnvironment
import KVInspection
import KVNode
import KVReplication
import KVRequests
import KVSimulation
import Testing

/// Moves the only data group between two of four nodes, and disturbs the node that deletes its replica.
struct ReplicaLifeTests {
    private static let group = GroupID(1)
    private static let directory = "data/groups/1"
    private static let keys = 40

    private let placed: ScriptedCluster
    private let source: NodeID
    private let target: NodeID
    private var disk: SimulatedFileSystem { placed.disk(of: source) }

    init() throws {
        placed = try ScriptedCluster(seed: 1, nodes: 4, spares: 0) {
            $0.zone = ""
            $0.shardCount = 1
        }
        try placed.order { $0.changePlacement(.pause, isDryRun: false, completion: $1) }
        try placed.write(keys: Self.keys)
        let (holders, controller) = (placed.state.nodes(of: Self.group), try placed.leader(of: .controller))
        source = try #require(holders.first { $0 != controller })
        target = try #require(placed.running.first { !holders.contains($0) })
    }

    private func replica(on id: NodeID) -> GroupReplica? { try? placed.node(id).hostedReplica(of: Self.group) }

    private func orderMove(from: NodeID, to: NodeID) throws {
        try placed.order { $0.changePlacement(.move(Self.group, from: from, to: to), isDryRun: false, completion: $1) }
    }

    private func move(from: NodeID, to: NodeID) throws {
        try orderMove(from: from, to: to)
        try placed.wait("the group moves") { !placed.state.isChanging(Self.group) }
    }

    private func waitForDeletion() throws {
        try placed.wait("the directory is deleted") { !disk.exists(Self.directory) }
    }

    private func restart(_ survival: CrashSurvival) throws {
        placed.crash(source, survival)
        try placed.run(for: .milliseconds(50))
        placed.start(source)
        try placed.run(for: .milliseconds(50))
        _ = try placed.node(source)
    }

    private func verifyOffline() throws -> ToolExit {
        try WALReplay(disk.copy(), Output(.json) { _ in }).verify(["data"])
    }

    @Test func `a crash at any step of a deletion never brings the replica back empty`() throws {
        var isPastEnd = false
        var step = 0
        while !isPastEnd {
            step += 1
            // Flush group 0, so that its state on this node's disk lists the replica.
            let _: Bool = try placed.ask(source) { node, done in
                node.hostedReplica(of: .controller)?.flush(through: .max)
                done(true)
            }
            try placed.node(source).onReplicaDeleted = { [disk] _, _ in disk.faults.crashAt = disk.operationCount + step
            }
            try orderMove(from: source, to: target)
            try placed.wait("the disk stops") { disk.hasCrashed || !disk.exists(Self.directory) }
            isPastEnd = !disk.hasCrashed
            // Block news from group 0, so that the restarted node must rely on the state on its own disk.
            placed.deafen(source, to: .controller, for: .milliseconds(200))
            placed.crash(source, CrashSurvival.allCases[step % 3])
            try placed.run(for: .milliseconds(50))
            let manifest = Self.directory + "/MANIFEST"
            if !disk.exists(manifest) {
                disk.observer = { _, _, path in #expect(!path.contains(manifest), "step \(step)") }
            }
            placed.start(source)
            try waitForDeletion()
            try placed.run(for: .seconds(1))
            disk.observer = nil
            try move(from: target, to: source)
        }
        #expect(step > 10)
        try placed.verify(keys: Self.keys)
    }

    @Test func `a node without group 1 restarts and passes the offline check`() throws {
        try move(from: source, to: target)
        try waitForDeletion()
        try restart(.loseAll)
        try placed.run(for: .seconds(1))
        #expect(try disk.list("data/groups") == ["0"])
        #expect(try placed.get("data-0", at: source) != nil)
        #expect(try verifyOffline().rawValue == 0)
    }

    @Test func `a directory that was removed by hand prevents a start`() throws {
        placed.crash(source, .keepAll)
        try disk.removeTree(Self.directory)
        #expect(try verifyOffline().rawValue != 0)
        placed.start(source)
        let error = #expect(throws: (any Error).self) { try placed.node(source) }
        #expect("\(error as Any)".contains("groups/1/MANIFEST is missing"))
    }

    @Test func `a reader delays the deletion and the return of the group`() throws {
        var held = replica(on: source)?.tablets
        let old = try #require(replica(on: source)?.replica)
        try move(from: source, to: target)
        try orderMove(from: target, to: source)
        try placed.run(for: .seconds(2))
        #expect(try disk.list(Self.directory) == [held?.first?.name.directory, "GONE"])
        #expect(replica(on: source) == nil)
        #expect(try verifyOffline().rawValue == 0)
        held = nil
        try placed.waitForRest()
        #expect(try #require(replica(on: source)).replica > old)
        try restart(.loseAll)
        try placed.verify(keys: Self.keys)
    }

    @Test func `a returning group does not inherit a quarantine`() throws {
        placed.permitDataLoss()
        placed.deafen(source, to: Self.group, for: .seconds(3))
        let _: Bool = try placed.ask(source) { node, done in
            node.hostedReplica(of: Self.group)?.quarantine("a test says so", isKept: true)
            done(true)
        }
        try placed.run(for: .seconds(1))
        try #require(disk.exists(Self.directory + ".quarantined"))
        try move(from: source, to: target)
        try waitForDeletion()
        #expect(try disk.list("data/groups") == ["0"])
    }

    @Test func `a node with a full disk deletes its replica`() throws {
        disk.faults.capacityBytes = disk.usedBytes
        for number in 0..<400 { try? placed.put("fill-\(number)", String(repeating: "x", count: 400), at: target) }
        try #require(replica(on: source)?.isOwnDiskFull == true)
        try move(from: source, to: target)
        try waitForDeletion()
    }
}

struct ReplicaResourceTests {
    @Test func `idle tablets do not use up the memory budget`() throws {
        let placed = try ScriptedCluster(seed: 1, nodes: 3, spares: 0) {
            $0.tablet.memtableBytes = 1 << 20
            $0.tablet.memoryBudgetBytes = 200_000
            $0.group.retainedLogBytes = 1 << 30
        }
        let leader = try placed.leader(of: GroupID(1))
        let value = String(repeating: "x", count: 1_000)
        // One shard takes most of the memtable budget. Other shards then fill the rest, with small memtables.
        for number in 0..<125 { try placed.put("{a}\(number)", value, at: leader) }
        for number in 0..<100 {
            try placed.put("{\(["b", "c", "d", "1", "2"][number % 5])}\(number)", value, at: leader)
        }
    }

    @Test func `a replacement receives its groups one at a time`() throws {
        let placed = try ScriptedCluster(seed: 1, nodes: 3) {
            $0.placement.shardsPerGroup = 2
            $0.tablet.isCompressed = false
        }
        try placed.write(keys: 200, valueBytes: 1_000)
        let (old, new) = (NodeID(1), NodeID(4))
        placed.slowTransfers(to: new, .milliseconds(10))
        try placed.order {
            $0.change(.replace(old, by: new, peerAddress: ScriptedCluster.address(new)), completion: $1)
        }
        placed.start(new)
        var most = 0
        while placed.state.nodes[old] != nil {
            try #require(placed.world.now < 120_000_000_000)
            try placed.run(for: .milliseconds(100))
            let transfers = try placed.running.flatMap { try placed.ask($0) { $0.status(completion: $1) }.snapshots }
            most = max(
                most,
                transfers.count { $0.group != "0" && $0.arrivedBytes > 0 && $0.arrivedBytes < $0.totalBytes }
            )
        }
        #expect(most == 1)
        placed.crash(old)
        try placed.waitForRest()
        try placed.verify(keys: 200)
    }
}
