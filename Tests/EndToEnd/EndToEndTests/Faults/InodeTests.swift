import Foundation
import KVTestSupport
import Testing

extension EndToEnd {
    @Suite(.enabled(if: SmallDisk.canBeMade, "only the superuser can mount a small disk"))
    struct `a disk without inodes` {
        private typealias FullDisk = `a full disk`

        @Test(.thorough, arguments: [false, true])
        func `says so, and takes writes again each time that 50 files are freed`(_ restarts: Bool) throws {
            try TestCluster.run(nodes: 1, settings: FullDisk.settings, diskBytes: 256 << 20) { cluster in
                let node = cluster.nodes[0]
                var acknowledged = FullDisk.Acknowledged()
                var files: [URL] = []
                for round in 1...3 {
                    try write(50, &acknowledged, node)
                    files += try exhaustInodes(node)
                    #expect(Poll.until(30) { cluster.log(1).contains("out of inodes") })
                    if restarts {
                        cluster.killAll()
                        try cluster.script("start")
                    }
                    for _ in 0..<50 { try FileManager.default.removeItem(at: files.removeLast()) }
                    try expectRecovery(node, round)
                }
                try acknowledged.expect(RESPConnection(port: node.resp, within: 30), "at the end")
            }
        }

        @Test(.thorough, arguments: [false, true])
        func `takes writes again each time that the keys are deleted`(_ clears: Bool) throws {
            try TestCluster.run(nodes: 1, settings: FullDisk.settings, diskBytes: 256 << 20) { cluster in
                let node = cluster.nodes[0]
                for round in 1...2 {
                    var acknowledged = FullDisk.Acknowledged()
                    let connection = try RESPConnection(port: node.resp, within: 30)
                    // In the second round the node may use up the freed inodes itself.
                    for _ in 0..<400 { _ = try acknowledged.write(connection) }
                    _ = try exhaustInodes(node)
                    if clears {
                        #expect(try connection.ask("FLUSHALL") == .ok)
                    } else {
                        for key in acknowledged.values.keys { #expect(try connection.ask("DEL", key) == .number(1)) }
                    }
                    try expectRecovery(node, round)
                    // Compact now. Otherwise leftover tombstones would free inodes before the next round can observe
                    // the shortage.
                    if round == 1 { _ = try cluster.kvctl("compact") }
                }
            }
        }

        private func write(_ count: Int, _ acknowledged: inout FullDisk.Acknowledged, _ node: TestCluster.Node) throws {
            let connection = try RESPConnection(port: node.resp, within: 30)
            for _ in 0..<count { #expect(try acknowledged.write(connection) == .ok) }
        }

        /// Uses up all free inodes, as another program might, and expects the node's error message to name that cause.
        private func exhaustInodes(_ node: TestCluster.Node) throws -> [URL] {
            let files = try SmallDisk.takeInodes(node.data)
            let connection = try RESPConnection(port: node.resp, within: 30)
            var refusal = ""
            _ = try Poll.until(30) {
                if case .error(let text) = try connection.ask("SET", "probe", "1") { refusal = text }
                return refusal.hasPrefix("DISKFULL ")
            }
            #expect(refusal.contains("out of inodes"))
            let alarms = try FullDisk.alarms(node)
            #expect(alarms.contains("out of inodes") && !alarms.contains("disk is full"))
            return files
        }

        private func expectRecovery(_ node: TestCluster.Node, _ round: Int) throws {
            let connection = try RESPConnection(port: node.resp, within: 30)
            let hasResumed = try Poll.until(30) {
                try !FullDisk.alarms(node).contains("inodes") && connection.ask("SET", "probe", "2") == .ok
            }
            try #require(hasResumed, "round \(round)")
        }
    }
}
