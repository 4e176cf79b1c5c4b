import KVAdminModel
import KVBase
import KVClusterSimulation
import KVController
import KVNode
import KVRequests
import KVService
import KVShard
import Testing

extension ScriptedCluster {
    @discardableResult
    fileprivate func keep(_ retention: ChangeRetention?, at id: NodeID) throws -> ChangeStatus {
        try ask(id) { $0.keepChanges(retention, completion: $1) }.get()
    }

    fileprivate func changeStatus(at id: NodeID) throws -> ChangeStatus {
        try ask(id) { $0.changeStatus(completion: $1) }.get()
    }

    /// The change events that each replica of a shard has retained.
    fileprivate func keptEvents(of shard: ShardID) throws -> [[ChangeEvent]] {
        let group = try #require(state.shardMap).owner(of: shard).group
        return try state.nodes(of: group).map { id in
            let pinned = try #require(try node(id).hostedReplica(of: group)?.pinHistory(of: shard))
            var budget = HistoryBudget(events: .max)
            let start = pinned.history.oldest
            let read = try pinned.changes(
                after: start,
                matching: .all,
                wantsValues: true,
                slots: 0...0,
                budget: &budget
            )
            guard case .events(let events, _, false) = read else { throw ServiceError(.internalError, "\(read)") }
            return events
        }
    }

    /// Returns the retained events of all shards, and checks that each shard's replicas agree.
    fileprivate func agreedEvents() throws -> [ChangeEvent] {
        try run(for: .seconds(1))
        return try (0..<UInt32(#require(state.shardMap).shardCount)).flatMap { shard in
            let replicas = try keptEvents(of: ShardID(shard))
            #expect(replicas.allSatisfy { $0 == replicas[0] })
            return replicas[0]
        }
    }
}

@Suite struct `the retention of a cluster` {
    @Test func `the history survives restarts, shard moves and a move to another node`() throws {
        let placed = try ScriptedCluster(seed: 1, nodes: 4) { $0.placement.divide = .never }
        func change(_ change: ParsedPlacementChange) throws {
            try placed.order { $0.changePlacement(change, isDryRun: false, completion: $1) }
        }
        try change(.pause)
        let (source, target) = (GroupID(1), GroupID(2))
        let outsider = try #require(placed.running.first { !placed.state.nodes(of: source).contains($0) })
        #expect(try placed.keep(.standard, at: outsider).retention == ChangeRetention.standard.report)
        try placed.write(keys: 30)
        let events = try placed.agreedEvents()
        #expect(Set(events.map(\.key)) == Set((0..<30).map { Array("data-\($0)".utf8) }) && events.count == 30)

        try change(.addGroup(like: source))
        try placed.run(for: .seconds(2))
        try placed.order { $0.place(.join(target), isDryRun: false, completion: $1) }
        try placed.wait("the moves settle") { !placed.state.isMovingShards(source) }
        let zone = placed.state.nodes[outsider]?.zone
        let old = try #require(placed.state.nodes(of: target).first { placed.state.nodes[$0]?.zone == zone })
        try change(.move(target, from: old, to: outsider))
        try placed.wait("the group has moved") { !placed.state.nodes(of: target).contains(old) }
        let nodes = placed.running
        for id in nodes { placed.crash(id) }
        for id in nodes { placed.start(id) }
        try placed.run(for: .seconds(5))
        #expect(try placed.agreedEvents() == events)

        try placed.write(keys: 30)
        #expect(try placed.agreedEvents().count == 60)
        let status = try placed.changeStatus(at: old)
        #expect(try ChangePosition(parsing: status.newest ?? "").revisions.reduce(0, +) == 60)
        #expect(try ChangePosition(parsing: status.oldest ?? "").revisions.allSatisfy { $0 == 0 })
        #expect(status.oldestTime == events.map(\.time).min() && status.keptBytes > 60 * 20)
    }

    @Test func `leaders trim by time and by bytes, and turning it off removes the history`() throws {
        let placed = try ScriptedCluster(seed: 2, nodes: 3, spares: 0)
        let node = NodeID(2)
        try placed.keep(ChangeRetention(milliseconds: 8_000, bytes: 1 << 30), at: node)
        try placed.write(keys: 20)
        #expect(try placed.agreedEvents().count == 20)
        try placed.run(for: .seconds(11))
        #expect(try placed.agreedEvents().isEmpty)

        try placed.keep(ChangeRetention(milliseconds: 3_600_000, bytes: 1_000), at: node)
        try placed.write(keys: 100)
        try placed.run(for: .seconds(2))
        #expect((1..<50).contains(try placed.agreedEvents().count))
        #expect((1...1_000).contains(try placed.changeStatus(at: node).keptBytes))

        #expect(try placed.keep(nil, at: node) == ChangeStatus())
        for id in placed.running {
            #expect(
                try !placed.node(id).keepsChanges
                    && placed.node(id).measurements.groups.allSatisfy { $0.history == nil }
            )
        }
    }

    @Test func `an expiry is in the history within a second`() throws {
        let placed = try ScriptedCluster(seed: 3, nodes: 3, spares: 0)
        try placed.keep(.standard, at: NodeID(1))
        var batch = RequestBatch()
        for number in 0..<20 {
            let (key, tag) = ([UInt8(number)], UInt64(number))
            key.withUnsafeBytes { batch.put($0, $0, tag: tag, expiry: .after(milliseconds: 100)) }
        }
        _ = try placed.submit(batch, at: NodeID(1))
        #expect(try placed.agreedEvents().count { $0.kind == .expired } == 20)
    }

    @Test func `a stream that was never on can be turned off, and needs a time to be turned on`() throws {
        let (placed, node) = (try ScriptedCluster(seed: 4, nodes: 3, spares: 0), NodeID(1))
        #expect(try placed.keep(nil, at: node) == ChangeStatus())
        let empty = ChangeRetention(milliseconds: 0, bytes: 1)
        #expect(#expect(throws: ServiceError.self) { try placed.keep(empty, at: node) }?.code == .badRequest)
    }
}
