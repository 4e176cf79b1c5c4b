import Foundation
import KVClient
import KVTestSupport
import Testing

extension EndToEnd {
    /// Every release must open all data that earlier releases stored.
    struct `the data of earlier releases` {
        static let archives = StoredArchive.all(in: "stored")
        static let needsArchives = StoredArchive.needed(in: "stored")

        /// The archive of the last release without placement.
        static let unplaced = archives.filter { $0.lastPathComponent.hasPrefix("9ff628d") }

        @Test(.thorough, needsArchives, arguments: unplaced, [3, 4])
        func `is converted to placement without sending data`(_ file: URL, nodes count: Int) throws {
            try StoredArchive.unpack(file, nodeCount: 3) { archive in
                let expected = try Data(contentsOf: archive.folder.file("expected.jsonl"))
                try TestCluster.run { cluster in
                    cluster.killAll()
                    for node in cluster.nodes {
                        try FileManager.default.removeItem(atPath: node.data)
                        let stored = archive.folder.file("n\(node.id)")
                        try FileManager.default.moveItem(atPath: stored.path, toPath: node.data)
                    }
                    try Self.start(cluster)
                    if count == 4 { try cluster.add(4) }
                    try Self.waitForEqualReplicas(cluster)
                    try Self.endpoints(cluster.nodes).kvctl("placement", "on", "--dry-run").successfulText()
                    let old = try cluster.waitForRest()
                    #expect(!old.isEnabled && old.groups.allSatisfy { $0.nodes.count == count })
                    // Node 4 has received snapshots.
                    try Self.waitForFreshMetrics(cluster)
                    let sentBefore = cluster.nodes.map { metric("kv_snapshot_sent_bytes_total", of: $0) }

                    try Self.endpoints(cluster.nodes).kvctl("placement", "on", "--replicas", "3", "--wait")
                        .successfulText()
                    #expect(try cluster.waitForRest().isEnabled)
                    try cluster.expectThreeReplicas(on: Array(1...count))
                    try Self.waitForFreshMetrics(cluster)
                    for (node, sent) in zip(cluster.nodes, sentBefore) {
                        #expect(metric("kv_snapshot_sent_bytes_total", of: node) == sent, "\(cluster.log(node.id))")
                    }
                    cluster.killAll()
                    try Self.start(cluster)
                    #expect(try Self.endpoints([cluster.node(count)]).export() == expected)
                    try cluster.expectEqualReplicas(askingNode: count)
                }
            }
        }

        @Test(.thorough, needsArchives, arguments: archives)
        func `opens with every key, also after splits and a compaction, and so does its backup`(_ file: URL) throws {
            try StoredArchive.unpack(file, nodeCount: 3) { archive in
                let expected = try Data(contentsOf: archive.folder.file("expected.jsonl"))
                try archive.serveData { endpoints in
                    let exported = try endpoints.export()
                    #expect(exported == expected)
                    try endpoints.splitShards()
                    let split = try endpoints.export()
                    #expect(split == expected)
                }
                try archive.serveData { endpoints in
                    let reopened = try endpoints.export()
                    #expect(reopened == expected)
                    try endpoints.convert()
                    let converted = try endpoints.export()
                    #expect(converted == expected)
                }
                try archive.serveBackup(nodeCount: 1) { endpoints in
                    let restored = try endpoints.export()
                    #expect(restored == expected)
                    try endpoints.convert()
                    let converted = try endpoints.export()
                    #expect(converted == expected)
                }
            }
        }

        private static func endpoints(_ nodes: [TestCluster.Node]) -> StoredArchive.Endpoints {
            StoredArchive.Endpoints(resp: nodes.map(\.resp), http: nodes.map(\.http))
        }

        /// Starts all nodes, and waits until the cluster is healthy.
        private static func start(_ cluster: TestCluster) throws {
            let seconds = StoredArchive.waitSecondsMax
            try cluster.script("start", "--timeout", "\(Int(seconds))", within: 2 * seconds)
            try waitForSuccess(of: "status", cluster)
        }

        private static func waitForEqualReplicas(_ cluster: TestCluster) throws {
            try waitForSuccess(of: "digest", cluster)
        }

        private static func waitForSuccess(of command: String, _ cluster: TestCluster) throws {
            let all = endpoints(cluster.nodes)
            if try Poll.until(StoredArchive.waitSecondsMax, { try all.kvctl(command).code == 0 }) { return }
            try all.kvctl(command).successfulText()
        }

        /// Waits until every node reports metrics that were collected after this call began.
        ///
        /// Nodes collect metrics about once a second. Heartbeats keep raising the sent-bytes counter, so each new value
        /// marks a collection. The first new value may come from a collection already in progress, so wait for a second
        /// value.
        private static func waitForFreshMetrics(_ cluster: TestCluster) throws {
            var counts = cluster.nodes.map { _ in Set<Double>() }
            let areFresh = Poll.until(StoredArchive.waitSecondsMax) {
                for (index, node) in cluster.nodes.enumerated() {
                    let series = #"kv_peer_sent_bytes_total{peer="\#(node.id == 1 ? 2 : 1)"}"#
                    if let bytes = metric(series, of: node) { counts[index].insert(bytes) }
                }
                return counts.allSatisfy { $0.count > 2 }
            }
            try #require(areFresh, "bytes sent to a peer, by node: \(counts)")
        }
    }
}
