import KVBase
import KVClusterSimulation
import KVController
import KVRequests
import KVRouting
import KVService
import KVSimulation
import Testing

/// A query that is under way.
///
// SENDABLE: the simulator runs in one thread.
private final class Watch: @unchecked Sendable {
    var result: Result<ChangePage, ChangeFailure>?
    var wait = ChangeWait()

    var keys: [String]? { try? result?.get().events.map { String(decoding: $0.key, as: UTF8.self) } }
    var failure: ChangeFailure? { if case .failure(let failure) = result { failure } else { nil } }
}

/// A cluster with a paused placement driver and the change stream on, and the nodes that hold the key `k`.
private struct WatchedCluster {
    let placed: ScriptedCluster
    let shard: ShardID
    let group: GroupID
    let leader: NodeID
    let followers: [NodeID]
    let outsiders: [NodeID]

    init(
        nodes: Int = 3,
        shardsPerGroup: Int = 0,
        bugs: PlantedBugs = [],
        _ retention: ChangeRetention? = .standard
    ) throws {
        placed = try ScriptedCluster(seed: 1, nodes: nodes, spares: 0) { settings in
            settings.zone = ""
            settings.group.plantedBugs = bugs
            settings.placement.shardsPerGroup = shardsPerGroup
        }
        try placed.order { $0.changePlacement(.pause, isDryRun: false, completion: $1) }
        try placed.order { $0.keepChanges(retention, completion: $1) }
        let map = try #require(placed.state.shardMap)
        shard = map.shard(of: Slot(key: Array("k".utf8)))
        group = map.owner(of: shard).group
        let (leader, holders) = (try placed.leader(of: group), placed.state.nodes(of: group))
        self.leader = leader
        followers = holders.filter { $0 != leader }
        outsiders = placed.running.filter { !holders.contains($0) }
    }

    func begin(
        _ prefix: String = "",
        from start: ChangeQuery.Start,
        at id: NodeID,
        wait: UInt64 = 60_000,
        limit: Int = 1_000
    ) throws -> Watch {
        let (watch, filter) = (Watch(), ChangeFilter(prefixes: [Array(prefix.utf8)]))
        let query = ChangeQuery(filter, from: start, limit: limit, waitMilliseconds: wait)
        watch.wait = try placed.node(id).changes(query) { watch.result = $0 }
        return watch
    }

    @discardableResult
    func finish(_ watch: Watch, seconds: UInt64 = 10) throws -> Watch {
        try placed.wait("a query has its answer", seconds: seconds) { watch.result != nil }
        return watch
    }

    func page(from start: ChangeQuery.Start, at id: NodeID, limit: Int = 1_000) throws -> ChangePage {
        try #require(finish(begin(from: start, at: id, wait: 0, limit: limit)).result).get()
    }

    func now() throws -> ChangeQuery.Start { .after(try page(from: .now, at: leader).position) }

    /// Splits the shard that has the key `k`; the first split puts the key into the upper half.
    func split() throws {
        let map = try #require(placed.state.shardMap)
        try placed.order { $0.split(map.shard(of: Slot(key: Array("k".utf8))), isDryRun: false, completion: $1) }
        try placed.wait("the shard is split") { placed.state.shardMap?.shardCount == map.shardCount + 1 }
    }

    /// Keeps the shard map of one node old for a while.
    func nodeWithOldMap(for duration: Duration) throws -> NodeID {
        let controller = try placed.leader(of: .controller)
        let node = try #require(followers.first { $0 != controller })
        placed.deafen(node, to: .controller, for: duration)
        return node
    }

    func counts(at id: NodeID) throws -> ChangeCounts { try placed.ask(id) { $0.measure(completion: $1) }.changes }
}

@Suite struct WatchTests {
    @Test func `a write wakes a watch within milliseconds at every node, with or without a replica`() throws {
        let cluster = try WatchedCluster(nodes: 5)
        let (placed, start) = (cluster.placed, try cluster.now())
        let watches = try placed.running.map { try cluster.begin("k", from: start, at: $0) }
        try placed.run(for: .milliseconds(2_300))
        try placed.put("k", "v", at: cluster.leader)
        try placed.run(for: .milliseconds(50))
        #expect(!cluster.outsiders.isEmpty)
        for watch in watches { #expect(try watch.result?.get().events.map(\.value) == [Array("v".utf8)]) }
    }

    @Test func `a watch goes on through a failover, a shard move and a group move`() throws {
        let cluster = try WatchedCluster(nodes: 6, shardsPerGroup: 4)
        let (placed, group, shard, outsider) = (cluster.placed, cluster.group, cluster.shard, cluster.outsiders[0])
        let (from, to, colocated) = (cluster.followers[0], cluster.outsiders[1], placed.state.nextGroup)
        let disturbances: [() throws -> Void] = [
            {
                placed.crash(cluster.leader)
                try placed.run(for: .seconds(2))
                placed.start(cluster.leader)
            },
            {
                try placed.order {
                    $0.changePlacement(.move(group, from: from, to: to), isDryRun: false, completion: $1)
                }
            },
            { try placed.order { $0.changePlacement(.addGroup(like: group), isDryRun: false, completion: $1) } },
            { try placed.order { $0.place(.move(shard, to: colocated), isDryRun: false, completion: $1) } },
        ]
        for disturb in disturbances {
            let start = try cluster.now()
            let watches = try [outsider, from, to].map { try cluster.begin("k", from: start, at: $0) }
            try disturb()
            try placed.wait("the change is complete") {
                !placed.state.groups.keys.contains(where: placed.state.isChanging) && placed.state.moves.isEmpty
            }
            try placed.run(for: .seconds(1))
            try placed.put("k", "v", at: outsider)
            for watch in watches { #expect(try cluster.finish(watch, seconds: 1).keys == ["k"]) }
        }
        #expect(placed.state.shardMap?.owner(of: shard).group == colocated)
    }

    @Test func `a node whose replica hears nothing reads the changes from another node`() throws {
        let cluster = try WatchedCluster()
        let (placed, deaf) = (cluster.placed, cluster.followers[0])
        let watch = try cluster.begin(from: cluster.now(), at: deaf)
        try placed.run(for: .milliseconds(100))
        placed.deafen(deaf, to: cluster.group, for: .seconds(60))
        try placed.put("k", "v", at: cluster.leader)
        #expect(try cluster.finish(watch, seconds: 4).keys == ["k"])
        #expect(try cluster.page(from: cluster.now(), at: deaf).events == [])
    }

    @Test func `a node that is cut off fails its watches instead of telling that nothing changes`() throws {
        let cluster = try WatchedCluster()
        let (placed, start) = (cluster.placed, try cluster.now())
        let watch = try cluster.begin(from: start, at: cluster.leader)
        try placed.run(for: .milliseconds(100))
        placed.isolate([cluster.leader])
        #expect(try cluster.finish(watch).failure?.error.isRetryable == true)
        for wait in [0, 10] as [UInt64] {
            #expect(
                try cluster.finish(cluster.begin(from: start, at: cluster.leader, wait: wait)).failure?.error
                    .isRetryable == true
            )
        }
    }

    @Test func `a thousand quiet watches read nothing, and their positions stay ahead of the trims`() throws {
        let cluster = try WatchedCluster(ChangeRetention(milliseconds: 1_000, bytes: 1 << 20))
        let (placed, node, start) = (cluster.placed, cluster.followers[0], try cluster.now())
        let watches = try (0..<1_000).map { try cluster.begin("quiet/\($0)/", from: start, at: node) }
        try placed.run(for: .seconds(1))
        let before = try cluster.counts(at: node)
        try placed.write(keys: 100)
        try placed.run(for: .seconds(5))
        #expect(try cluster.counts(at: node).reads == before.reads && before.openQueries == 1_000)

        try placed.put("quiet/7/a", "v", at: node)
        try placed.run(for: .milliseconds(50))
        #expect(watches.compactMap(\.keys) == [["quiet/7/a"]])
        watches[0].wait.end()
        let progress = try #require(cluster.finish(watches[0]).result).get()
        #expect(try cluster.page(from: .after(progress.position), at: cluster.leader).events == [])

        let oldest = try #require(cluster.finish(cluster.begin(from: start, at: node, wait: 0)).failure?.oldest)
        #expect(try cluster.page(from: .after(oldest), at: node).events.map(\.key) == [Array("quiet/7/a".utf8)])
    }

    @Test func `a busy shard neither starves the others nor overfills a page`() throws {
        let cluster = try WatchedCluster()
        let (placed, start) = (cluster.placed, try cluster.now())
        for number in 0..<60 { try placed.put("{k}\(number)", "v", at: cluster.leader) }
        try placed.put("other", "v", at: cluster.leader)
        var pages = [try cluster.page(from: start, at: cluster.followers[0], limit: 16)]
        while let last = pages.last, last.hasMore {
            pages.append(try cluster.page(from: .after(last.position), at: cluster.followers[1], limit: 16))
        }
        #expect(pages.map(\.events.count) == [16, 16, 16, 13])
        #expect(pages[0].events.contains { $0.shard != cluster.shard })
        let busy = pages.flatMap(\.events).filter { $0.shard == cluster.shard }
        #expect(busy.map(\.key) == (0..<60).map { Array("{k}\($0)".utf8) })
    }

    @Test func `positions from the future and from another cluster are refused`() throws {
        let cluster = try WatchedCluster()
        var future = try cluster.page(from: .now, at: cluster.leader).position
        let foreign = ChangePosition(cluster: ClusterID(high: 1, low: 2), revisions: future.revisions)
        future[cluster.shard] += 1
        for position in [future, foreign] {
            let watch = try cluster.begin(from: .after(position), at: cluster.followers[0])
            #expect(try cluster.finish(watch).failure?.error.code == .badPosition)
        }
    }

    @Test func `turning the stream off ends the watches, and the gap is reported afterwards`() throws {
        let cluster = try WatchedCluster(nil)
        let (placed, node) = (cluster.placed, cluster.followers[0])
        #expect(try cluster.finish(cluster.begin(from: .now, at: node)).failure?.error == .changesOff)
        try placed.order { $0.keepChanges(.standard, completion: $1) }
        let start = try cluster.now()
        let watch = try cluster.begin(from: start, at: node)
        try placed.order { $0.keepChanges(nil, completion: $1) }
        #expect(try cluster.finish(watch).failure?.error == .changesOff)
        try placed.put("k", "v", at: node)
        try placed.order { $0.keepChanges(.standard, completion: $1) }
        #expect(try cluster.finish(cluster.begin(from: start, at: node)).failure?.error.code == .compacted)
    }

    @Test func `a node refuses watches beyond its limit, and answers all others when it stops`() throws {
        let cluster = try WatchedCluster()
        let (placed, node, start) = (cluster.placed, cluster.followers[0], try cluster.now())
        var watches = [try cluster.begin(from: start, at: node)]
        try placed.run(for: .milliseconds(100))
        watches += try (1..<ChangeLimits.queriesMax).map { _ in try cluster.begin(from: start, at: node) }
        #expect(try cluster.finish(cluster.begin(from: start, at: node)).failure?.error.code == .overloaded)
        try placed.node(node).stop {}
        try cluster.finish(watches[0])
        #expect(watches.allSatisfy { $0.failure?.error.code == .unavailable })
    }
}

@Suite struct WatchSplitTests {
    @Test func `waiting watches follow splits at every node, and quiet ones read nothing`() throws {
        let cluster = try WatchedCluster(nodes: 5, ChangeRetention(milliseconds: 1_000, bytes: 1 << 20))
        let (placed, start, exact) = (cluster.placed, try cluster.now(), Watch())
        let watches = try placed.running.map { try cluster.begin("{k}new", from: start, at: $0) } + [exact]
        let query = ChangeQuery(ChangeFilter(keys: [Array("{k}new".utf8)]), from: start, waitMilliseconds: 60_000)
        try placed.node(cluster.outsiders[0]).changes(query) { exact.result = $0 }
        try placed.run(for: .seconds(1))
        let reads = try placed.running.map { try cluster.counts(at: $0).reads }
        for _ in 0..<2 {
            try placed.put("{k}other", "v", at: cluster.leader)
            try placed.run(for: .seconds(3))
            try cluster.split()
        }
        try placed.run(for: .seconds(1))
        #expect(try placed.running.map { try cluster.counts(at: $0).reads } == reads)
        try placed.put("{k}new", "v", at: cluster.leader)
        try placed.run(for: .milliseconds(50))
        for watch in watches { #expect(watch.keys == ["{k}new"]) }
    }

    @Test func `a position from before splits gets each change once, and a flush for each slot`() throws {
        let cluster = try WatchedCluster()
        let (placed, start) = (cluster.placed, try cluster.now())
        let keys = (0..<80).map { "key\($0)" }
        for key in keys[..<40] { try placed.put(key, "v", at: cluster.leader) }
        try placed.order { $0.submit(.clearDatabases(DatabaseSet(.first)), completion: $1) }
        try cluster.split()
        for key in keys[40...] { try placed.put(key, "v", at: cluster.leader) }
        try placed.run(for: .seconds(3))
        try cluster.split()
        let events = try cluster.page(from: start, at: cluster.followers[0]).events
        #expect(
            events.filter { $0.kind == .set }.map { String(decoding: $0.key, as: UTF8.self) }.sorted() == keys.sorted()
        )
        #expect(events.filter { $0.database == .first }.compactMap(\.slots).joined().sorted() == Array(0..<Slot.count))
    }

    @Test(arguments: [false, true])
    func `a node with an old map skips the upper half's changes only with the planted bug`(hasBug: Bool) throws {
        let cluster = try WatchedCluster(bugs: hasBug ? [.readsHistoryByOldRange] : [])
        let (placed, start) = (cluster.placed, try cluster.now())
        try placed.put("k", "v", at: cluster.leader)
        let node = try cluster.nodeWithOldMap(for: .seconds(2))
        try cluster.split()
        try #require(try placed.node(node).controllerState.shardMap?.shardCount == 8)
        let first = try cluster.page(from: start, at: node)
        let second = try cluster.page(from: .after(first.position), at: cluster.leader)
        #expect((first.events + second.events).map(\.key) == (hasBug ? [] : [Array("k".utf8)]))
    }

    @Test(arguments: [2, 60])
    func `a node catches up with a wider position, or fails retryably`(deafSeconds: Int) throws {
        let cluster = try WatchedCluster()
        let node = try cluster.nodeWithOldMap(for: .seconds(deafSeconds))
        try cluster.split()
        let start = try cluster.now()
        try cluster.placed.put("k", "v", at: cluster.leader)
        let watch = try cluster.finish(cluster.begin(from: start, at: node))
        #expect(deafSeconds == 2 ? watch.keys == ["k"] : watch.failure?.error.isRetryable == true)
    }

    @Test func `a position with a shard that never existed is refused`() throws {
        let cluster = try WatchedCluster()
        var position = try cluster.page(from: .now, at: cluster.leader).position
        position.revisions.append(0)
        let watch = try cluster.begin(from: .after(position), at: cluster.followers[0])
        #expect(try cluster.finish(watch).failure?.error.code == .badPosition)
    }
}
