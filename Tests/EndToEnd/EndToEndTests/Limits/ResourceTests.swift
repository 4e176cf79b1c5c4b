import Foundation
import KVHistoryClient
import KVTestSupport
import Testing

extension EndToEnd {
    @Suite struct `memory and processors` {
        /// Sends all commands before it reads their answers.
        private func pipeline(_ commands: [[String]], _ connection: RESPConnection) throws -> [RESPConnection.Answer] {
            for command in commands { try connection.send(command.map { Array($0.utf8) }) }
            return try commands.map { _ in try connection.answer() }
        }

        @Test(.thorough) func `a node keeps to its memory limit with more data than that, and with clients that hoard`()
            throws
        {
            let limit = 256 << 20
            try TestCluster.run(nodes: 1, settings: ["memory.limit=256MiB"]) { cluster in
                let node = cluster.nodes[0]
                let connection = try RESPConnection(port: node.resp, within: 60)
                let value = String(repeating: "v", count: 30_000)
                let chunks = stride(from: 0, to: 15_000, by: 100).map { ($0..<$0 + 100).map { "key\($0)" } }
                var peak = 0
                for keys in chunks {
                    try #require(try pipeline(keys.map { ["SET", $0, value] }, connection).allSatisfy { $0 == .ok })
                    peak = max(peak, try cluster.reading(1).residentBytes)
                }
                #expect(peak < limit)
                for keys in chunks {
                    try #require(try pipeline(keys.map { ["GET", $0] }, connection).allSatisfy { $0 == .text(value) })
                }
                #expect(try Poll.until(20) { try cluster.reading(1).residentBytes < limit })
                #expect(Poll.until(20) { metric("kv_block_cache_bytes", of: node) ?? 0 > Double(32 << 20) })

                let large = String(repeating: "v", count: 700_000)
                let idle = try (0..<250).map { _ in
                    let connection = try RESPConnection(port: node.resp, within: 60)
                    try #require(try connection.ask("SET", "large", large) == .ok)
                    return connection
                }
                #expect(try Poll.until(20) { try cluster.reading(1).residentBytes < limit })
                withExtendedLifetime(idle) {}

                let unfinished =
                    Array("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$4000000\r\n".utf8) + [UInt8](repeating: 1, count: 3_900_000)
                let crowd = ConnectionCrowd(100, port: node.resp) { _ in unfinished }
                #expect(Poll.until(20) { crowd.answeredCount >= 80 })
                #expect(try Poll.until(20) { try cluster.reading(1).residentBytes < limit })
                #expect(try connection.ask("GET", "key0") == .text(value))
            }
        }

        @Test func `two groups work on two loops`() throws {
            try TestCluster.run(nodes: 1, settings: ["threads.group_loops=2", "placement.replicas=all"]) { cluster in
                let node = cluster.nodes[0]
                try cluster.change("group", "add")
                try cluster.change("shard", "join", "2", "--wait", "--wait-timeout", "60s")
                let connection = try RESPConnection(port: node.resp, within: 60)
                let keys = (0..<500).map { "counter\($0)" }
                var round: Int64 = 0
                let hasSecondLoopWorked = try Poll.eagerly(60) {
                    round += 1
                    let counted = try pipeline(keys.map { ["INCR", $0] }, connection)
                    try #require(counted.allSatisfy { $0 == .number(round) })
                    let read = try connection.ask((["MGET"] + keys).map { Array($0.utf8) })
                    try #require(read == .list(keys.map { _ in .text("\(round)") }))
                    return metric("kv_loop_jobs_total{loop=\"1\"}", of: node) ?? 0 >= 10
                }
                #expect(hasSecondLoopWorked)
                #expect(Set([1, 2].map { metric("kv_group_loop{group=\"\($0)\"}", of: node) }) == [0, 1])
            }
        }
    }
}
