import Foundation
import KVTestSupport
import Testing

extension EndToEnd {
    /// Imports from a real redis-server, compared key by key.
    @Suite(.needs("redis-server"))
    struct `moving in from redis` {
        @Test func `a saved file is imported, and payloads pass in both directions`() throws {
            try RedisServer.run { redis, cluster, target in
                try redis.client.fill()
                let expected = try redis.client.contents()
                try redis.client.run("SELECT 2", "SET elsewhere x")
                try redis.client.run("SELECT 16", "SET beyond x", "SELECT 0", "SAVE")
                let file = Array(try Data(contentsOf: redis.dumpFile))
                let imported = try cluster.kvctl("import", "-", input: file)
                #expect(imported.code == 7 && imported.text.contains("keys written    \(expected.count + 1)\n"))
                #expect(imported.errors.contains("1 because database 16 does not exist here: beyond\n"))
                #expect(try target.contents(database: 2) == redis.client.contents(database: 2))
                #expect(try target.contents() == expected, "\(imported.everything)")

                try redis.client.run("FLUSHALL")
                for (from, to) in [(target, redis.client), (redis.client, target)] {
                    for key in expected.keys {
                        guard case .bulk(let payload) = try from.ask("DUMP", key) else { throw NoPayload(key: key) }
                        let head = [
                            "RESTORE", key,
                            "\(try from.ask("PEXPIRETIME", key))".hasPrefix(":-") ? "0" : RESPConnection.future,
                        ]
                        let options = ["ABSTTL", "REPLACE"].map { Array($0.utf8) }
                        #expect(try to.ask(head.map { Array($0.utf8) } + [payload] + options) == .ok)
                    }
                    #expect(try to.contents() == expected)
                }

                let cut = try cluster.kvctl("import", "-", input: Array(file.prefix(200)))
                #expect(cut.code == 1 && cut.errors.contains("ends too early"), "\(cut.everything)")
                try Data().write(to: cluster.folder.file("empty.RDB"))
                let empty = try cluster.kvctl("import", cluster.folder.file("empty.RDB").path)
                #expect(empty.code == 1 && empty.errors.contains("like an RDB file"), "\(empty.everything)")
            }
        }

        @Test(arguments: [false, true]) func `function libraries are imported and followed`(scans: Bool) throws {
            try RedisServer.run { redis, cluster, target in
                try redis.client.run("CONFIG SET notify-keyspace-events EA")
                for name in ["changed", "deleted"] { try redis.client.loadLibrary(name, returning: 1) }
                try target.loadLibrary("own", returning: 3)
                let follower = try cluster.follow(redis.address, scans ? ["--scan"] : [])
                defer { follower.kill() }
                try #require(Poll.until(60) { follower.text.contains("following changes") })
                #expect(try target.ask("FCALL", "deleted", "0") == .number(1))
                try redis.client.loadLibrary("changed", returning: 2)
                try redis.client.run("FUNCTION DELETE deleted")
                follower.process.interrupt()
                #expect(try follower.exitCode() == 0, "\(follower.text)")
                #expect(try target.ask("FCALL", "changed", "0") == .number(2))
                #expect(try target.ask("FCALL", "own", "0") == .number(3))
                #expect(try target.ask("FCALL", "deleted", "0").description.contains("not found"))
                try redis.client.run("ACL SETUSER default -function")
                let hidden = try cluster.kvctl("import", "--from", redis.address, "--scan")
                #expect(hidden.code == 7 && hidden.errors.contains("+function|list"), "\(hidden.everything)")
            }
        }

        @Test(.thorough) func `a damaged file stores nothing, and a partial one is reported`() throws {
            let file = Project.file("Tests/Fixtures/valkey-9.1-cluster.rdb")
            try TestCluster.run(nodes: 1) { cluster in
                let target = try RESPConnection(port: cluster.node(1).resp, within: 30)
                var bytes = Array(try Data(contentsOf: file))
                bytes[bytes.count - 1] ^= 1
                let damaged = try cluster.kvctl("import", "-", input: bytes)
                #expect(damaged.code == 1 && damaged.errors.contains("checksum"), "\(damaged.everything)")
                #expect(try target.ask("EXISTS", "boundary") == .number(0))

                let partial = try cluster.kvctl("import", file.path)
                #expect(partial.code == 7 && partial.errors.contains("Redis Cluster"), "\(partial.everything)")
                #expect(try target.ask("XLEN", "boundary") == .number(1))
                #expect(try cluster.kvctl("import", file.path, "--partial-source").code == 0)
            }
        }

        @Test(.thorough) func `a damaged snapshot of a server stores nothing`() throws {
            try RedisServer.run { redis, cluster, target in
                try redis.client.run("SET a 1", "SET b 2", "SAVE")
                var snapshot = Array(try Data(contentsOf: redis.dumpFile))
                snapshot[snapshot.count - 1] ^= 1
                let server = try Listener()
                defer { server.stop() }
                let words = ["import", "--from", "redis://127.0.0.1:\(server.port)"]
                let job = try BackgroundProgram(
                    Programs.kvctl,
                    words,
                    environment: cluster.environment,
                    in: cluster.folder
                )
                defer { job.kill() }
                let socket = try #require(server.accept())
                while !String(decoding: try socket.receive(), as: UTF8.self).contains("PSYNC") {
                    try socket.send(Array("-ERR unknown command\r\n".utf8))
                }
                try socket.send(Array("+FULLRESYNC id 0\r\n$\(snapshot.count)\r\n".utf8) + snapshot)
                #expect(try job.exitCode() == 1 && job.text.contains("checksum"), "\(job.text)")
                #expect(try target.ask("DBSIZE") == .number(0))
            }
        }

        @Test(.thorough) func `the file of an older cluster node is reported as partial`() throws {
            try RedisServer.run { redis, cluster, target in
                for name in (0..<600).map({ "user:\($0)" }) {
                    guard case .number(0...5_460) = try target.ask("CLUSTER", "KEYSLOT", name) else { continue }
                    try redis.client.run("SET \(name) 1")
                }
                try redis.client.run("SAVE")
                let partial = try cluster.kvctl("import", redis.dumpFile.path)
                #expect(partial.code == 7 && partial.errors.contains("Redis Cluster"), "\(partial.everything)")
                #expect(try target.ask("DBSIZE") == redis.client.ask("DBSIZE"))
            }
        }

        @Test(.thorough, arguments: ["yes", "no"])
        func `a server is followed under load until the operator stops`(isDiskless: String) throws {
            try RedisServer.run { redis, cluster, target in
                try redis.client.fill()
                try redis.client.run("CONFIG SET repl-diskless-sync \(isDiskless)")
                var step = 0
                let follower = try cluster.follow(redis.address)
                defer { follower.kill() }
                let isFollowing = try Poll.eagerly(60) {
                    try redis.client.change(&step)
                    return follower.text.contains("following changes") || !follower.process.isRunning
                }
                try #require(isFollowing)
                for _ in 0..<200 { try redis.client.change(&step) }
                try redis.client.run("RPUSH long last")
                follower.process.interrupt()
                #expect(try follower.exitCode() == 0, "\(follower.text)")
                for database in [0, 5] {
                    #expect(try target.contents(database: database) == redis.client.contents(database: database))
                }
            }
        }

        @Test(.thorough) func `changes that cannot be carried over are reported`() throws {
            try RedisServer.run { redis, cluster, target in
                try redis.client.run("SET a 1", "SET \(String(repeating: "k", count: 5_000)) 1")
                let once = try cluster.kvctl("import", "--from", redis.address)
                #expect(once.code == 7 && once.errors.contains("over the limit"), "\(once.everything)")
                #expect(try target.ask("GET", "a") == .text("1"))
                try redis.client.run("COPY a b DB 3")
                let one = try cluster.kvctl("import", "--from", redis.address + "/3")
                #expect(one.code == 0 && one.text.contains("keys written    1\n"), "\(one.everything)")
                #expect(try target.contents(database: 3).keys.sorted() == ["b"])
                #expect(try cluster.kvctl("import", "--from", "redis://127.0.0.1:\(redis.port)").code == 8)

                let follower = try cluster.follow(redis.address)
                defer { follower.kill() }
                try #require(Poll.until(60) { follower.text.contains("following, lag ") })
                try redis.client.run("MOVE a 16", "FLUSHALL")
                #expect(try follower.exitCode() == 1)
                for text in ["16 does not exist here: a", "Redis ran FLUSHALL"] {
                    #expect(follower.text.contains(text))
                }
            }
        }
    }
}

private struct NoPayload: Error { let key: String }
