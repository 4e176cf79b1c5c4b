import KVAdminModel
import KVBase
import KVClusterSimulation
import KVController
import KVNode
import KVRequests
import KVService
import Testing

@Suite struct `requests at a node without the group` {
    /// A six-node cluster whose placement driver is paused.
    ///
    /// The fields say which shard, group and nodes hold the key `k`.
    private struct Layout {
        let placed: ScriptedCluster
        let shard: ShardID
        let group: GroupID
        let leader: NodeID
        let followers: [NodeID]
        let outsiders: [NodeID]

        init(seed: UInt64) throws {
            placed = try ScriptedCluster(seed: seed, nodes: 6, spares: 0) { settings in
                settings.zone = ""
                settings.placement.shardsPerGroup = 4
            }
            try placed.order { $0.changePlacement(.pause, isDryRun: false, completion: $1) }
            let map = try #require(placed.state.shardMap)
            shard = map.shard(of: Slot(key: Array("k".utf8)))
            group = map.owner(of: shard).group
            let (leader, holders) = (try placed.leader(of: group), placed.state.nodes(of: group))
            self.leader = leader
            followers = holders.filter { $0 != leader }
            outsiders = placed.running.filter { !holders.contains($0) }
        }
    }

    @Test(arguments: 1...2 as ClosedRange<UInt64>)
    func `clients notice nothing while a group leaves its leader's node`(seed: UInt64) throws {
        let layout = try Layout(seed: seed)
        let (placed, group, from, to) = (layout.placed, layout.group, layout.leader, layout.outsiders[0])
        let traffic = try SteadyTraffic(placed, at: [from, to, layout.outsiders[1]], tag: "k")
        try placed.order { $0.changePlacement(.move(group, from: from, to: to), isDryRun: false, completion: $1) }
        let former = try placed.node(from)
        try traffic.run(every: .microseconds(400)) { former.hostedReplica(of: group) == nil }
        #expect(try traffic.finish() == [])
    }

    @Test(arguments: 1...2 as ClosedRange<UInt64>)
    func `clients notice nothing while a shard moves to a new group`(seed: UInt64) throws {
        let layout = try Layout(seed: seed)
        let (placed, group, shard, colocated) = (
            layout.placed, layout.group, layout.shard, layout.placed.state.nextGroup
        )
        try placed.order { $0.changePlacement(.addGroup(like: group), isDryRun: false, completion: $1) }
        try placed.waitForRest()
        let traffic = try SteadyTraffic(placed, at: [layout.leader, layout.outsiders[0]] + layout.followers, tag: "k")
        try placed.order { $0.place(.move(shard, to: colocated), isDryRun: false, completion: $1) }
        try traffic.run(every: .microseconds(150)) { !placed.state.isMovingShards(group) }
        #expect(try traffic.finish() == [])
        #expect(placed.state.shardMap?.owner(of: shard).group == colocated)
    }

    @Test func `clients notice nothing while the driver divides the only group for a new node`() throws {
        let placed = try ScriptedCluster(seed: 1, nodes: 3, spares: 1)
        let traffic = try SteadyTraffic(placed, at: placed.running, tag: "k")
        try placed.add(NodeID(4))
        try traffic.run(every: .milliseconds(5)) {
            let held = placed.state.groups.keys.filter { placed.state.nodes(of: $0).contains(NodeID(4)) }
            return held.count > 2 && !held.contains(where: placed.state.isChanging)
        }
        #expect(try traffic.finish() == [])
    }

    @Test func `a write finds the new leader without waiting for a timeout`() throws {
        let layout = try Layout(seed: 3)
        let (placed, start) = (layout.placed, layout.placed.world.now)
        placed.crash(layout.leader)
        try placed.run(for: .milliseconds(3))
        try placed.put("k", "v", at: layout.outsiders[0])
        #expect(placed.world.now - start < 100_000_000)
    }

    @Test func `a group without a majority serves stale reads and delays no other group`() throws {
        let layout = try Layout(seed: 4)
        let (placed, outsider) = (layout.placed, layout.outsiders[0])
        try placed.put("k", "v", at: outsider)
        try placed.run(for: .milliseconds(500))
        for id in [layout.leader] + layout.followers { placed.deafen(id, to: layout.group, for: .seconds(60)) }
        try placed.run(for: .seconds(3))
        #expect(try placed.get("k", at: outsider, .stale) == "v")
        #expect(try placed.ask(outsider) { $0.count(.stale, completion: $1) } == .success(1))
        #expect(try placed.node(outsider).isReady)

        var stuck = RequestBatch()
        Array("k".utf8).withUnsafeBytes { stuck.get($0, tag: 0) }
        try placed.node(outsider).submit(stuck, to: ShardReplies(count: 1) { _ in })
        let map = try #require(placed.state.shardMap)
        let other = (0...).lazy.map { "other-\($0)" }.first {
            map.owner(of: map.shard(of: Slot(key: Array($0.utf8)))).group != layout.group
        }
        let start = placed.world.now
        for _ in 0..<20 { #expect(try placed.get(#require(other), at: outsider) == nil) }
        // If the reads had queued behind the stuck request, each would have waited 10 ms for a tick.
        #expect(placed.world.now - start < 100_000_000)

        let error = #expect(throws: ServiceError.self) {
            try placed.ask(outsider) { $0.count(.linearizable, completion: $1) }.get()
        }
        #expect(error?.message.contains("voters of group \(layout.group)") == true)
    }

    @Test func `the survivor of a group without a majority stays ready and opens sessions elsewhere`() throws {
        let layout = try Layout(seed: 4)
        let (placed, survivor) = (layout.placed, layout.leader)
        for id in layout.followers { placed.crash(id) }
        try placed.run(for: .seconds(5))
        for id in placed.running { #expect(try placed.node(id).isReady) }

        let map = try #require(placed.state.shardMap)
        let healthy = (0..<100).map { Slot(key: Array("\($0)".utf8)) }.first { slot in
            !layout.followers.allSatisfy(placed.state.nodes(of: map.owner(of: map.shard(of: slot)).group).contains)
        }
        var batch = RequestBatch()
        batch.openSession(7, lifeMilliseconds: 60_000, try #require(healthy), tag: 0)
        #expect(try placed.submit(batch, at: survivor)[0].get().outcome == .done)

        placed.isolate([survivor])
        try placed.run(for: .seconds(5))
        #expect(try !placed.node(survivor).isReady)
    }

    @Test func `a replica that is still empty serves nothing, and its node stays ready`() throws {
        let layout = try Layout(seed: 5)
        let (placed, group, from, to) = (layout.placed, layout.group, layout.followers[0], layout.outsiders[0])
        try placed.put("k", "v", at: to)
        placed.deafen(to, to: group, for: .seconds(60))
        try placed.order { $0.changePlacement(.move(group, from: from, to: to), isDryRun: false, completion: $1) }
        try placed.run(for: .seconds(3))
        #expect(try placed.node(to).hostedReplica(of: group) != nil)
        for consistency in [Consistency.stale, .linearizable] {
            #expect(try placed.get("k", at: to, consistency) == "v")
            #expect(try placed.ask(to) { $0.count(consistency, completion: $1) } == .success(1))
        }
        let status: NodeStatus = try placed.ask(to) { $0.status(completion: $1) }
        #expect(status.isReady)
        let holders = ([layout.leader] + layout.followers).sorted().map(\.description)
        #expect(status.locations.first { $0.id == "\(group)" }?.nodes == holders)

        // The leaving replica misses this write.
        placed.deafen(from, to: group, for: .seconds(60))
        try placed.put("k", "newer", at: to)
        try placed.run(for: .milliseconds(500))
        #expect(try placed.get("k", at: from, .stale) == "newer")
    }

    @Test func `redirects, full pages and requests to all shards work at any node`() throws {
        let layout = try Layout(seed: 6)
        let (placed, outsider) = (layout.placed, layout.outsiders[0])
        var batch = RequestBatch()
        for number in 0..<400 as Range<UInt64> {
            Array("{k}\(1_000 + number)".utf8).withUnsafeBytes { batch.put($0, $0, tag: number) }
        }
        _ = try placed.submit(batch, at: outsider)
        // All keys share a hash tag, so a single node must supply the whole page.
        let page = try placed.ask(outsider) { $0.scan(ScanRequest(limit: 300, isReversed: true), completion: $1) }.get()
        #expect(page.hasMore && page.rows.map(\.value) == (1_100..<1_400).reversed().map { Array("{k}\($0)".utf8) })

        batch.removeAll()
        batch.redirects = true
        Array("k".utf8).withUnsafeBytes { batch.get($0, tag: 0) }
        let redirect = #expect(throws: ServiceError.self) { try placed.submit(batch, at: outsider)[0].get() }
        #expect(redirect?.leader == layout.leader)

        for request in [ShardRequest.openSession(7, lifeMilliseconds: 60_000), .keepSession(7), .clear] {
            #expect(try placed.ask(outsider) { $0.submit(request, completion: $1) } == .success(true))
        }
        #expect(try placed.ask(outsider) { $0.count(.linearizable, completion: $1) } == .success(0))
    }
}
