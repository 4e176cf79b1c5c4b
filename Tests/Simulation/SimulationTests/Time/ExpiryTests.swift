import KVBase
import KVClusterSimulation
import KVNode
import KVReplication
import KVRequests
import Testing

@Suite struct `expiry in a cluster` {
    @Test(arguments: [false, true])
    func `keys are removed within a second after a failover or a restart`(restartsAll: Bool) throws {
        let placed = try ScriptedCluster(seed: 5, nodes: 3, spares: 0)
        var batch = RequestBatch()
        for number in 0..<UInt64(300) {
            // Half of the keys expire while there is no leader.
            let expiry = Expiry.after(milliseconds: number % 2 == 0 ? 300 : 5_000)
            Array("lease-\(number)".utf8).withUnsafeBytes { batch.put($0, $0, tag: number, expiry: expiry) }
        }
        _ = try placed.submit(batch, at: NodeID(1))
        let stopped = restartsAll ? placed.running : [try placed.leader(of: GroupID(1))]
        for id in stopped { placed.crash(id) }
        if restartsAll { for id in stopped { placed.start(id) } }
        for (milliseconds, count) in [(2_000, UInt64(150)), (4_000, 300)] {
            try placed.run(for: .milliseconds(milliseconds))
            for id in placed.running { #expect(try placed.node(id).storageCounters.expiredKeys == count) }
        }
    }
}
