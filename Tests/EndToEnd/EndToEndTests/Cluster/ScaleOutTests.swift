import Foundation
import KVClient
import KVTestSupport
import Testing

extension EndToEnd {
    @Suite struct `a cluster that scales out` {
        @Test(.thorough) func `grows, restarts, repairs a dead host and retires another, and no request fails`() throws
        {
            try TestCluster.run(settings: ["cluster.shards=10", "placement.repair_after=5s"]) { cluster in
                let records = (1_000..<2_000).map { "record-\($0)\tvalue \($0)\n" }.joined()
                try cluster.kvctl("import", "-", input: Array(records.utf8)).successfulText()
                let load = ClientLoad(users: 2, ports: cluster.nodes.map(\.resp), httpPorts: cluster.nodes.map(\.http))
                do {
                    defer { load.stop() }
                    try withoutRetries(at: [1, 2, 3], cluster) {
                        for id in [4, 5] { try cluster.add(id) }
                        try cluster.expectThreeReplicas(on: [1, 2, 3, 4, 5])
                    }
                    try cluster.roll(cluster.restartCommand).successfulText()

                    try cluster.script("kill", "2")
                    try cluster.expectThreeReplicas(on: [1, 3, 4, 5])
                    // Node 2 comes back with stale replicas, which the cluster has replaced in the meantime.
                    try cluster.script("start", "2")
                    try cluster.expectThreeReplicas(on: [1, 2, 3, 4, 5])

                    try withoutRetries(at: [2, 3, 4, 5], cluster) {
                        try cluster.kvctl("member", "remove", "1", "--wait").successfulText()
                        try cluster.expectThreeReplicas(on: [2, 3, 4, 5])
                    }
                }
                #expect(load.failures == [] && load.requests > 100)
                #expect(try cluster.kvctl("export", "--format", "tsv", node: 5).successfulText().contains(records))
                try cluster.expectEqualReplicas(askingNode: 5)
            }
        }

        /// Expects that `change` goes unnoticed even by clients that never repeat a request.
        private func withoutRetries(at ids: [Int], _ cluster: TestCluster, _ change: () throws -> Void) throws {
            let load = Load(clients: 2, ports: try ids.map { try cluster.node($0).resp })
            let outcome = Result(catching: change)
            let written = load.stop()
            try outcome.get()
            #expect(load.failures == [] && !written.isEmpty)
            // Delete the keys, because the next `Load` expects to start without them.
            let connection = try RESPConnection(port: cluster.node(ids[0]).resp)
            for (key, value) in written { try #require(try connection.ask("GETDEL", key) == .text(value)) }
        }
    }
}
