import Foundation
import KVTestSupport
import Testing

extension EndToEnd {
    /// Imports from a Redis Cluster, through a sentinel, over broken connections, and without replication.
    @Suite(.needs("redis-server"))
    struct `moving in a redis installation` {
        private static func finish(_ follower: BackgroundProgram) throws {
            follower.signal(SIGINT)
            #expect(try follower.exitCode() == 0 && !follower.text.contains("secret"), "\(follower.text)")
        }

        @Test(.thorough) func `a check changes nothing, and a verification lists each difference`() throws {
            try RedisServer.run { redis, cluster, target in
                try redis.client.fill()
                try redis.client.run("SWAPDB 7 8", "ACL SETUSER app", "SET \(String(repeating: "k", count: 5_000)) 1")
                let check = try cluster.kvctl("import", "--from", redis.address, "--check")
                #expect(check.code == 7 && check.errors.contains("1 item and 1 command"), "\(check.everything)")
                for text in ["SWAPDB (1 call)", "limits.key_bytes", "ACL users app", "14 in database 0"] {
                    #expect(check.text.contains(text), "\(check.everything)")
                }
                #expect(try target.ask("DBSIZE") == .number(0))

                try redis.client.run("DEL \(String(repeating: "k", count: 5_000))", "COPY list3 copy DB 4")
                #expect(try cluster.kvctl("import", "--from", redis.address).code == 0)
                #expect(try cluster.kvctl("import", "--from", redis.address, "--verify").code == 0)
                try target.run("SET other 1", "LSET long 5050 x", "PERSIST text3", "SET set3 1", "SELECT 4", "DEL copy")
                let verify = try cluster.kvctl("import", "--from", redis.address, "--verify")
                let lines = [
                    "value\t0\tlong", "extra\t0\tother", "type\t0\tset3", "expiry\t0\ttext3", "missing\t4\tcopy",
                ]
                #expect(
                    verify.code == 7 && verify.text.hasPrefix(lines.joined(separator: "\n")),
                    "\(verify.everything)"
                )
                #expect(try cluster.kvctl("import", "--from", redis.address, "--delete-others").code == 0)
                #expect(try cluster.kvctl("import", "--from", redis.address, "--verify").code == 0)
            }
        }

        @Test(.thorough) func `a broken connection is resumed, or made up for by a new snapshot`() throws {
            try RedisServer.run { redis, cluster, target in
                try redis.client.run("SET gone 1", "INCR counter", "CONFIG SET repl-backlog-size 16384")
                try target.run("SET foreign 1")
                let follower = try cluster.follow(redis.address)
                defer { follower.kill() }
                try follower.wait(for: "following changes")
                try redis.client.run("INCR counter", "CLIENT KILL TYPE replica", "INCR counter")
                try follower.wait(for: "resumed following")

                follower.signal(SIGSTOP)
                try redis.client.run("CLIENT KILL TYPE replica", "DEL gone", "INCR counter")
                for _ in 0..<100 { try redis.client.run("SET filler \(String(repeating: "x", count: 5_000))") }
                follower.signal(SIGCONT)
                try follower.wait(for: "no longer has the missed changes")
                try Self.finish(follower)
                #expect(try target.ask("MGET", "counter", "gone", "foreign") == .list([.text("4"), .none, .text("1")]))
            }
        }

        @Test(.thorough) func `a source that refuses replicas is scanned and followed`() throws {
            try RedisServer.run { redis, cluster, target in
                try redis.client.fill()
                try redis.client.run("ACL SETUSER default -psync")
                let refused = try cluster.kvctl("import", "--from", redis.address, "--follow")
                #expect(refused.code == 1 && refused.errors.contains("add the letters EA"), "\(refused.everything)")

                try redis.client.run("CONFIG SET notify-keyspace-events EAm")
                let follower = try cluster.follow(redis.address)
                defer { follower.kill() }
                try follower.wait(for: "following changes")
                try redis.client.run("MULTI", "CLIENT KILL TYPE pubsub", "DEL list3", "EXEC")
                var step = 0
                for _ in 0..<50 { try redis.client.change(&step) }
                try #require(Poll.until(60) { try target.ask("XLEN", "events") == .number(20) })
                // XREADGROUP changes the stream without a keyspace notification.
                try redis.client.run("XGROUP CREATECONSUMER events g late", "XREADGROUP GROUP g late STREAMS events >")
                try Self.finish(follower)
                #expect(follower.text.contains("do not give a snapshot"))
                for database in [0, 5] {
                    #expect(try target.contents(database: database) == redis.client.contents(database: database))
                }
            }
        }

        @Test(.thorough) func `writes that a failover loses do not survive in the cluster`() throws {
            try RedisServer.run { master, cluster, target in
                let replica = try RedisServer(in: cluster.folder, ["--replicaof", "127.0.0.1", "\(master.port)"])
                defer { replica.kill() }
                try master.client.run("SET kept 1")
                try #require(Poll.until(60) { try replica.text("GET kept") == "1" })
                let settings = "sentinel monitor main 127.0.0.1 \(master.port) 1\nsentinel auth-pass main secret\n"
                let sentinel = try RedisServer(in: cluster.folder, sentinel: settings)
                defer { sentinel.kill() }
                #expect(try cluster.kvctl("import", "--from", sentinel.address, "--from-master", "other").code == 5)

                let follower = try cluster.follow(sentinel.address)
                defer { follower.kill() }
                try follower.wait(for: "following changes")
                try replica.client.run("REPLICAOF NO ONE", "SET new 1")
                try master.client.run("DEL kept", "SET lost 1")
                try #require(Poll.until(60) { try target.ask("EXISTS", "lost") == .number(1) })
                master.kill()
                try sentinel.client.run("SENTINEL REMOVE main", "SENTINEL MONITOR main 127.0.0.1 \(replica.port) 1")
                try Self.finish(follower)
                #expect(try target.contents().keys.sorted() == ["kept", "new"])
            }
        }

        @Test(.long, arguments: ["+memory", "-memory"])
        func `reading large values does not make Redis evict keys`(permission: String) throws {
            try RedisServer.run { redis, cluster, _ in
                try redis.client.run("CONFIG SET rdbcompression no", "ACL SETUSER default \(permission)")
                for index in 0..<60 { try redis.client.run("SETRANGE key\(index) 200000 x") }
                let line = try redis.text("INFO memory").split(separator: "\r\n").first { $0.hasPrefix("used_memory:") }
                let used = try #require(Int(line?.drop { !$0.isNumber } ?? ""))
                try redis.client.run("CONFIG SET maxmemory-policy allkeys-lru maxmemory \(used + 3_000_000)")
                // The second check sees the commands of the first one in Redis's statistics.
                for option in ["--check", "--check", "--scan", "--verify"] {
                    let result = try cluster.kvctl("import", "--from", redis.address, option)
                    #expect(result.code == 0, "\(result.everything)")
                    try #require(try redis.client.ask("DBSIZE") == .number(60))
                }
            }
        }

        @Test(.thorough) func `a replica that is cut off from its master is refused`() throws {
            try RedisServer.run { redis, cluster, target in
                let followers = try [[], ["--scan"]].map { (options: [String]) in
                    try redis.client.run("CONFIG SET notify-keyspace-events EA")
                    let follower = try cluster.follow(redis.address, options + ["--give-up-after", "1s"])
                    try follower.wait(for: "following changes")
                    return follower
                }
                defer { for follower in followers { follower.kill() } }
                let silentMaster = try Listener()
                defer { silentMaster.stop() }
                try redis.client.run("REPLICAOF 127.0.0.1 \(silentMaster.port)")
                for follower in followers {
                    follower.signal(SIGINT)
                    #expect(try follower.exitCode() == 1, "\(follower.text)")
                }

                try target.run("SET kept 1")
                for options in [["--scan", "--delete-others"], ["--check"], ["--verify"]] {
                    let words = ["import", "--from", redis.address, "--give-up-after", "1s"] + options
                    let result = try Command.run(Programs.kvctl, words, environment: cluster.environment)
                    #expect(result.code == 1 && result.errors.contains("to its master"), "\(result.everything)")
                    #expect(!result.text.contains("extra"))
                }
                #expect(try target.ask("EXISTS", "kept") == .number(1))
            }
        }

        @Test(.thorough) func `a scanned master that loads another's snapshot is scanned again`() throws {
            try RedisServer.run { old, cluster, target in
                let new = try RedisServer(in: cluster.folder)
                defer { new.kill() }
                try old.client.run("CONFIG SET notify-keyspace-events EA", "MSET a old lost 1")
                try new.client.run("MSET a new fresh 1")
                let follower = try cluster.follow(old.address, ["--scan"])
                defer { follower.kill() }
                try follower.wait(for: "following changes")
                try old.client.run("REPLICAOF 127.0.0.1 \(new.port)")
                try #require(Poll.until(60) { try old.text("GET a") == "new" })
                try Self.finish(follower)
                #expect(try target.ask("MGET", "a", "lost", "fresh") == .list([.text("new"), .none, .text("1")]))
            }
        }

        @Test(.thorough, arguments: [["--cluster-enabled", "yes"], ["--databases", "5"]])
        func `a database that the source lacks is neither emptied nor compared`(options: [String]) throws {
            try TestCluster.run(nodes: 1) { cluster in
                let redis = try RedisServer(in: cluster.folder, options)
                defer { redis.kill() }
                if options.contains("--cluster-enabled") {
                    try redis.client.run("CLUSTER ADDSLOTSRANGE 0 16383")
                    try #require(Poll.until(60) { try redis.text("CLUSTER INFO").contains("state:ok") })
                }
                let target = try RESPConnection(port: cluster.node(1).resp, within: 30)
                try target.run("SET gone 1", "SELECT 5", "SET kept 1")
                for option in ["--delete-others", "--verify"] {
                    let result = try cluster.kvctl("import", "--from", redis.address, option)
                    #expect(result.code == 0, "\(result.everything)")
                    #expect(try cluster.kvctl("import", "--from", redis.address + "/5", option).code == 5)
                }
                #expect(try target.contents(database: 5).keys.sorted() == ["kept"])
                #expect(try target.contents(database: 0).isEmpty)
            }
        }

        @Test(.thorough, .needs("openssl"))
        func `a Redis Cluster with TLS is moved while it is written and resharded`() throws {
            try TestCluster.run(nodes: 1) { cluster in
                let certificates = cluster.folder.file("certs").path
                let script = Programs.root.appending(path: "scripts/certificates").path
                let issued = try Command.run(script, ["--out", certificates, "redis"])
                try #require(issued.code == 0, "\(issued.everything)")
                var masters: [RedisServer] = []
                defer { for master in masters { master.kill() } }
                for slots in ["0 5460", "5461 10922", "10923 16383"] {
                    let options = ["--cluster-enabled", "yes", "--tls-cluster", "yes"]
                    let master = try RedisServer(in: cluster.folder, options, certificates: certificates)
                    masters.append(master)
                    try master.client.run("CLUSTER ADDSLOTSRANGE \(slots)", "CLUSTER SET-CONFIG-EPOCH \(masters.count)")
                    try master.client.run("CLUSTER MEET 127.0.0.1 \(masters[0].tlsPort) \(masters[0].busPort)")
                }
                try #require(
                    Poll.until(60) { try masters.allSatisfy { try $0.text("CLUSTER INFO").contains("state:ok") } }
                )
                // The tags b, c and a are in the slots 3300, 7365 and 15495.
                func write(_ step: Int, owners: [Int]) throws {
                    for (tag, owner) in zip(["b", "c", "a"], owners) {
                        try masters[owner].client.run("INCR {\(tag)}n", "RPUSH {\(tag)}list\(step % 9) \(step)")
                    }
                }
                try masters[0].client.run("SET {b}still 1")
                let address = "rediss://:secret@127.0.0.1:\(masters[1].tlsPort)"
                let tls = [
                    "--from-ca", certificates + "/ca.pem", "--from-cert", certificates + "/redis.pem", "--from-key",
                    certificates + "/redis.key",
                ]
                let untrusted = try cluster.kvctl("import", "--from", address)
                #expect(untrusted.code == 3 && untrusted.errors.contains("--from-ca"), "\(untrusted.everything)")
                let follower = try cluster.follow(address, tls)
                defer { follower.kill() }
                for step in 0..<200 { try write(step, owners: [0, 1, 2]) }
                try follower.wait(for: "following changes")
                try Self.migrate(slot: 3_300, from: masters[0], to: masters[2])
                for step in 0..<200 { try write(step, owners: [2, 1, 2]) }
                try Self.finish(follower)

                let words = ["import", "--from", address, "--verify"] + tls
                let verify = try Command.run(Programs.kvctl, words, environment: cluster.environment)
                #expect(verify.code == 0 && verify.text.contains("keys compared   31\n"), "\(verify.everything)")
                let target = try RESPConnection(port: cluster.node(1).resp, within: 30)
                #expect(try target.ask("MGET", "{b}n", "{b}still") == .list([.text("400"), .text("1")]))
            }
        }

        private static func migrate(slot: Int, from old: RedisServer, to new: RedisServer) throws {
            let (oldID, newID) = (try old.text("CLUSTER MYID"), try new.text("CLUSTER MYID"))
            try new.client.run("CLUSTER SETSLOT \(slot) IMPORTING \(oldID)")
            try old.client.run("CLUSTER SETSLOT \(slot) MIGRATING \(newID)")
            guard case .list(let keys) = try old.client.ask("CLUSTER", "GETKEYSINSLOT", "\(slot)", "100") else {
                return
            }
            for case .bulk(let key) in keys {
                let name = String(decoding: key, as: UTF8.self)
                try old.client.run("MIGRATE 127.0.0.1 \(new.tlsPort) \(name) 0 10000 AUTH secret")
            }
            for server in [new, old] { try server.client.run("CLUSTER SETSLOT \(slot) NODE \(newID)") }
        }
    }
}
