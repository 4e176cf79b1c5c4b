import Foundation
import KVTestSupport
import Testing

extension EndToEnd {
    /// The programs that read the change stream: kvctl and the examples.
    @Suite struct `consumers of changes` {
        @Test(.thorough) func `a follower keeps two clusters alike through a flush, its own death and a gap`() throws {
            try withTwoClusters { from, to, source, target in
                let words = ["import", "--from", "kv://127.0.0.1:\(try from.node(1).http)", "--follow", "--resume"]
                func follow(_ body: (BackgroundProgram) throws -> Void) throws {
                    let follower = try BackgroundProgram(
                        Programs.kvctl,
                        words,
                        environment: to.environment,
                        in: to.folder
                    )
                    defer { follower.kill() }
                    try follower.wait(for: "following changes")
                    try body(follower)
                }
                func finish(_ follower: BackgroundProgram) throws {
                    follower.signal(SIGINT)
                    #expect(try follower.exitCode() == 0, "\(follower.text)")
                    for database in [0, 5] {
                        #expect(try target.contents(database: database) == source.contents(database: database))
                    }
                }
                var step = 0
                // Write enough keys that listing them takes two pages.
                try source.run("MSET " + (0..<1_100).map { "many\($0) v" }.joined(separator: " "))
                try source.fill()
                try follow { _ in for _ in 0..<5 { try source.change(&step) } }
                try source.run("SELECT 5", "SET flushed v", "FLUSHDB", "SET kept v", "SELECT 0")
                try follow { follower in
                    for _ in 0..<10 { try source.change(&step) }
                    try source.run("SET brief v PX 1", "RPUSH long last", "PERSIST text3")
                    try finish(follower)
                }

                try from.kvctl("changes", "off").successfulText()
                try source.run("DEL any0 many0 many500 many999 zset600", "SET added v")
                try from.kvctl("changes", "keep").successfulText()
                try follow { follower in
                    try follower.wait { $0.ranges(of: "following changes").count == 2 }
                    try finish(follower)
                }
            }
        }

        @Test func `an import deletes the target's own keys only if it is told to`() throws {
            try withTwoClusters { from, to, source, target in
                let address = "kv://127.0.0.1:\(try from.node(1).http)"
                let state = to.folder.file("state").path
                try source.run("SET theirs v")
                try target.run("SET ours v")
                let refused = try to.kvctl("import", "--from", address, "--follow", "--state-file", state)
                #expect(refused.code == 1 && refused.errors.contains("--delete-others"), "\(refused.everything)")
                let itself = try from.kvctl("import", "--from", address)
                #expect(itself.code == 2 && itself.errors.contains("that you import into"), "\(itself.everything)")
                try to.kvctl("import", "--from", address).successfulText()
                #expect(try target.contents().keys.sorted() == ["ours", "theirs"])
                try to.kvctl("import", "--from", address, "--delete-others").successfulText()
                #expect(try target.contents().keys.sorted() == ["theirs"])
            }
        }

        @Test(.thorough, .needs("openssl", "curl"))
        func `a secured source has its own login and certificates`() throws {
            try SecureCluster.run { from in
                try from.kvctl(["put", "secret", "v"]).successfulText()
                try TestCluster.run(nodes: 1) { to in
                    let (address, ca) = ("kv://127.0.0.1:\(from.nodes[0].http)", from.authority)
                    let unauthenticated = try to.kvctl("import", "--from", address, "--from-ca", ca)
                    #expect(
                        unauthenticated.code == 8 && unauthenticated.errors.contains("--from-user"),
                        "\(unauthenticated.everything)"
                    )
                    let login = from.folder.file("certs/administrator").path
                    try to.kvctl("import", "--from", address, "--from-ca", ca, "--from-password-file", login)
                        .successfulText()
                    #expect(try to.kvctl("scan").successfulText() == "secret\tv\n")
                }
            }
        }

        @Test(.thorough, .needs("python3"))
        func `the examples work together while programs freeze and die, and a node is killed`() throws {
            try TestCluster.run { cluster in
                try cluster.kvctl("changes", "keep", "--timeout", "30s").successfulText()
                try cluster.kvctl("put", "config/app", #"{"workers":1}"#).successfulText()
                var started: [BackgroundProgram] = []
                defer { for program in started { program.kill() } }
                func start(_ name: String, _ arguments: [String] = []) throws -> [BackgroundProgram] {
                    let script = Programs.root.appending(path: "Examples/Watch/python/\(name).py").path
                    let commands = [
                        [try #require(ForeignClients.systemPython), "-B", script] + arguments.prefix(1),
                        [Programs.watchExamples, name] + arguments.suffix(1),
                    ]
                    let variables = cluster.environment.map { ($0.key.replacing("KVCTL", with: "KV"), $0.value) }
                    for words in commands {
                        let environment = Dictionary(uniqueKeysWithValues: variables)
                        let rest = Array(words.dropFirst())
                        started.append(
                            try BackgroundProgram(words[0], rest, environment: environment, in: cluster.folder)
                        )
                    }
                    return started.suffix(2)
                }
                let (candidates, instances) = (
                    try start("elect", ["py", "swift"]), try start("discover", ["a:1", "b:2"])
                )
                let readers = try start("config")
                for instance in instances { try instance.wait(for: "instances: a:1 b:2\n") }
                for reader in readers { try reader.wait(for: "has 1 workers") }

                // Kill the node that all the programs connect to first.
                try cluster.script("kill", "1")
                for (value, told) in [("{", "is invalid"), (#"{"workers":2}"#, "has 2 workers")] {
                    _ = try cluster.askUntilServed(2, ["SET", "config/app", value])
                    for reader in readers { try reader.wait(for: told) }
                }

                // Freeze each candidate in turn. The other candidate must take over with a higher token.
                try #require(Poll.until(60) { candidates.contains { Self.token(in: $0.text) > 0 } })
                let leader = Self.token(in: candidates[0].text) > Self.token(in: candidates[1].text) ? 0 : 1
                for (frozen, other) in [(leader, 1 - leader), (1 - leader, leader)] {
                    for program in [candidates[frozen], instances[frozen]] { program.signal(SIGSTOP) }
                    try candidates[other].wait { Self.token(in: $0) > Self.token(in: candidates[frozen].text) }
                    try instances[other].wait { $0.hasSuffix("instances: \(["a:1", "b:2"][other])\n") }
                    for program in [candidates[frozen], instances[frozen]] { program.signal(SIGCONT) }
                    try candidates[frozen].wait(for: "no longer leads")
                    try instances[other].wait { $0.hasSuffix("instances: a:1 b:2\n") }
                }
            }
        }

        /// The last leadership token in a candidate's output; 0 if the candidate never led.
        private static func token(in text: String) -> Int {
            text.matches(of: #/token (\d+)\n/#).last.flatMap { Int($0.1) } ?? 0
        }

        @Test func `the checker of chaos runs finds missed, reordered and wrong events`() throws {
            let python = try #require(ForeignClients.systemPython)
            try Command.run(python, ["scripts/lib/watch_history_test.py"]).successfulText()
        }

        /// Starts a source cluster with its change stream on, and a target cluster.
        ///
        /// Passes both clusters to `body`, with a connection to each.
        private func withTwoClusters(
            _ body: (TestCluster, TestCluster, RESPConnection, RESPConnection) throws -> Void
        ) throws {
            try TestCluster.run(nodes: 1) { from in
                try from.kvctl("changes", "keep", "--timeout", "30s").successfulText()
                try TestCluster.run(nodes: 1) { to in
                    let connections = try [from, to].map { try RESPConnection(port: $0.node(1).resp, within: 30) }
                    try body(from, to, connections[0], connections[1])
                }
            }
        }
    }
}
