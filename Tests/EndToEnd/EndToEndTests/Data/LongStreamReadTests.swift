import Foundation
import KVHistoryClient
import KVTestSupport
import Testing

extension EndToEnd {
    @Suite struct `long replies of streams` {
        /// Adds entries of 1 MB each.
        private static let fill =
            "for _, key in ipairs(KEYS) do for id = 1, ARGV[1] do redis.call('xadd', key, '*', 'f', ('v'):rep(1e6)) end end"

        /// The number of entries of each stream in a reply.
        private func counts(_ answer: RESPConnection.Answer) -> [Int] {
            guard case .list(let streams) = answer else { return [-1] }
            return streams.map { stream in
                guard case .list(let parts) = stream, case .list(let entries)? = parts.last else { return -1 }
                return entries.count
            }
        }

        @Test func `XREAD returns all entries, in any slots and also after blocking`() throws {
            try TestCluster.run(nodes: 1, settings: ["limits.atomic_bytes=16MiB"]) { cluster in
                let client = try RESPConnection(port: cluster.node(1).resp, within: 60)
                for key in ["{t}a", "{t}b", "c"] { _ = try client.ask("EVAL", Self.fill, "1", key, "10") }
                for (line, expected) in [
                    ("STREAMS {t}a 0", [10]), ("STREAMS {t}a {t}none {t}b 0 0 0", [10, 10]),
                    ("BLOCK 0 COUNT 9 STREAMS {t}a {t}b 0 0", [9, 9]),
                    ("STREAMS c none {t}a {t}b 0 0 0 +", [10, 10, 1]),
                    ("BLOCK 0 COUNT 9 STREAMS {t}a {t}b c 0 $ 0", [9, 9]),
                ] {
                    let words = ("XREAD " + line).split(separator: " ").map { Array($0.utf8) }
                    #expect(counts(try client.ask(words)) == expected, "\(line)")
                }
                #expect(
                    try client.ask("EVAL", "return #redis.call('xread', 'streams', 'c', 0)[1][2]", "1", "c")
                        == .number(10)
                )
            }
        }

        @Test func `XREADGROUP returns all new and all pending entries`() throws {
            try TestCluster.run(nodes: 1) { cluster in
                let client = try RESPConnection(port: cluster.node(1).resp, within: 60)
                _ = try client.ask("EVAL", Self.fill, "1", "s", "10")
                _ = try client.ask("XGROUP", "CREATE", "s", "g", "0")
                #expect(counts(try client.ask("XREADGROUP", "GROUP", "g", "c", "STREAMS", "s", ">")) == [10])
                #expect(
                    counts(try client.ask("XREADGROUP", "GROUP", "g", "c", "COUNT", "10", "STREAMS", "s", "0")) == [10]
                )
            }
        }
    }
}
