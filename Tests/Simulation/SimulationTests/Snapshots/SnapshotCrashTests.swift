import KVBase
import KVNode
import KVSimulation
import KVTestSupport
import Testing

@testable import KVClusterSimulation

struct SnapshotCrashTests {
    @Test(.thorough)
    func `a follower whose power goes while it takes a snapshot in has it whole afterwards, or as it was`() throws {
        let plain = try ScriptedCluster.plain(seed: Seeds.firstNew)
        let cluster = plain.cluster
        var (crashes, installed) = (0, 0)
        // Crash in every fourth operation. The first operation depends on the seed, which grows by 1,000 each day, so
        // the selection changes daily.
        let first = 1 + Int((Seeds.firstNew + Seeds.firstNew / 1_000) % 4)
        for operation in stride(from: first, to: 160, by: 4) {
            let host = cluster.host(try plain.follower())
            let clients = plain.startStringClients(cluster.options.clients)
            let last = host.node?.logs.last?.lastIndex ?? 0
            plain.crash(host.id, .keepAll)
            let others = plain.runningNodes
            try reach("the log goes on past what a follower has", in: plain) {
                others.allSatisfy { $0.firstIndexes.last ?? 0 > last + 1 }
            }
            plain.start(host.id)
            var hasCrashed = false
            cluster.losePower(host, inOperation: operation) {
                hasCrashed = true
                cluster.start(host)
            }
            try reach("node \(host.id) follows again after a crash in operation \(operation)", in: plain) {
                guard let node = host.node, node.isReady, let own = node.appliedIndexes.last else { return false }
                return own + 200 > others.compactMap(\.appliedIndexes.last).max() ?? .max
            }
            if hasCrashed { crashes += 1 }
            // Cancel the power loss if it has not happened yet.
            host.disk.observer = nil
            host.disk.faults.crashAt = nil
            installed += Int(host.node?.storageCounters.snapshotsInstalled ?? 0)
            for client in clients { client.isStopped = true }
            // Wait until the leader stops retaining the log for the installed snapshot.
            try plain.run(for: .seconds(32))
        }
        #expect(crashes > 20)
        #expect(installed > 20)

        try reach("all come to rest", in: plain) {
            let applied = cluster.hosts.map { $0.node?.appliedIndexes ?? [] }
            return applied.allSatisfy { $0 == applied[0] && !$0.isEmpty }
        }
        try plain.run(for: .seconds(2))
        let digests = try plain.founders.map { try digest(of: $0, in: plain) }
        #expect(digests.allSatisfy { $0 == digests[0] }, "\(digests)")
        try plain.checkStringClients()
    }

    private func reach(_ goal: String, in plain: ScriptedCluster, _ condition: () -> Bool) throws {
        let isReached = try plain.run(for: .seconds(20), inStepsOf: .milliseconds(100), until: condition)
        try #require(isReached, "\(goal)\n\(plain.watch.summary)")
    }

    private func digest(of id: NodeID, in plain: ScriptedCluster) throws -> [String] {
        let shards = Captured<[String]?>(nil)
        try plain.node(id).digest { result in
            shards.value = try? result.get().map { "\($0.group) \($0.shard) \($0.keys) \($0.hash)" }
        }
        try plain.run(for: .seconds(5))
        return try #require(shards.value, "node \(id) gives no digest")
    }
}
