import KVAdminModel
import KVBase
import KVController
import KVNode
import KVOperations
import KVRequests
import KVService
import KVSimulation
import Testing

@testable import KVClusterSimulation

// The old site may be lost at any moment of a planned switch, so the new site must have every shard from the start.

extension TakeoverTests {
    private func refusalOfSwitch() throws -> String? {
        let change = ZoneChange.switchSites(to: [ScriptedCluster.standbyZone], acceptsFewerReplicas: true)
        do { try cluster.change(change) } catch let error as ServiceError { return error.message }
        return nil
    }

    @Test func `a switch is refused until the copy of a moved shard has arrived`() throws {
        cluster.slowTransfers(to: standby[1], .seconds(15))
        try move(firstShardOf: try group(on: standby[0]), to: try group(on: standby[1]))
        for _ in 0..<3 {
            #expect(try refusalOfSwitch()?.contains("may lack a shard") == true)
            try cluster.run(for: .seconds(2))
        }
        cluster.slowTransfers(to: standby[1], nil)
        try cluster.wait("the standby is consistent", seconds: 120) { status(at: main[0])?.isConsistent == true }
        #expect(try refusalOfSwitch() == nil)
        try cluster.run(for: .seconds(1))
        cluster.lose(main)
        #expect(try cluster.previewRecovery(at: standby[0]).lostSlots.isEmpty)
    }

    @Test func `a switch is refused if the standby has not heard of a move yet`() throws {
        for id in standby { cluster.cluster.network.groupLag[id] = [.controller: 4_000_000_000] }
        try move(firstShardOf: try group(on: standby[0]), to: try group(on: standby[1]))
        #expect(try refusalOfSwitch() != nil)
    }

    @Test func `a switch is refused while a shard moves`() throws {
        let (source, target) = (try group(on: standby[0]), try group(on: standby[1]))
        let shard = try #require(state.shardMap?.shards(of: source).first)
        try cluster.order { $0.place(.move(shard, to: target), isDryRun: false, completion: $1) }
        #expect(try refusalOfSwitch()?.contains("shards are moving") == true)
    }

    @Test func `no shard moves during a switch`() throws {
        let (source, target) = (try group(on: standby[0]), try group(on: standby[1]))
        #expect(try refusalOfSwitch() == nil)
        let error = #expect(throws: ServiceError.self) { try move(firstShardOf: source, to: target) }
        #expect(error?.message.contains("until all voters have left the standby") == true)
    }

    @Test func `a node is not replaced while a switch depends on its replica`() throws {
        #expect(try refusalOfSwitch() == nil)
        let change = MemberChange.replace(standby[0], by: NodeID(9), peerAddress: ScriptedCluster.address(NodeID(9)))
        let error = #expect(throws: ServiceError.self) { try cluster.order { $0.change(change, completion: $1) } }
        #expect(error?.message.contains("only replica") == true)
    }

    @Test func `a reversal during an outage of the link keeps the standby's replica, and ends`() throws {
        let (group, key) = (try group(on: standby[0]), try key(in: try group(on: standby[0])))
        let replica = try #require(state.replica(of: group, on: standby[0])?.id)
        var placement: ControllerState.Placement? { state.groups[group]?[replica] }
        func pause(_ change: ParsedPlacementChange) throws {
            try cluster.order { $0.changePlacement(change, isDryRun: false, completion: $1) }
        }
        let oldSite = Set(main.compactMap { state.nodes[$0]?.zone })
        #expect(try refusalOfSwitch() == nil)
        try pause(.resume)
        for _ in 0..<2_000 where placement?.isVoter == false { try cluster.run(for: .milliseconds(5)) }
        try pause(.pause)
        try cluster.wait("the replica votes") { placement?.isVoter == true && placement?.isArriving == false }
        cluster.isolate(standby)
        try cluster.run(for: .seconds(5))
        try cluster.change(.switchSites(to: oldSite, acceptsFewerReplicas: false))
        try pause(.resume)
        try cluster.wait("the standby has no voters") { !state.standbyNodes.contains(where: state.hasVote) }
        try #require(placement?.isLeaving == false && placement?.mayVote == false)
        try cluster.put(key, "new", at: main[0])
        cluster.heal()
        try cluster.run(for: .seconds(10))
        try takeOver()
        try cluster.verify(keys: 40)
    }

    @Test(arguments: [false, true])
    func `a site that has not heard of a reversal keeps a moved shard`(needsSnapshot: Bool) throws {
        let (source, target) = (try group(on: standby[0]), try group(on: standby[1]))
        let oldSite = Set(main.compactMap { state.nodes[$0]?.zone })
        #expect(try refusalOfSwitch() == nil)
        try cluster.run(for: .seconds(1))
        cluster.isolate(standby)
        try cluster.run(for: .seconds(5))
        try cluster.change(.switchSites(to: oldSite, acceptsFewerReplicas: false))
        try move(firstShardOf: source, to: target)
        if needsSnapshot { try outrunLog(of: source, on: standby[0]) }
        cluster.deafen(standby[1], to: target, for: .seconds(600))
        for id in standby { cluster.deafen(id, to: .controller, for: .seconds(30)) }
        cluster.heal()
        try cluster.run(for: .seconds(40))
        cluster.lose(main)
        let preview = try cluster.previewRecovery(at: standby[0])
        try #require(preview.lostSlots.isEmpty)
        #expect(try cluster.finishRecovery(preview, at: standby).stage == .serving)
        try cluster.verify(keys: 40)
    }

    @Test func `older images that return during a switch stop replicas, and the refusal says what to restart`() throws {
        let (key, images) = (try key(in: try group(on: standby[1])), try coldImages())
        try cluster.put(key, "new", at: main[0])
        try cluster.run(for: .seconds(3))
        #expect(try refusalOfSwitch() == nil)
        try cluster.run(for: .seconds(1))
        try returnUnseen(from: images)
        for leader in main + main { try cluster.lead(.controller, at: leader) }
        cluster.heal()
        try cluster.run(for: .seconds(5))
        cluster.lose(main)
        #expect(try cluster.previewRecovery(at: standby[0]).detail.contains("First restart nodes 4, 5"))
        for id in standby { cluster.restart(id) }
        try cluster.run(for: .seconds(3))
        #expect(try valueAfterTakeover(of: key) == "new")
    }

    @Test func `a standby node from an older image of its own disk is not called consistent`() throws {
        let (image, key) = (cluster.disk(of: standby[1]).copy(), try key(in: try group(on: standby[1])))
        try cluster.put(key, "new", at: main[0])
        try cluster.run(for: .seconds(4))
        cluster.lose(main + [standby[1]])
        try cluster.startAgain([standby[1]], from: [standby[1]: image])
        try cluster.run(for: .seconds(4))
        let preview = try cluster.previewRecovery(at: standby[0])
        #expect(preview.standbyInconsistency?.contains("older disk image") == true, "\(preview)")
    }
}
