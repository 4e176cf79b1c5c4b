import KVHistoryClient
import KVTestSupport
import Testing

extension EndToEnd {
    @Suite struct `a request at the edge of a limit` {
        @Test func `takes effect whole or not at all, with several groups`() throws {
            try DividedCluster.run(
                nodes: 1,
                settings: LimitEdge.settings,
                isLoaded: false,
                [{ try check(LimitEdge.light, $0.client) }, { try checkOwnErrors($0.client) }]
            )
        }

        @Test(.thorough) func `takes effect whole or not at all, even with much data`() throws {
            try DividedCluster.run(
                nodes: 1,
                settings: LimitEdge.settings,
                isLoaded: false,
                [{ try check(LimitEdge.heavy, $0.client) }]
            )
        }

        @Test(.thorough) func `takes effect whole or not at all through a node without a replica`() throws {
            try TestCluster.run(nodes: 4, settings: LimitEdge.settings + ["placement.divide=never"]) { cluster in
                let holders = try cluster.waitForRest { $0.groups.map(\.nodes.count) == [3] }.groups[0].nodes
                let node = try #require(cluster.nodes.first { !holders.contains("\($0.id)") })
                try check(LimitEdge.light + LimitEdge.heavy, RESPConnection(port: node.resp, within: 150))
            }
        }

        @Test func `is not refused for the pages that an earlier transaction used`() throws {
            func check(_ divided: DividedCluster) throws {
                let elements = String(repeating: " " + String(repeating: "x", count: 3_000), count: 4)
                try divided.expect("MULTI; RPUSH {a}list\(elements); INCR {c}n; EXEC", "[4 1]")
                for index in 0..<4 {
                    let words = ["LSET", "{a}list", "\(index)", String(repeating: "y", count: 400_000)]
                    try #require(try divided.client.ask(words: words).errors == [])
                }
                try divided.expect("MULTI; INCR {a}n; INCR {c}n; EXEC", "[1 2]")
            }
            try DividedCluster.run(nodes: 1, settings: ["limits.atomic_read_bytes=1MiB"], isLoaded: false, [check])
        }

        private func check(_ edges: [LimitEdge], _ client: RESPConnection) throws {
            for edge in edges {
                for path in LimitPath.allCases where edge.paths.contains(path) {
                    let place = "\(edge.name), \(path)"
                    try client.run("DEL {a}k {a}\(String(repeating: "x", count: 97))")
                    for command in edge.preparation { try #require(try client.ask(words: command).errors == []) }
                    let before = try client.ask("MEMORY", "USAGE", "{a}k")

                    let above = try send(edge.command(1), on: path, client)
                    #expect(above.errors.first?.contains(edge.refusal) == true, "\(place): \(above.errors)")
                    #expect(above.increments == 0, "\(place)")
                    #expect(try client.ask("MEMORY", "USAGE", "{a}k") == before, "\(place)")

                    let below = try send(edge.command(0), on: path, client)
                    #expect(below.errors == [] && below.increments == path.increments, "\(place): \(below)")
                }
            }
        }

        /// Expects that the other commands still run after an error that Redis would give too.
        private func checkOwnErrors(_ client: RESPConnection) throws {
            try client.run("SET {a}k text")
            let lines = ["LPUSH {a}k v", "INCR {a}k", "SET {a}k v NOPE", "EXPIRE {a}k 1 NOPE", "LSET {a}none 0 v"]
            for line in lines + ["RENAME {a}none {a}k", "ZADD {a}z NX XX 1 v", "RESTORE {a}new 0 damaged"] {
                for path in LimitPath.allCases {
                    let seen = try send(line.split(separator: " ").map(String.init), on: path, client)
                    #expect(seen.errors.count == 1 && seen.increments == path.increments, "\(line), \(path): \(seen)")
                }
            }
        }

        private func send(
            _ command: [String],
            on path: LimitPath,
            _ client: RESPConnection
        ) throws -> (errors: [String], increments: Int64?) {
            let session = try client.ask("KV.SESSION", "OPEN", "600000", "{a}").plain
            try client.run("SET \(path.witness) 0")
            let commands = path.commands(around: command, stamp: ["KV.SESSION", "DO", session, "1", "1"])
            let errors = try commands.flatMap { try client.ask(words: $0).errors }
            return (errors, Int64(try client.ask("GET", path.witness).plain))
        }
    }
}

extension RESPConnection {
    fileprivate func ask(words: [String]) throws -> Answer { try ask(words.map { Array($0.utf8) }) }
}

extension RESPConnection.Answer {
    /// The errors in the answer, at any depth.
    fileprivate var errors: [String] {
        switch self {
        case .error(let line): [line]
        case .list(let answers): answers.flatMap(\.errors)
        default: []
        }
    }
}
