import Foundation
import KVHistoryClient
import KVTestSupport
import Synchronization
import Testing

extension EndToEnd {
    @Suite struct `short requests with large results` {
        private static let megabyte = String(repeating: "v", count: 1_000_000)

        /// Runs `load` on a node with a 256 MiB memory limit, and checks that peak memory stays below 384 MiB.
        private func run(_ load: (_ port: Int, RESPConnection) throws -> Void) throws {
            let settings = ["memory.limit=256MiB", "request.timeout=60s"]
            try TestCluster.run(nodes: 1, settings: settings) { cluster in
                let port = cluster.nodes[0].resp
                try load(port, try RESPConnection(port: port, within: 120))
                #expect(try cluster.reading(1).residentBytesPeak < 384 << 20)
            }
        }

        /// Sends the commands in one write, so that they reach the node together.
        private func send(_ commands: [[String]], _ connection: RESPConnection) throws {
            let encoded = commands.map { "*\($0.count)\r\n" + $0.map { "$\($0.utf8.count)\r\n\($0)\r\n" }.joined() }
            try connection.socket.send(Array(encoded.joined().utf8))
        }

        /// Runs the closure on one thread per client, and counts the clients for which the closure returns true.
        private func count(
            ofClients clients: Int,
            port: Int,
            _ ask: @escaping @Sendable (Int, RESPConnection) throws -> Bool
        ) -> Int {
            let served = Mutex(0)
            let group = DispatchGroup()
            for client in 0..<clients {
                group.enter()
                Thread.detachNewThread {
                    let isServed = try? ask(client, RESPConnection(port: port, within: 120))
                    if isServed == true { served.withLock { $0 += 1 } }
                    group.leave()
                }
            }
            group.wait()
            return served.withLock { $0 }
        }

        @Test(.thorough) func `long replies to writes wait for their reader, and pass a stalled client`() throws {
            try run { port, reader in
                try #require(try reader.ask("RPUSH", "l", Self.megabyte) == .number(1))
                let sorts = Array(repeating: ["SORT", "l", "ALPHA"], count: 600)
                let stalled = try RESPConnection(port: port, within: 120)
                try send(sorts, stalled)
                try send(Array(sorts.prefix(40)), reader)
                let element = RESPConnection.Answer.list([.text(Self.megabyte)])
                #expect(try (0..<40).count { _ in try reader.answer() == element } == 40)
                withExtendedLifetime(stalled) {}
            }
        }

        @Test(.thorough) func `a pipeline cannot hide a large element behind the write that stores it`() throws {
            try run { _, client in
                let sorts = Array(repeating: ["SORT", "l", "ALPHA"], count: 800)
                try send([["RPUSH", "l", String(Self.megabyte.prefix(500_000))]] + sorts, client)
                #expect(try client.answer() == .number(1))
                #expect(try client.answer() == .list([.text(String(Self.megabyte.prefix(500_000)))]))
            }
        }

        @Test(.thorough) func `pipelined copies of a large collection all succeed`() throws {
            try run { _, client in
                for _ in 0..<8 { _ = try client.ask("RPUSH", "{t}", Self.megabyte) }
                try send((0..<10).map { ["COPY", "{t}", "{t}\($0)"] }, client)
                #expect(try (0..<10).map { _ in try client.answer() } == Array(repeating: .number(1), count: 10))
            }
        }

        @Test(.thorough) func `a script whose answer has to wait takes effect once`() throws {
            try run { port, client in
                _ = try client.ask("SET", "value", Self.megabyte)
                let script = "redis.call('RPUSH', KEYS[1], 1) return redis.call('GET', KEYS[2]):rep(4)"
                let answer = RESPConnection.Answer.text(String(repeating: Self.megabyte, count: 4))
                let served = count(ofClients: 30, port: port) {
                    try $1.ask("EVAL", script, "2", "runs", "value") == answer
                }
                #expect(served == 30)
                #expect(try client.ask("LLEN", "runs") == .number(30))
            }
        }

        @Test(.thorough) func `a script may name more large values than memory holds`() throws {
            try run { _, client in
                let keys = (0..<100).map { "{t}\($0)" }
                for key in keys { _ = try client.ask("SETRANGE", key, "4000000", "x") }
                let words = ["EVAL", "return redis.call('STRLEN', KEYS[1])", "100"] + keys
                #expect(try client.ask(words.map { Array($0.utf8) }) == .number(4_000_001))
            }
        }

        @Test(.thorough) func `large sorts take turns`() throws {
            try run { port, client in
                for number in 0..<110 { _ = try client.ask("RPUSH", "l", "\(number)" + Self.megabyte) }
                let first = RESPConnection.Answer.list([.text("0" + Self.megabyte)])
                let served = count(ofClients: 4, port: port) {
                    try $1.ask("SORT_RO", "l", "ALPHA", "LIMIT", "0", "1") == first
                }
                #expect(served == 4)
            }
        }
    }
}
