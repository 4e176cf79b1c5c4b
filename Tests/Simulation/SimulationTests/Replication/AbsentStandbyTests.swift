import KVAdminModel
import KVBase
import KVController
import KVNode
import KVNodeCore
import KVRequests
import KVService
import KVSimulation
import KVTransport
import Testing

@testable import KVClusterSimulation
@testable import KVOperations
@testable import KVReplication

/// The main site has the nodes 1 to 3, and the standby has the nodes 4 and 5.
struct AbsentStandbyTests {
    enum Fault: CaseIterable { case frozen, cutOff, far, fullDisk }

    private struct SilentObserver: SentinelObserver {
        func pictureChanged(to picture: SentinelPicture) {}
        func dismissClients(_ dismissal: ClientDismissal) {}
    }

    private let main = [1, 2, 3].map { NodeID($0) }
    private let standby = [4, 5].map { NodeID($0) }

    private func makeCluster(
        seed: UInt64 = 1,
        _ configure: (inout NodeSettings) -> Void = { _ in }
    ) throws -> ScriptedCluster {
        let placed = try ScriptedCluster(seed: seed, nodes: 3, expectsDiskErrors: true) { settings in
            if standby.contains(settings.node) { settings.zone = "far" }
            (settings.shardCount, settings.placement.divide) = (2, .never)
            settings.placement.repairAfterNanoseconds = 600_000_000_000
            configure(&settings)
        }
        try placed.change(.standby(["far"]))
        for id in standby { try placed.add(id) }
        try placed.waitForRoles()
        try #require(placed.state.standbyReplicas(of: GroupID(1)).count == 1)
        return placed
    }

    private func cause(_ fault: Fault, in placed: ScriptedCluster) {
        for id in standby {
            switch fault {
            case .frozen: placed.pause(id)
            case .cutOff: placed.isolate(standby)
            case .far: placed.separate(standby, byRoundTrip: .milliseconds(80))
            case .fullDisk: placed.disk(of: id).faults.capacityBytes = 1
            }
        }
    }

    private func end(_ fault: Fault, in placed: ScriptedCluster) {
        for id in standby {
            switch fault {
            case .frozen: placed.resume(id)
            case .cutOff: placed.heal()
            case .far: placed.separate([], byRoundTrip: .zero)
            case .fullDisk: placed.disk(of: id).faults.capacityBytes = nil
            }
        }
    }

    private func replicas(on nodes: [NodeID], in placed: ScriptedCluster) -> [GroupReplica] {
        nodes.flatMap { (try? placed.node($0).hostedReplicas) ?? [] }.filter { $0.id != .controller }
    }

    /// Simulated time.
    private func time(in placed: ScriptedCluster, _ body: () throws -> Void) rethrows -> Duration {
        let began = placed.world.now
        try body()
        return .nanoseconds(placed.world.now - began)
    }

    private func medianOfWrites(_ count: Int, in placed: ScriptedCluster) throws -> Duration {
        let times = try (0..<count).map { number in
            try time(in: placed) { try placed.put("data-\(number)", "\(number):" + padding, at: main[number % 3]) }
        }
        return times.sorted()[count / 2]
    }

    private let padding = String(repeating: "x", count: 1_000)

    @Test(arguments: Fault.allCases)
    func `writes, user changes, splits and moves do not wait, and the standby catches up`(fault: Fault) throws {
        let placed = try makeCluster()
        try placed.order { $0.changePlacement(.addGroup(like: GroupID(1)), isDryRun: false, completion: $1) }
        try placed.waitForRoles()
        let usual = try medianOfWrites(30, in: placed)
        cause(fault, in: placed)

        let command = AccessCommand.addUser("ann", isAdministrator: false, passwordHash: "", grants: [])
        let userChange = try time(in: placed) {
            _ = try placed.ask(main[0]) { $0.ruleChanges.submit(command, completion: $1) }.get()
        }
        #expect(userChange < .milliseconds(60))
        let move = try time(in: placed) {
            try placed.order { $0.place(.move(ShardID(1), to: GroupID(2)), isDryRun: false, completion: $1) }
            try placed.wait("the move settles") {
                placed.state.shardMap?.owner(of: ShardID(1)).group == GroupID(2) && placed.state.unsettledShards.isEmpty
            }
        }
        #expect(move < .milliseconds(900))
        let split = try time(in: placed) { try placed.splitNow(ShardID(0)) }
        #expect(split < .milliseconds(900))
        // This is more than the log keeps.
        #expect(try medianOfWrites(120, in: placed) <= usual * 1.2)
        try placed.run(for: .seconds(3))
        #expect(try main.allSatisfy { try placed.node($0).isReady && !placed.node($0).isCutOff })
        #expect(!placed.state.mayRecoverGroups)

        end(fault, in: placed)
        try placed.waitForRest()
        try placed.checkReplicas()
        try placed.put("late", "1", at: standby[0])
        #expect(try placed.get("late", at: standby[1]) == "1")
    }

    @Test(arguments: Fault.allCases)
    func `groups sleep without the standby, and wake to bring it up to date`(fault: Fault) throws {
        let placed = try makeCluster { $0.sleepingGroupsMin = 1 }
        cause(fault, in: placed)
        try placed.put("a", "1", at: main[0])
        let voters = replicas(on: main, in: placed)
        try placed.wait("the voters sleep", seconds: 5) { voters.allSatisfy(\.isAsleep) }
        var awake = 0
        for _ in 0..<50 {
            try placed.run(for: .milliseconds(97))
            if !voters.allSatisfy(\.isAsleep) { awake += 1 }
        }
        #expect(awake < 10)

        end(fault, in: placed)
        let follower = try #require(replicas(on: standby, in: placed).first)
        try placed.wait("the standby has the write, and all sleep", seconds: 20) {
            follower.appliedIndex == voters[0].commitIndex && (voters + [follower]).allSatisfy(\.isAsleep)
        }
        try placed.checkReplicas()
    }

    @Test func `diagnostics and new leaders do not wait for a frozen standby`() throws {
        let placed = try makeCluster()
        cause(.frozen, in: placed)
        try placed.run(for: .seconds(3))
        func overview() throws -> [ClusterOverview.Member] {
            try placed.ask(main[1]) { $0.overview(knownLayout: nil, completion: $1) }.members
        }
        let diagnostics = try time(in: placed) {
            _ = try overview()
            let hot = try placed.ask(main[2]) { $0.control.keyUsage.hotKeys(HotQuery(), completion: $1) }.get()
            #expect(hot.missingNodes.map(\.node) == ["4", "5"])
        }
        #expect(diagnostics < .milliseconds(100))
        #expect(try placed.ask(main[0]) { $0.status(completion: $1) }.silentStandbyNodes == ["4", "5"])
        try placed.run(for: .seconds(1))
        #expect(try overview().map(\.contact) == [.up, .up, .up, .silent, .silent])

        let first = try #require(main.firstIndex(of: placed.leader(of: .controller)))
        let transfers = try time(in: placed) {
            for step in 0..<2 {
                let (old, new) = (main[(first + step) % 3], main[(first + step + 1) % 3])
                _ = try placed.ask(old) { $0.transferLeadership(of: .controller, to: new, completion: $1) }.get()
            }
            _ = try placed.order { $0.zones(completion: $1) }
        }
        #expect(transfers < .milliseconds(700))

        end(.frozen, in: placed)
        try placed.run(for: .seconds(2))
        #expect(try overview().allSatisfy { $0.contact == .up })
        #expect(try placed.ask(main[0]) { $0.status(completion: $1) }.silentStandbyNodes.isEmpty)
    }

    @Test func `a standby that missed the log gets a snapshot at its own rate`() throws {
        let placed = try makeCluster { $0.group.standbyBytesPerSecond = 4_000 }
        let holder = try #require(placed.state.standbyReplicas(of: GroupID(1)).first).placement.node
        // After the snapshots for the new nodes, the leaders keep their log for half a minute.
        try placed.run(for: .seconds(31))
        placed.crash(holder)
        _ = try medianOfWrites(200, in: placed)
        try placed.run(for: .seconds(3))
        var chunks: [(at: UInt64, bytes: Int)] = []
        placed.cluster.network.onChunk = { [world = placed.world] chunk, _, _ in
            if chunk.group == GroupID(1), chunk.file != SnapshotManifest.fileName {
                chunks.append((world.now, chunk.bytes.count))
            }
        }
        placed.start(holder)
        try placed.wait("the standby has caught up") {
            replicas(on: [holder], in: placed).first?.appliedIndex == replicas(on: main, in: placed)[0].commitIndex
        }
        let seconds = Double(try #require(chunks.last).at - chunks[0].at) / 1e9
        let rate = Double(chunks.dropLast().reduce(0) { $0 + $1.bytes }) / seconds
        #expect((3_000...4_400).contains(rate))
        try placed.checkReplicas()
    }

    @Test(arguments: UInt64(1)...3) func `a far standby stays about one round trip behind 5,000 writes a second`(
        seed: UInt64
    ) throws {
        let placed = try makeCluster(seed: seed) { settings in
            settings.group.appendBytesMax = GroupSettings().appendBytesMax
            (settings.group.retainedLogBytes, settings.tablet.memtableBytes) = (8 << 20, 1 << 20)
        }
        // Appends that overtake each other are refused and sent again, which a real connection never causes.
        placed.cluster.network.keepsRaftOrder = true
        // Begin in the steady state, because a leader that still probes a new replica sends it one append at a time.
        try placed.write(keys: 1)
        try placed.run(for: .seconds(1))
        cause(.far, in: placed)
        let leader = try placed.leader(of: GroupID(1))
        let sink = CallbackSink { reply in if let error = reply.error { Issue.record(error) } }
        let (source, follower) = (replicas(on: [leader], in: placed)[0], replicas(on: standby, in: placed)[0])
        var (commits, lagMax) = ([LogIndex](), 0)
        for millisecond in 0..<600 {
            var batch = RequestBatch()
            for tag in 0..<5 as Range<UInt64> {
                Array("\(millisecond)-\(tag)".utf8).withUnsafeBytes { batch.put($0, $0, tag: tag) }
            }
            placed.send(batch, at: leader, to: sink)
            try placed.run(for: .milliseconds(1))
            commits.append(source.commitIndex)
            lagMax = max(lagMax, commits.count { $0 > follower.lastIndex })
        }
        // The window is full after 64 ms, and opens after a batch's 25 ms and a round trip. An entry thus waits
        // 41 ms for the window, 25 ms for its own batch, and 40 ms on its way.
        #expect(lagMax < 120)
        // More entries were committed in a round trip than the window has messages.
        #expect(commits[599] - commits[519] > LogIndex(GroupSettings().appendsInFlightMax))
    }

    @Test func `sentinels name no standby node until the sites are switched`() throws {
        let placed = try makeCluster { settings in
            settings.addresses["resp"] = "host-\(settings.node):6379"
            settings.addresses["resp_sentinel"] = "host-\(settings.node):26379"
        }
        func picture(at id: NodeID) throws -> SentinelPicture {
            try placed.ask(id) { $0.sentinelService.picture(isForClient: true, completion: $1) }
        }
        for id in standby { try placed.node(id).startSentinel(SilentObserver()) }
        try placed.run(for: .seconds(1))
        #expect(try picture(at: standby[0]).masterID == nil)

        for id in main { try placed.node(id).startSentinel(SilentObserver()) }
        try placed.run(for: .seconds(1))
        #expect(try picture(at: standby[0]).masterID == placed.leader(of: GroupID(1)))
        #expect(try picture(at: main[0]).members.map(\.id) == main)

        try placed.change(.switchSites(to: ["far"], acceptsFewerReplicas: true))
        try placed.waitForRoles()
        try placed.run(for: .seconds(2))
        for id in main + standby { #expect(try picture(at: id).masterID.map(standby.contains) == true) }
        #expect(try picture(at: standby[0]).members.map(\.id) == standby)
    }
}
