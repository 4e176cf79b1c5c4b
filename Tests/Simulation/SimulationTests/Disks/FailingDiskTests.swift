import KVBase
import KVNode
import KVRequests
import KVService
import KVSimulation
import Testing

@testable import KVClusterSimulation
@testable import KVReplication

/// Tests that a group serves its clients while a majority of its nodes has working disks.
struct FailingDiskTests {
    /// A cluster whose keys are in tables, and in no cache.
    private struct Stage {
        static let keys = 24
        let placed: ScriptedCluster
        let group: GroupID
        let leader: NodeID
        let followers: [NodeID]

        init(seed: UInt64 = 1, nodes: Int = 3, runsScripts: Bool = false) throws {
            placed = try ScriptedCluster(
                seed: seed,
                nodes: nodes,
                spares: 0,
                usesApplications: runsScripts,
                expectsDiskErrors: true
            ) {
                $0.blockCacheBytes = 0
            }
            try placed.write(keys: Self.keys)
            try placed.run(for: .milliseconds(200))
            for id in placed.running {
                let _: Bool = try placed.ask(id) { node, done in
                    for replica in node.hostedReplicas { replica.flush(through: replica.appliedIndex) }
                    done(true)
                }
            }
            try placed.run(for: .seconds(1))
            group = try #require(placed.state.shardMap).locate(Slot(key: Array("data-0".utf8))).group
            leader = try placed.leader(of: group)
            followers = placed.running.filter { [leader] in $0 != leader }
        }

        /// Writes enough to fill the memtables of one shard several times.
        func fill(at id: NodeID) throws {
            for number in 0..<60 { try placed.put("{data-0}\(number)", String(repeating: "x", count: 1_500), at: id) }
        }

        func expectRead(at id: NodeID, _ consistency: Consistency = .linearizable) throws {
            #expect(try placed.get("data-0", at: id, consistency)?.hasPrefix("0:") == true)
        }

        func count(at id: NodeID) throws -> UInt64 {
            try placed.ask(id) { $0.count(.linearizable, completion: $1) }.get()
        }

        func expectUnfit(_ id: NodeID) throws {
            let node = try placed.node(id)
            #expect(!node.isReady && node.standingAlarms.contains { $0.alarm == .diskFailing })
            let transfer = try placed.ask(placed.leader(of: group)) { [group] in
                $0.transferLeadership(of: group, to: id, completion: $1)
            }
            #expect(throws: ServiceError.self) { try transfer.get() }
        }
    }

    @Test(arguments: TableDiskFault.allCases, Seeds.new(1))
    func `random clients make progress while one table disk is broken`(_ fault: TableDiskFault, _ seed: UInt64) throws {
        let stage = try Stage(seed: seed, nodes: 4)
        let placed = stage.placed
        placed.startClients()
        try placed.run(for: .milliseconds(seed % 500))
        placed.setTableDiskFault(fault, at: stage.leader)
        // A write that the broken node has already logged may end with an unknown outcome.
        try? stage.fill(at: stage.followers[0])
        try stage.expectRead(at: stage.followers[0])
        try stage.fill(at: stage.followers[1])
        placed.setTableDiskFault(nil, at: stage.leader)
        try placed.stopClients()
        try placed.verify(keys: Stage.keys)
    }

    @Test(arguments: [TableDiskFault.writesHang, .writesFail])
    func `a leader that cannot flush hands over before a write times out`(_ fault: TableDiskFault) throws {
        let stage = try Stage()
        stage.placed.setTableDiskFault(fault, at: stage.leader)
        try stage.fill(at: stage.followers[0])
        try stage.expectUnfit(stage.leader)
        #expect(try stage.count(at: stage.leader) == 84)
        stage.placed.setTableDiskFault(nil, at: stage.leader)
        if fault == .writesFail {
            // A replica that could not write its group's manifest stays stopped until its node restarts.
            stage.placed.crash(stage.leader)
            stage.placed.start(stage.leader)
        }
        try stage.placed.checkReplicas()
    }

    @Test(arguments: [TableDiskFault.readsHang, .readsFail], [Consistency.linearizable, .stale])
    func `a read that meets a broken disk goes to a healthy replica`(
        _ fault: TableDiskFault,
        _ consistency: Consistency
    ) throws {
        let stage = try Stage()
        let broken = consistency == .stale ? stage.followers[0] : stage.leader
        stage.placed.setTableDiskFault(fault, at: broken)
        try stage.expectRead(at: broken, consistency)
    }

    @Test(arguments: [TableDiskFault.readsHang, .readsFail])
    func `a script that meets a broken disk runs at the next leader`(_ fault: TableDiskFault) throws {
        let stage = try Stage(runsScripts: true)
        stage.placed.setTableDiskFault(fault, at: stage.leader)
        _ = try stage.placed.submit(ScriptedCluster.script(reading: "data-0"), at: stage.leader)[0].get()
        #expect(try stage.placed.leader(of: stage.group) != stage.leader)
    }

    @Test(arguments: [TableDiskFault.readsHang, .readsFail])
    func `a scan that meets a broken disk goes to a healthy replica`(_ fault: TableDiskFault) throws {
        let stage = try Stage()
        stage.placed.setTableDiskFault(fault, at: stage.leader)
        let page = try stage.placed.ask(stage.leader) {
            $0.scan(ScanRequest(prefix: Array("data-".utf8)), completion: $1)
        }
        #expect(try page.get().rows.count == Stage.keys)
    }

    @Test(arguments: [false, true])
    func `a long stale reply stays with the replica that began it`(beginsElsewhere: Bool) throws {
        let stage = try Stage()
        let (placed, reader, key) = (stage.placed, stage.followers[0], Array("{data-0}set".utf8))
        func ask(_ add: (inout RequestBatch) -> Void) throws -> OwnedReply {
            var batch = RequestBatch()
            add(&batch)
            return try placed.submit(batch, at: reader)[0].get()
        }
        func failOneRead() throws {
            placed.setTableDiskFault(.readsFail, at: reader)
            try stage.expectRead(at: reader, .stale)
            placed.setTableDiskFault(nil, at: reader)
        }
        let members = LongMember.many.map { Array($0.utf8) }
        for start in stride(from: 0, to: members.count, by: 1_000) {
            _ = try ask { $0.collection(.sadd, [key] + members[start..<start + 1_000], tag: 0) }
        }
        try placed.run(for: .seconds(5))
        if beginsElsewhere { try failOneRead() }
        let first = try ask { $0.collection(.smembers, [key], tag: 0, consistency: .stale) }
        defer { withExtendedLifetime(first) {} }
        let cursor = first.integer
        try #require(cursor != 0)
        if beginsElsewhere { try placed.run(for: .seconds(10)) } else { try failOneRead() }
        #expect(try ask { $0.readOn(cursor, Slot(key: key), tag: 0, consistency: .stale) }.value?.isEmpty == false)
    }

    @Test func `a node whose table disk hangs also gives up group 0`() throws {
        let stage = try Stage()
        let broken = try stage.placed.leader(of: .controller)
        stage.placed.setTableDiskFault(.readsHang, at: broken)
        try stage.expectRead(at: broken, .stale)
        try stage.placed.run(for: .seconds(1))
        #expect(try stage.placed.leader(of: .controller) != broken)
    }

    @Test func `a read fails if no replica can read its tables`() throws {
        let stage = try Stage()
        for id in stage.placed.running { stage.placed.setTableDiskFault(.readsFail, at: id) }
        let error = #expect(throws: ServiceError.self) { try stage.placed.get("data-0", at: stage.leader) }
        #expect(error?.code == .corruption)
    }

    @Test func `a leader with a hung log passes its confirmed reads on, and blames no missing leader`() throws {
        let stage = try Stage()
        stage.placed.stallLog(of: stage.leader, for: .seconds(60))
        var batch = RequestBatch()
        Array("{data-0}".utf8).withUnsafeBytes { batch.put($0, $0, tag: 0) }
        try stage.placed.node(stage.leader).submit(batch, to: GatheringSink(count: 1) { _ in })
        try stage.placed.run(for: .milliseconds(100))
        try stage.expectRead(at: stage.followers[0])
        try stage.placed.run(for: .seconds(2))
        try stage.expectUnfit(stage.leader)
        #expect(try stage.count(at: stage.leader) == 25)
        let error: ServiceError? = try stage.placed.ask(stage.leader) { [group = stage.group] in
            $0.hostedReplica(of: group)?.barrier($1)
        }
        #expect(error?.code == .unavailable && error?.message.contains("the log's disk") == true)
    }

    @Test func `leadership stays if all disks stall`() throws {
        let stage = try Stage()
        let replica = try #require(try stage.placed.node(stage.leader).hostedReplica(of: stage.group))
        for id in stage.placed.running { stage.placed.setTableDiskFault(.writesHang, at: id) }
        let error = #expect(throws: ServiceError.self) { try stage.fill(at: stage.leader) }
        #expect(error?.message.contains("stopped completing writes") == true)
        #expect(replica.isLeader && replica.stepsAway == 0)
    }

    @Test func `a slow script keeps its leader, and is named to the writes that it delays`() throws {
        let stage = try Stage(runsScripts: true)
        try stage.placed.startScript(reading: "data-0", at: stage.leader, for: .seconds(8))
        let error = #expect(throws: ServiceError.self) { try stage.placed.put("data-0", "late", at: stage.leader) }
        #expect(error?.message.contains("slow script") == true)
        #expect(try stage.placed.leader(of: stage.group) == stage.leader)
    }
}
