import KVAdminModel
import KVBase
import KVController
import KVNode
import KVNodeCore
import KVRequests
import KVSimulation
import KVTestSupport
import Testing

@testable import KVClusterSimulation

struct UpgradeTests {
    private let one = NodeID(1)
    private let two = NodeID(2)
    private let three = NodeID(3)

    /// Three nodes of a release that supports only level 3, with some keys.
    private func oldCluster() throws -> ScriptedCluster {
        let plain = try ScriptedCluster.plain(seed: 5, isStarted: false) { $0.diskBytes = 3 << 20 }
        for id in plain.founders {
            plain.configure(id) { $0.imitateRelease(supporting: 3) }
            plain.start(id)
        }
        try plain.run(for: .seconds(3))
        try plain.write(keys: 10)
        try plain.run(for: .seconds(1))
        try #require(plain.state.featureLevel == 3)
        return plain
    }

    @Test func `clients see one history while the nodes are upgraded`() throws {
        var options = SimulationOptions()
        options.upgrades = true
        #expect(try Seeds.run(1...4, options).runs == 4)
    }

    @Test func `a running node of an outdated release keeps the level down, and the error names it`() throws {
        let plain = try oldCluster()
        plain.upgrade([one, two])
        try plain.run(for: .seconds(10))
        let refusal = #expect(throws: ServiceError.self) { try plain.put("k", "v", at: one) }
        #expect(refusal?.message.hasSuffix("First stop or upgrade node 3, whose release is too old") == true)
        #expect(throws: ServiceError.self) { try plain.get("data-1", at: one, .stale) }
        #expect(try plain.state.featureLevel == 3 && !plain.node(one).isReady)

        plain.kill([three])
        try plain.wait("the level rises", seconds: 8) { plain.state.featureLevel == 14 }
        #expect(try plain.get("k", at: two) == nil)
        try plain.verify(keys: 10)
    }

    @Test func `a write waits for the level instead of failing`() throws {
        let plain = try oldCluster()
        for id in plain.founders { plain.configure(id) { $0.leaderWaitNanoseconds = 4_000_000_000 } }
        plain.upgrade(plain.founders)
        try plain.put("k", "v", at: two)
        #expect(try plain.node(two).clusterFeatureLevel == 14)
    }

    @Test func `the level rises on full disks`() throws {
        let plain = try oldCluster()
        #expect(try FillingClient(plain).fill(prefix: "filler-") > 100)
        for disk in plain.founders.map(plain.disk) { disk.faults.capacityBytes = disk.usedBytes }
        plain.upgrade(plain.founders)
        try plain.wait("the level rises", seconds: 10) { plain.state.featureLevel == 14 }
        try plain.run(for: .seconds(1))
        #expect(try plain.get("data-1", at: two)?.hasPrefix("1:") == true)
    }

    @Test func `a lone survivor refuses keys, and can be recovered`() throws {
        let plain = try oldCluster()
        plain.lose([two, three])
        plain.upgrade([one])
        try plain.run(for: .seconds(3))
        #expect(throws: ServiceError.self) { try plain.get("data-1", at: one, .stale) }
        #expect(try plain.finishRecovery(plain.previewRecovery(at: one), at: [one]).stage == .serving)
        #expect(try plain.node(one).clusterFeatureLevel == 14)
        try plain.verify(keys: 10)
    }

    @Test func `a standby without its main site can take over`() throws {
        let standby = [NodeID(4), NodeID(5)]
        let sites = try ScriptedCluster.withStandby(seed: 1, standbyNodes: 2, spares: 0, groups: 2) {
            $0.imitateRelease(supporting: 13)
        }
        try sites.write(keys: 20)
        try sites.run(for: .seconds(4))
        sites.lose([one, two, three])
        sites.upgrade(standby)
        try sites.run(for: .seconds(3))
        #expect(try sites.node(standby[0]).clusterFeatureLevel == 13)
        #expect(try sites.finishRecovery(sites.previewRecovery(at: standby[0]), at: standby).stage == .serving)
        try sites.verify(keys: 20)
    }

    @Test func `only an operator raises the level above the floor, and this release then refuses the data`() throws {
        let plain = try ScriptedCluster.plain(seed: 5)
        func restart(_ id: NodeID, supporting level: UInt32) throws {
            plain.crash(id, .keepAll)
            plain.configure(id) { $0.featureLevel = level }
            plain.start(id)
            try plain.run(for: .seconds(3))
        }
        func finish() throws -> Bool { try plain.order { $0.finishUpgrade(completion: $1) } }
        #expect(try !finish())
        for id in [one, three] { try restart(id, supporting: 15) }
        #expect(#expect(throws: ServiceError.self) { try finish() }?.message.hasPrefix("node 2 runs a version") == true)
        try restart(two, supporting: 15)
        try plain.write(keys: 10)
        #expect(plain.state.featureLevel == 14)
        #expect(try finish() && !finish() && plain.state.featureLevel == 15)

        try plain.run(for: .seconds(1))
        try restart(three, supporting: 14)
        let refusal = try #require(plain.refusal(of: three))
        #expect(refusal.contains("the cluster uses feature level 15, this version supports 14: run a newer version"))
    }
}
