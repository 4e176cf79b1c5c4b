import KVBase
import KVSimulation
import KVTestSupport
import Testing

@testable import KVClusterSimulation

/// All nodes lose power while writing, and one never returns (docs/design/core.md, "Torn tails").
struct PowerLossTests {
    @Test(.thorough)
    func `two of three nodes go on after a power loss of all, with torn logs and all that was acknowledged`()
        throws
    {
        var tornTails = 0
        for seed in Seeds.new(10) { tornTails += try survivePowerLoss(seed: seed, dataDirectory: "data") }
        #expect(tornTails > 0)
    }

    @Test(.thorough)
    func `a power loss of all soon after the first start leaves the data where its parent folders were new`()
        throws
    {
        for seed in Seeds.new(5) { _ = try survivePowerLoss(seed: seed, dataDirectory: "srv/kv/data") }
    }

    /// Checks that two nodes resume with all acknowledged writes, and returns how many logs had a torn tail.
    private func survivePowerLoss(seed: UInt64, dataDirectory: String) throws -> Int {
        let plain = try ScriptedCluster.plain(seed: seed) { $0.dataDirectory = dataDirectory }
        let (cluster, random) = (plain.cluster, plain.world.randomness.split())
        let clients = plain.startStringClients(cluster.options.clients)
        try plain.run(for: .milliseconds(300 + random.below(700)))
        for host in cluster.hosts { cluster.losePower(host, inOperation: 1 + random.below(4)) {} }
        try plain.run(for: .milliseconds(500))
        for id in plain.running { plain.crash(id) }
        let lost = plain.founders[random.below(3)]
        for id in plain.founders where id != lost { plain.start(id) }

        let servedBefore = clients.map(\.ok).reduce(0, +)
        // Clients first wait up to six seconds for their earlier requests.
        try plain.run(for: .seconds(12))
        let served = clients.map(\.ok).reduce(0, +) - servedBefore
        try #require(served > 0, "seed \(seed): two of three do not go on\n\(plain.watch.summary)")
        for client in clients { client.isStopped = true }
        try plain.run(for: .seconds(2))
        try plain.checkStringClients()
        return cluster.tornTails
    }
}
