import Foundation
import KVTestSupport
import Testing

extension EndToEnd {
    @Suite struct `the way back to redis` {
        private static let library = "#!lua name=greetings\nredis.register_function('hi', function() return 7 end)"

        @Test func `an RDB export of two groups is imported again`() throws {
            try withFilledCluster { cluster, client in
                let expected = try snapshot(of: client)
                let file = cluster.folder.file("dump.rdb").path
                let exported = try cluster.kvctl("export", file)
                #expect(exported.code == 0 && exported.errors.contains("1 function library"), "\(exported.everything)")
                let names = try FileManager.default.contentsOfDirectory(atPath: cluster.folder.url.path)
                #expect(names.filter { $0.hasPrefix("dump") } == ["dump.rdb"])
                try client.run("FLUSHALL")
                let imported = try cluster.kvctl("import", file)
                #expect(try snapshot(of: client) == expected, "\(imported.everything)")
            }
        }

        /// The value of `--for` for the redis-server on PATH; nil if there is none, or if it is too old for any export.
        static let target: String? = {
            guard let program = ForeignClients.redisServer,
                let version = try? Command.run(program, ["--version"], within: 30).text,
                let match = version.firstMatch(of: #/v=(\d+)\.(\d+)/#), let major = Int(match.1),
                let minor = Int(match.2)
            else { return nil }
            if version.contains("Valkey") { return major >= 9 ? "valkey-9" : nil }
            return major >= 8 ? "redis-8" : (major, minor) >= (7, 4) ? "redis-7.4" : nil
        }()

        @Test(.thorough, .enabled(if: target != nil, "needs a redis-server of Redis 7.4 or Valkey 9, or a later one"))
        func `a real server loads an RDB export`() throws {
            try withFilledCluster { cluster, client in
                let program = try #require(ForeignClients.redisServer)
                let target = try #require(Self.target)
                let port = try #require(TakenPort.free(1).first)
                _ = try cluster.kvctl("export", "--for", target, cluster.folder.file("dump.rdb").path).successfulText()
                let words = [
                    "--port", "\(port)", "--bind", "127.0.0.1", "--save", "", "--dir", cluster.folder.url.path,
                ]
                let server = try BackgroundProgram(program, words, environment: [:], in: cluster.folder)
                defer { server.kill() }
                try server.wait { $0.contains("Ready to accept") }
                let redis = try RESPConnection(port: port, within: 30)
                #expect(try snapshot(of: redis) == snapshot(of: client))
                #expect(try redis.ask("FCALL", "hi", "0") == .number(7))
            }
        }

        @Test(.thorough, .enabled(if: SmallDisk.canBeMade, "mounting a disk needs root"))
        func `a full disk fails the export, and keeps the earlier file`() throws {
            try withFilledCluster { cluster, client in
                let disk = try SmallDisk(at: cluster.folder.file("small"), bytes: 1 << 20)
                defer { disk.remove() }
                let file = disk.folder.appending(path: "dump.rdb")
                try Data([1]).write(to: file)
                try client.run("SETRANGE large 2000000 x")
                let failed = try cluster.kvctl("export", file.path, "--work-dir", cluster.folder.url.path)
                #expect(failed.code == 1 && failed.errors.contains("no space left"), "\(failed.everything)")
                #expect(try FileManager.default.contentsOfDirectory(atPath: disk.folder.path) == ["dump.rdb"])
                #expect(try Data(contentsOf: file) == Data([1]))
            }
        }

        /// An export downloads like `snapshot save`, whose `--rate` leaves time to kill the node.
        @Test(.thorough) func `a download outlives its node, and its backup is exported offline`() throws {
            try TestCluster.run(nodes: 3) { cluster in
                let value = (0..<20_000).map { (number: UInt32) in String(number &* 2_654_435_761) }.joined()
                for number in 0..<32 {
                    try #require(try cluster.askUntilServed(1, ["SET", "k\(number)", value]) == .ok)
                }
                // kvctl prefers the follower with the lowest id.
                let source = try cluster.leader() == 1 ? 2 : 1
                let words = ["snapshot", "save", cluster.folder.url.path, "--name", "b", "--rate", "1"]
                let job = try BackgroundProgram(
                    Programs.kvctl,
                    words,
                    environment: cluster.environment,
                    in: cluster.folder
                )
                defer { job.kill() }
                try #require(
                    Poll.until(30) {
                        FileManager.default.fileExists(atPath: cluster.folder.file("b.partial/data/1").path)
                    }
                )
                try cluster.signal(source, SIGKILL)
                #expect(try job.exitCode() == 0 && !job.text.contains("node \(source)"), "\(job.text)")
                cluster.killAll()
                let (backup, file) = (cluster.folder.file("b").path, cluster.folder.file("dump.rdb").path)
                let exported = try cluster.kvctl("export", "--backup", backup, file)
                #expect(exported.code == 0 && exported.errors.hasPrefix("32 keys, "), "\(exported.everything)")
            }
        }

        @Test(.thorough, .needs("openssl", "curl")) func `only an administrator exports a secured cluster`() throws {
            try SecureCluster.run { cluster in
                let file = cluster.folder.file("dump.rdb").path
                _ = try cluster.kvctl(["put", "app/a", "1"]).successfulText()
                _ = try cluster.kvctl(["user", "add", "app", "--grant", "rw:app/"], input: "app-password\n")
                    .successfulText()
                let refused = try cluster.kvctl(["export", file], user: ("app", "app-password"))
                #expect(refused.code == 8 && !FileManager.default.fileExists(atPath: file), "\(refused.everything)")
                let exported = try cluster.kvctl(["export", file])
                #expect(exported.code == 0 && exported.errors.hasPrefix("1 key, "), "\(exported.everything)")
            }
        }

        private func withFilledCluster(_ body: (TestCluster, RESPConnection) throws -> Void) throws {
            try TestCluster.run(nodes: 1, settings: ["cluster.shards=4"]) { cluster in
                _ = try cluster.kvctl("group", "add").successfulText()
                _ = try cluster.kvctl("shard", "join", "2", "--wait").successfulText()
                let client = try RESPConnection(port: cluster.node(1).resp, within: 30)
                try client.fill()
                try client.run("XREADGROUP GROUP g ada STREAMS events >", "PFADD visitors a b c")
                try client.run("HPEXPIREAT hash600 \(RESPConnection.future) FIELDS 1 7.5")
                try client.run("MULTI", "SET a 1", "SET b 2", "EXEC", "SELECT 15", "SET a elsewhere", "SELECT 0")
                try #require(try client.ask("FUNCTION", "LOAD", Self.library).description.contains("greetings"))
                try body(cluster, client)
            }
        }

        private func snapshot(of client: RESPConnection) throws -> [[String: [RESPConnection.Answer]]] {
            let expiries = try client.ask("HPEXPIRETIME", "hash600", "FIELDS", "2", "7.5", "8.5")
            return [try client.contents(), try client.contents(database: 15), ["expiries": [expiries]]]
        }
    }
}
