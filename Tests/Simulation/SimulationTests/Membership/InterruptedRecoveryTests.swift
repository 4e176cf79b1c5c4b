import KVAdminModel
import KVBase
import KVController
import KVNode
import KVNodeCore
import KVOperations
import KVReplication
import KVRequests
import KVSimulation
import KVTestSupport
import Testing

@testable import KVClusterSimulation

@Suite struct `an interrupted recovery of the cluster` {
    enum Step: CaseIterable {
        case fence, prepare, commit

        func matches(_ order: RecoveryOrder) -> Bool {
            switch (self, order) {
            case (.fence, .fence), (.prepare, .prepare), (.commit, .commit): true
            default: false
            }
        }
    }

    /// The seed also chooses the layout, the survivor and the disk operation, from the fence until after the restart.
    @Test(arguments: TestSet.chosen >= .long ? Array(UInt64(0)..<60) : [0, 7, 14, 21])
    func `ends although a survivor loses power`(seed: UInt64) throws {
        let site =
            try seed % 2 == 0
            ? LostSite(seed: seed, nodes: 5, survivors: [4, 5]) : LostSite(seed: seed, nodes: 6, survivors: [1, 4])
        let (placed, victim) = (site.placed, site.survivors[Int(seed / 2 % 2)])
        let preview = try site.strike()
        var hasCrashed = false
        placed.cluster.losePower(placed.cluster.host(victim), inOperation: 1 + Int(seed)) { [unowned placed] in
            hasCrashed = true
            placed.start(victim)
        }
        try placed.finishRecovery(preview, at: site.survivors)
        try placed.wait("the power fails") { hasCrashed }
        try site.finish(preview)
    }

    @Test(arguments: Step.allCases, [false, true])
    func `ends after a new preview if a survivor dies for good`(step: Step, isCoordinator: Bool) throws {
        let site = try LostSite(seed: 5, nodes: 5, survivors: [4, 5])
        let placed = site.placed
        let preview = try site.strike()
        try site.start(preview, holding: step.matches)
        let (coordinator, other) = (placed.held[0].from, placed.held[0].to)
        // The coordinator obeys its own order meanwhile.
        try placed.run(for: .seconds(1))
        let (victim, left) = isCoordinator ? (coordinator, other) : (other, coordinator)
        placed.lose([victim])
        placed.release { _ in false }
        var next = try placed.finishRecovery(preview, at: [left])
        if next.stage == .preview {
            #expect(next.lostNodes.contains("\(victim)"))
            next = try placed.finishRecovery(next, at: [left])
        }
        #expect(next.stage == .serving)
        try placed.expectWorking([left], keys: LostSite.keyCount)
        placed.start(victim)
        try placed.run(for: .seconds(2))
        #expect(throws: ServiceError.self) { try placed.put("key", "ghost", at: victim) }
        try placed.put("key", "value", at: left)
    }

    @Test func `is finished by the nodes alone once one of them has committed`() throws {
        let site = try LostSite(seed: 6, nodes: 5, survivors: [4, 5])
        try site.start(try site.strike(), holding: Step.commit.matches)
        try site.placed.run(for: .seconds(4))
        try site.placed.expectWorking(site.survivors, keys: LostSite.keyCount)
    }

    @Test func `ends if two operators run it together`() throws {
        let site = try LostSite(seed: 7, nodes: 5, survivors: [4, 5])
        let preview = try site.strike()
        for id in site.survivors + site.survivors {
            site.placed.tell(id) { $0.control.clusterRecoverer.recover(accepting: preview.plan) { _ in } }
        }
        try site.finish(preview)
    }

    @Test(arguments: [false, true])
    func `keeps a restarted survivor from the old leader until it is cancelled`(hasBug: Bool) throws {
        let site = try LostSite(seed: 8, nodes: 5, survivors: [4, 5]) {
            if hasBug { $0.group.plantedBugs.insert(.followsOldLeaderAgain) }
        }
        let placed = site.placed
        let preview = try site.strike()
        try site.start(preview, holding: Step.prepare.matches)
        try placed.run(for: .milliseconds(100))
        placed.release { _ in false }
        for id in site.survivors { placed.restart(id) }
        func ends() throws -> [LogIndex] { try site.survivors.flatMap { try placed.node($0).logs.map(\.lastIndex) } }
        let before = try ends()
        for id in site.lost { placed.start(id) }
        try placed.run(for: .seconds(3))
        try placed.put("old", "site", at: site.lost[0])
        #expect(try (ends() == before) != hasBug)
        guard !hasBug else { return }
        #expect(try placed.raisedAlarms(of: site.survivors[0]) == [.recovering])
        #expect(try placed.finishRecovery(preview, at: site.survivors).detail.contains("--cancel"))
        #expect(try placed.cancelRecovery(at: site.lost[0]).fenced == ["4", "5"])
        try placed.expectWorking(placed.running, keys: LostSite.keyCount)
        #expect(try placed.get("old", at: site.survivors[0], .stale) == "site")
    }

    @Test func `names a survivor that is down, and so may keep its fence, when it is cancelled`() throws {
        let site = try LostSite(seed: 9, nodes: 5, survivors: [4, 5])
        let placed = site.placed
        try site.start(try site.strike(), holding: Step.fence.matches)
        let (coordinator, other) = (placed.held[0].from, placed.held[0].to)
        try placed.run(for: .milliseconds(100))
        placed.crash(other)
        try placed.run(for: .milliseconds(100))
        #expect(try placed.cancelRecovery(at: coordinator).detail.contains("start node \(other), and cancel again"))
    }

    @Test func `cannot be cancelled while a survivor with the plan is missing`() throws {
        let site = try LostSite(seed: 9, nodes: 5, survivors: [4, 5])
        try site.start(try site.strike(), holding: Step.commit.matches)
        let other = site.placed.held[0].to
        site.placed.lose([site.placed.held[0].from])
        try site.placed.run(for: .milliseconds(100))
        let refusal = #expect(throws: ServiceError.self) { try site.placed.cancelRecovery(at: other) }
        #expect(refusal?.message.contains("point of no return") == true)
    }

    @Test func `names a survivor whose disk is full, and ends once there is room`() throws {
        let site = try LostSite(seed: 10, nodes: 5, survivors: [4, 5])
        let preview = try site.strike()
        site.placed.disk(of: NodeID(5)).faults.capacityBytes = 1
        let refusal = #expect(throws: ServiceError.self) {
            try site.placed.callRecovery(at: NodeID(4), accepting: preview.plan)
        }
        #expect(refusal?.message.contains("node 5 failed to store the fence") == true)
        site.placed.disk(of: NodeID(5)).faults.capacityBytes = nil
        try site.finish(preview)
    }
}

@Suite struct `a recovery of the cluster during transactions, moves and splits` {
    /// Each group of the survivor may miss the last moments, so its logs end at different points of a move.
    @Test(arguments: TestSet.chosen >= .long ? Array(UInt64(0)..<60) : [0, 1, 2, 3])
    func `serves every shard, and repeats no version`(seed: UInt64) throws {
        let bank = try TransferBank(seed: seed)
        let (placed, random) = (bank.placed, bank.random)
        let (survivor, keys) = (NodeID(UInt64(1 + random.below(3))), (0..<24).map { "data-\($0)" })
        let lost = placed.running.filter { $0 != survivor }
        try placed.write(keys: keys.count, valueBytes: 20)
        for group in [.controller] + bank.groups { try placed.lead(group, at: lost[random.below(2)]) }
        let acknowledged = bank.history.indices.filter { bank.history[$0].acknowledgedMs != nil }
        let versions = try keys.map { try placed.version(ofWriting: $0 + "-version", at: lost[0]) }
        try placed.run(for: .milliseconds(100))
        for group in [.controller] + bank.groups where random.chance(0.5) {
            placed.world.after(UInt64(random.below(40_000_000))) { [weak placed] in
                placed?.deafen(survivor, to: group, for: .seconds(1))
            }
        }
        try bank.startMoving()
        // Group 0 refuses to split a shard that moves.
        if let shard = random.pick(
            placed.state.shardMap?.ranges.shards.filter { placed.state.refusalOfSplit($0) == nil } ?? []
        ) {
            try placed.planSplit(of: shard)
        }
        try placed.run(for: .milliseconds(random.below(80)))
        bank.pauseMaxMs = 300
        placed.lose(lost)

        let preview = try placed.previewRecovery(at: survivor)
        try #require(preview.stage == .preview, "\(preview.detail)")
        #expect(try placed.finishRecovery(preview, at: [survivor]).stage == .serving)
        try placed.expectWorking([survivor], keys: keys.count)
        for tag in acknowledged { #expect(try placed.get("receipt-\(tag)", at: survivor) == "1") }
        for (key, old) in zip(keys, versions) {
            // The counters jump to the time in microseconds, far past anything that the lost nodes have issued.
            #expect(try placed.version(ofWriting: key + "-version", at: survivor) > old + 1_000_000)
        }
        // A lock that stayed would keep its account from being read.
        for account in TransferBank.accounts { _ = try placed.get(account, at: survivor) }
        bank.pauseMaxMs = 8
        try bank.waitForTransfers(3)
    }
}
