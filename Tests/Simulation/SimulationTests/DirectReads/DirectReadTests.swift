import KVBase
import KVNodeCore
import KVReplication
import KVRequests
import KVTransport
import Testing

@testable import KVClusterSimulation
@testable import KVNode
@testable import KVRouting

@Suite struct `direct reads of one group` {
    private struct Stage {
        let placed: ScriptedCluster
        let leader: NodeID
        let clients: TurnClients

        init(atFollower: Bool = false, _ configure: (inout NodeSettings) -> Void = { _ in }) throws {
            let placed = try ScriptedCluster(seed: 1, nodes: 3, spares: 0) {
                $0.shardCount = 2
                configure(&$0)
            }
            let leader = try placed.leader(of: GroupID(1))
            let node = try #require(placed.running.first { ($0 != leader) == atFollower })
            (self.placed, self.leader, clients) = (placed, leader, try TurnClients(placed, at: node))
        }

        func put(_ key: String, _ value: String) throws { try placed.put(key, value, at: leader) }

        /// Drops the group's messages, so that no round can end.
        func silenceGroup() {
            placed.cluster.network.intercepts = { message, _, _ in
                if case .raft(GroupID(1), _) = message { true } else { false }
            }
        }
    }

    enum Change: CaseIterable { case write, flush, clear, split }

    @Test(arguments: [false, true])
    func `the loop returns each write that was just acknowledged`(atFollower: Bool) throws {
        let stage = try Stage(atFollower: atFollower)
        for number in 1...5 {
            try stage.put("k", "\(number)")
            #expect(try stage.clients.get("k", "absent") == ["\(number)", nil])
        }
        #expect(stage.clients.counts == [10, 0])
    }

    @Test(arguments: Change.allCases)
    func `a late loop reads the state that was published`(change: Change) throws {
        let stage = try Stage()
        // The keys are in the upper half of shard 0, and in shard 1.
        let keys = [4_096..<8_192, 8_192..<Slot.count].map(SplitStage.key)
        for key in keys { try stage.put(key, "old") }
        let reader = stage.clients.send(keys.map(KeyCommand.get), joining: 2)
        try stage.clients.awaitViews()
        if change == .split { try stage.placed.splitNow(ShardID(0)) }
        if change == .clear {
            let result: Result<Bool, ServiceError> = try stage.placed.ask(stage.leader) {
                $0.submit(ShardRequest.clear, completion: $1)
            }
            _ = try result.get()
        } else {
            for key in keys { try stage.put(key, "new") }
        }
        if change != .write { _ = try stage.placed.ask(stage.leader) { $0.compact(nil, completion: $1) }.get() }
        #expect(try stage.clients.values(of: reader) == ["old", "old"])
        #expect(stage.clients.counts == [2, 0])
        #expect(try stage.clients.get(keys[0]) == [change == .clear ? nil : "new"])
    }

    @Test(arguments: [false, true])
    func `a read that is handed back takes the later ones along, and needs no second round`(atFollower: Bool) throws {
        let stage = try Stage(atFollower: atFollower)
        try stage.placed.putPagedHash("h", "field", at: stage.leader)
        try stage.put("k", "v")
        let reader = stage.clients.send([.get("k"), .collection(.hgetall, ["h"]), .get("k")])
        try stage.clients.awaitViews()
        stage.silenceGroup()
        let values = try stage.clients.values(of: reader)
        #expect(values[0] == "v" && values[1]?.contains("field") == true && values[2] == "v")
        #expect(stage.clients.counts == [1, 2])
    }

    @Test(arguments: [false, true])
    func `reads that are handed back with an MGET count once`(atFollower: Bool) throws {
        let stage = try Stage(atFollower: atFollower)
        try stage.placed.putPagedHash("h", "field", at: stage.leader)
        let replica = try #require(stage.clients.node.hostedReplica(of: GroupID(1)))
        let (cost, count) = (replica.servedCost, replica.readsAtFollower)
        let reader = stage.clients.send([.collection(.hgetall, ["h"]), .get("a"), .get("b")], joining: 2)
        _ = try stage.clients.values(of: reader)
        #expect(stage.clients.counts == [0, 3])
        // A read of a collection costs as much as five GETs.
        #expect(replica.servedCost - cost == (atFollower ? 0 : 7))
        // The two keys of the MGET are one read.
        #expect(replica.readsAtFollower - count == (atFollower ? 2 : 0))
    }

    @Test(arguments: [false, true], [false, true])
    func `if lease reads are not forwarded, only the leader uses the lease`(atFollower: Bool, isDirect: Bool) throws {
        let stage = try Stage(atFollower: atFollower) { ($0.group.leases, $0.group.forwardsLeaseReads) = (true, false) }
        try stage.put("k", "v")
        try stage.placed.run(for: .milliseconds(200))
        let (reader, node) = (TurnClients.Connection(), stage.clients.node)
        let countBefore = node.readsAtFollowers
        var batch = RequestBatch()
        KeyCommand.get("k").append(to: &batch, consistency: .lease)
        var turn = TurnBatch()
        turn.add(batch, from: reader)
        if !atFollower { stage.silenceGroup() }
        if isDirect { node.submit(turn, from: stage.clients) } else { node.submit(batch, to: reader) }
        try stage.clients.run(milliseconds: 20)
        let values: [String?] = try reader.replies.values.map { try $0.get() }
        let leader = try stage.placed.node(stage.leader)
        let counts: [Int] = [leader.leaseReads, node.readsAtFollowers - countBefore]
        #expect(values == ["v"])
        #expect(counts == (atFollower ? [0, 1] : [1, 0]))
    }

    /// A linearizable read meets such a barrier if its shard moves to a group that had only lease reads in its turn.
    @Test(arguments: [Consistency.lease, .linearizable])
    func `a barrier that a lease has confirmed serves only lease reads`(consistency: Consistency) throws {
        let stage = try Stage { $0.group.leases = true }
        try stage.placed.run(for: .milliseconds(200))
        let barrier: PassedBarrier = try stage.placed.ask(stage.leader) { node, answer in
            let sample = RequestBatch([.get("k")])
            let request = ViewRequest(
                readCount: 1,
                deadline: node.requests.router.newDeadline,
                sample: (sample, sample.items[0], ShardID(0))
            ) { if case .passed(let barrier, _) = $0 { answer(barrier) } }
            _ = node.hostedReplica(of: GroupID(1))?.submit(request, mayUseLease: true)
        }
        try #require(stage.clients.node.leaseReads > 0)
        stage.silenceGroup()
        let (reader, requests) = (TurnClients.Connection(), stage.clients.node.requests)
        var batch = RequestBatch()
        KeyCommand.get("k").append(to: &batch, consistency: consistency)
        let wait = EarlierWait(deadline: requests.router.newDeadline, barriers: [barrier])
        requests.turnRouter.resume([(batch, reader)], after: wait)
        try stage.clients.run(milliseconds: 20)
        #expect(reader.replies.count == (consistency == .lease ? 1 : 0))
    }

    @Test(arguments: [false, true])
    func `a key is gone as soon as the leader's clock has passed its expiry`(atFollower: Bool) throws {
        let stage = try Stage(atFollower: atFollower)
        let write = RequestBatch([.put("k", .none, .after(milliseconds: 500))])
        _ = try stage.placed.submit(write, at: stage.leader)[0].get()
        try stage.placed.run(for: .milliseconds(400))
        #expect(try stage.clients.get("k") == ["k"])
        try stage.placed.run(for: .milliseconds(101))
        #expect(try stage.clients.get("k") == [nil])
    }

    @Test(arguments: [(100, 600_000, true), (5_000, 0, true), (5_000, 600_000, false), (300_000, 0, false)])
    func `a large reply is charged, and is left to the replica if it is huge or memory is short`(
        bytes: Int,
        takenBytes: Int,
        isDirect: Bool
    ) throws {
        let stage = try Stage { ($0.replyBytesMax, $0.tablet.memtableBytes) = (1 << 20, 1 << 20) }
        try stage.put("k", String(repeating: "x", count: bytes))
        let taken = ReplyCharge(takenBytes, to: try #require(stage.clients.node.replyBudget))
        let reader = stage.clients.send([.get("k")])
        #expect(try stage.clients.values(of: reader)[0]?.utf8.count == bytes)
        #expect(stage.clients.counts == (isDirect ? [1, 0] : [0, 1]))
        #expect(reader.charges.contains { $0.bytes >= bytes } == (bytes >= 4_096))
        taken.end()
    }

    @Test func `a job ends at the limit of a turn, and the next job continues`() throws {
        let stage = try Stage { $0.group.readBytesMax = 1_000 }
        try stage.put("k", String(repeating: "x", count: 600))
        let reader = stage.clients.send(Array(repeating: .get("k"), count: 5))
        try stage.clients.awaitViews()
        var counts: [Int] = []
        while !stage.clients.jobs.isEmpty {
            stage.clients.runOneJob()
            counts.append(reader.replies.count)
        }
        #expect(counts == [2, 4, 5])
    }

    @Test func `the batches of the home scheduler's own connections share the limit of a turn`() throws {
        let stage = try Stage { $0.group.readBytesMax = 1_000 }
        try stage.put("k", String(repeating: "x", count: 600))
        stage.clients.isCurrent = true
        let readers = (0..<4).map { _ in stage.clients.send([.get("k")]) }
        try stage.clients.awaitViews()
        #expect(readers.map(\.replies.count) == [1, 1, 0, 0])
        try stage.clients.run(milliseconds: 1)
        #expect(readers.map(\.replies.count) == [1, 1, 1, 1])
    }

    @Test(arguments: [4, 5])
    func `only reads count toward the size at which a turn at home gets views`(readCount: Int) throws {
        let stage = try Stage { $0.directReadsMin = 5 }
        stage.clients.isCurrent = true
        let reader = TurnClients.Connection()
        var turn = TurnBatch()
        TurnClients.Connection().add(Array(repeating: .set("a", to: "v"), count: 4), to: &turn)
        reader.add(Array(repeating: .get("b"), count: readCount), to: &turn)
        stage.clients.node.submit(turn, from: stage.clients)
        _ = try stage.clients.values(of: reader)
        #expect(stage.clients.counts == [readCount == 5 ? 5 : 0, 0])
    }

    @Test func `reads whose round does not end time out, and get no second reply`() throws {
        let stage = try Stage { $0.group.requestTimeoutNanoseconds = 100_000_000 }
        stage.silenceGroup()
        let reader = stage.clients.send([.get("a"), .get("b")])
        let error = #expect(throws: ServiceError.self) { try stage.clients.values(of: reader) }
        #expect(error?.code == .timeout)
        stage.placed.cluster.network.intercepts = { _, _, _ in false }
        try stage.clients.run(milliseconds: 500)
        #expect(stage.clients.counts == [0, 0])
    }

    @Test func `a read that waits does not keep the large writes of its turn in memory`() throws {
        let stage = try Stage()
        stage.silenceGroup()
        let reader = TurnClients.Connection()
        var turn = TurnBatch()
        reader.add([.get("a")], to: &turn)
        TurnClients.Connection().add([.set("b", to: String(repeating: "x", count: 20_000))], to: &turn)
        let address = turn.requests.bytes.withUnsafeBytes { Int(bitPattern: $0.baseAddress) }
        stage.clients.node.submit(turn, from: stage.clients)
        try stage.clients.run(milliseconds: 5)
        try #require(reader.replies.isEmpty)
        // The next turn reuses the buffer only if the node has released it.
        turn.removeAll()
        reader.add([.get("a")], to: &turn)
        let nextAddress = turn.requests.bytes.withUnsafeBytes { Int(bitPattern: $0.baseAddress) }
        #expect(nextAddress == address)
    }

    @Test func `a node that stops refuses the reads that wait for a view`() throws {
        let stage = try Stage()
        stage.silenceGroup()
        let reader = stage.clients.send([.get("a"), .get("b")])
        try stage.clients.run(milliseconds: 5)
        try #require(reader.replies.isEmpty)
        stage.clients.node.stop {}
        #expect(throws: ServiceError.self) { try stage.clients.values(of: reader) }
    }

    @Test func `a write does not overtake one of its connection that waits for memory`() throws {
        let stage = try Stage { ($0.replyBytesMax, $0.touchedBytesMax) = (1 << 20, 1 << 20) }
        let taken = ReplyCharge(2 << 20, to: try #require(stage.clients.node.replyBudget))
        let writer = TurnClients.Connection()
        var turn = TurnBatch()
        // The appends count as heavy only once the node has noted the long value behind them.
        let long = String(repeating: "x", count: 40_000)
        let first: [KeyCommand] = [
            .append("k", "a"), .append("k", "b"), .set("k", to: long), .set("x", to: "1"), .set("y", to: "2"),
        ]
        writer.add(first, joining: 2, to: &turn)
        writer.add([.set("k", to: "last")], to: &turn)
        stage.clients.node.submit(turn, from: stage.clients)
        try stage.clients.run(milliseconds: 50)
        #expect(writer.replies.isEmpty)
        taken.end()
        _ = try stage.clients.values(of: writer)
        #expect(try stage.clients.get("k") == ["last"])
    }
}

/// Node n leads group n; key `c` is in group 1, `a` in group 2, and `b` in group 3.
@Suite struct `direct reads of several groups` {
    private let stage: TransactionStage

    init() throws { stage = try TransactionStage(seed: 1, SimulationOptions(), separatesGroups: false) { _ in } }

    @Test(arguments: [0, 1_000])
    func `a group without a working leader delays only its own reads`(silentMilliseconds: Int) throws {
        let clients = try TurnClients(stage.placed, at: NodeID(1))
        for key in [stage.a, stage.c] { try stage.placed.put(key, key, at: NodeID(1)) }
        stage.placed.hold { if case .raft(GroupID(2), _) = $0.message { true } else { false } }
        try stage.placed.run(for: .milliseconds(silentMilliseconds))
        let (both, other) = (TurnClients.Connection(), TurnClients.Connection())
        var turn = TurnBatch()
        both.add([.get(stage.a), .get(stage.c)], to: &turn)
        other.add([.get(stage.c)], to: &turn)
        clients.node.submit(turn, from: clients)
        try clients.run(milliseconds: 10)
        #expect(Array(both.replies.keys) == [1] && other.replies.count == 1)
        stage.placed.release()
        #expect(try clients.values(of: both) == [stage.a, stage.c])
    }

    @Test func `a late loop reads a shard that has moved away since it was published`() throws {
        let clients = try TurnClients(stage.placed, at: NodeID(3))
        try stage.placed.put(stage.b, "old", at: NodeID(3))
        let reader = clients.send([.get(stage.b)])
        try clients.awaitViews()
        try stage.moveShardOfB(seenBy: NodeID(3))
        try stage.placed.put(stage.b, "new", at: NodeID(2))
        #expect(try clients.values(of: reader) == ["old"])
        #expect(try clients.get(stage.b) == ["new"])
    }

    /// Node 2 leads the group of the keys, and node 3 follows.
    @Test(arguments: [2, 3])
    func `a pipeline waits for a lock together, and repeats no read`(nodeNumber: Int) throws {
        let clients = try TurnClients(stage.placed, at: NodeID(UInt64(nodeNumber)))
        try stage.commitLeavingALocked()
        let keys: [String] = (0..<100).map { $0 % 4 == 0 ? stage.a : stage.nearA }
        let reader = clients.send(keys.map(KeyCommand.get), joining: 2)
        try clients.run(milliseconds: 20)
        #expect(reader.replies.isEmpty)
        stage.placed.release()
        let found: [Bool] = try clients.values(of: reader).map { $0 != nil }
        let expected: [Bool] = keys.map { $0 == stage.a }
        #expect(found == expected)
        #expect(clients.node.requests.router.repeatedReads == 0)
    }

    @Test(arguments: [2, 3])
    func `a pipeline waits for few rounds of busy transactions`(nodeNumber: Int) throws {
        let clients = try TurnClients(stage.placed, at: NodeID(UInt64(nodeNumber)))
        let keys: [String] = (0..<200).map { $0 % 4 == 0 ? stage.a : stage.nearA }
        let transfer = { [stage] in stage.clients.appending(to: stage.a, stage.b) }
        try stage.clients.keepSending([transfer, transfer, transfer, transfer]) {
            for _ in 0..<8 {
                try clients.run(milliseconds: 7)
                let values = try clients.values(of: clients.send(keys.map(KeyCommand.get)))
                // Each round makes the value of `a` longer.
                let lengths: [Int] = values.compactMap { $0?.utf8.count }
                #expect(lengths == lengths.sorted())
                #expect(Set(lengths).count <= 3)
            }
        }
    }

    @Test func `a read of an unlocked key succeeds if the read before it times out at a lock`() throws {
        let clients = try TurnClients(stage.placed, at: NodeID(2))
        try stage.commitLeavingALocked()
        let reader = clients.send([.get(stage.a), .get(stage.nearA)])
        let error = #expect(throws: ServiceError.self) { try clients.values(of: reader) }
        #expect(error?.code == .overloaded)
        let second = try #require(reader.replies[1])
        #expect(try second.get() == nil)
    }

    @Test func `a lock holds back a whole MGET, but no other read of its shard`() throws {
        let clients = try TurnClients(stage.placed, at: NodeID(2))
        try stage.commitLeavingALocked()
        let joined = clients.send([.get(stage.nearA), .get(stage.a)], joining: 2)
        let single = clients.send([.get(stage.nearA)])
        try clients.run(milliseconds: 20)
        #expect(joined.replies.isEmpty && single.replies.count == 1)
        #expect(clients.counts == [1, 2])
        stage.placed.release()
        #expect(try clients.values(of: joined).map { $0 != nil } == [false, true])
    }
}
