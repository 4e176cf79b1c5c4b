import Foundation
import Testing

extension EndToEnd {
    /// Imports from a real redis-server, compared key by key.
    @Suite(.enabled(if: ForeignClients.redisServer != nil, "redis-server is not installed"))
    struct `moving in from redis` {
        @Test func `a saved file is imported, and payloads pass in both directions`() throws {
            try Source.run { redis, cluster, target in
                try redis.fill()
                let expected = try contents(redis.client)
                try redis.run("SELECT 2", "SET elsewhere x")
                try redis.run("SELECT 16", "SET beyond x", "SELECT 0", "SAVE")
                let file = Array(try Data(contentsOf: redis.folder.file("dump.rdb")))
                let imported = try cluster.kvctl("import", "-", input: file)
                #expect(imported.code == 7 && imported.text.contains("keys written    \(expected.count + 1)\n"))
                #expect(imported.errors.contains("1 because database 16 does not exist here: beyond\n"))
                #expect(try contents(target, database: 2) == contents(redis.client, database: 2))
                #expect(try contents(target) == expected, "\(imported.everything)")

                try redis.run("FLUSHALL")
                for (from, to) in [(target, redis.client), (redis.client, target)] {
                    for key in expected.keys {
                        guard case .bulk(let payload) = try from.ask("DUMP", key) else { throw NoPayload(key: key) }
                        let head = [
                            "RESTORE", key, "\(try from.ask("PEXPIRETIME", key))".hasPrefix(":-") ? "0" : future,
                        ]
                        let options = ["ABSTTL", "REPLACE"].map { Array($0.utf8) }
                        #expect(try to.ask(head.map { Array($0.utf8) } + [payload] + options) == .ok)
                    }
                    #expect(try contents(to) == expected)
                }

                let cut = try cluster.kvctl("import", "-", input: Array(file.prefix(200)))
                #expect(cut.code == 1 && cut.errors.contains("ends too early"), "\(cut.everything)")
                try Data().write(to: redis.folder.file("empty.RDB"))
                let empty = try cluster.kvctl("import", redis.folder.file("empty.RDB").path)
                #expect(empty.code == 1 && empty.errors.contains("like an RDB file"), "\(empty.everything)")
            }
        }

        @Test(arguments: ["yes", "no"])
        func `a server is followed under load until the operator stops`(isDiskless: String) throws {
            try Source.run { redis, cluster, target in
                try redis.fill()
                try redis.run("CONFIG SET repl-diskless-sync \(isDiskless)")
                var step = 0
                let follower = try Follower(redis, cluster)
                defer { follower.kill() }
                let isFollowing = try Poll.until(60) {
                    try redis.change(&step)
                    return try follower.errors.contains("following changes") || !follower.process.isRunning
                }
                try #require(isFollowing)
                for _ in 0..<200 { try redis.change(&step) }
                try redis.run("RPUSH long last")
                follower.process.interrupt()
                #expect(try follower.exitCode() == 0, "\((try? follower.errors) ?? "")")
                for database in [0, 5] {
                    #expect(try contents(target, database: database) == contents(redis.client, database: database))
                }
            }
        }

        @Test func `changes that cannot be carried over are reported`() throws {
            try Source.run { redis, cluster, target in
                try redis.run("SET a 1", "SET \(String(repeating: "k", count: 5_000)) 1")
                let once = try cluster.kvctl("import", "--from", redis.address)
                #expect(once.code == 7 && once.errors.contains("over the limit"), "\(once.everything)")
                #expect(try target.ask("GET", "a") == .text("1"))
                try redis.run("COPY a b DB 3")
                let one = try cluster.kvctl("import", "--from", redis.address + "/3")
                #expect(one.code == 0 && one.text.contains("keys written    1\n"), "\(one.everything)")
                #expect(try contents(target, database: 3).keys.sorted() == ["b"])
                #expect(try cluster.kvctl("import", "--from", "redis://127.0.0.1:\(redis.port)").code == 8)

                let follower = try Follower(redis, cluster)
                defer { follower.kill() }
                try #require(Poll.until(60) { try follower.errors.contains("following changes") })
                try redis.run("MOVE a 16", "FLUSHALL")
                #expect(try follower.exitCode() == 1)
                for text in ["16 does not exist here: a", "Redis ran FLUSHALL"] {
                    #expect(try follower.errors.contains(text))
                }
            }
        }
    }
}

/// The first moment of the year 2100, in milliseconds.
private let future = "4102444800000"

private struct NoPayload: Error { let key: String }

/// The type, the expiry and the value of every key.
private func contents(_ server: RESPConnection) throws -> [String: [RESPConnection.Answer]] {
    func list(_ answer: RESPConnection.Answer) -> [RESPConnection.Answer] {
        if case .list(let answers) = answer { answers } else { [answer] }
    }
    var contents: [String: [RESPConnection.Answer]] = [:]
    for case .bulk(let name) in list(try server.ask("KEYS", "*")) {
        let key = String(decoding: name, as: UTF8.self)
        let type = try server.ask("TYPE", key)
        var value: [RESPConnection.Answer]
        switch type.description {
        case "list": value = list(try server.ask("LRANGE", key, "0", "-1"))
        case "zset": value = list(try server.ask("ZRANGE", key, "0", "-1", "WITHSCORES"))
        case "stream": value = [try server.ask("XRANGE", key, "-", "+"), try server.ask("XPENDING", key, "g")]
        case "set": value = list(try server.ask("SMEMBERS", key))
        case "hash":
            let flat = list(try server.ask("HGETALL", key))
            value = stride(from: 1, to: flat.count, by: 2).map { .list([flat[$0 - 1], flat[$0]]) }
        default: value = [try server.ask("GET", key)]
        }
        if ["set", "hash"].contains(type.description) { value.sort { $0.description < $1.description } }
        contents[key] = [type, try server.ask("PEXPIRETIME", key)] + value
    }
    return contents
}

private func contents(_ server: RESPConnection, database: Int) throws -> [String: [RESPConnection.Answer]] {
    try #require(try server.ask("SELECT", "\(database)") == .ok)
    defer { _ = try? server.ask("SELECT", "0") }
    return try contents(server)
}

/// A redis-server with a password.
private struct Source {
    let port: Int
    let folder: TemporaryFolder
    let client: RESPConnection

    var address: String { "redis://:secret@127.0.0.1:\(port)" }

    static func run(_ body: (Source, TestCluster, _ target: RESPConnection) throws -> Void) throws {
        try TestCluster.run(nodes: 1) { cluster in
            let port = try #require(TakenPort.free(1).first)
            let server = Process()
            server.executableURL = URL(filePath: try #require(ForeignClients.redisServer))
            server.arguments = [
                "--port", "\(port)", "--bind", "127.0.0.1", "--save", "", "--dir", cluster.folder.url.path,
                "--logfile", "redis.log", "--requirepass", "secret", "--repl-diskless-sync-delay", "0", "--databases",
                "17",
            ]
            try server.run()
            defer {
                kill(server.processIdentifier, SIGKILL)
                server.waitUntilExit()
            }
            try #require(Poll.until(30) { (try? RESPConnection(port: port)) != nil })
            let source = Source(port: port, folder: cluster.folder, client: try RESPConnection(port: port, within: 30))
            try source.run("AUTH secret")
            try body(source, cluster, try RESPConnection(port: cluster.node(1).resp, within: 30))
        }
    }

    func run(_ lines: String...) throws {
        for line in lines {
            let answer = try client.ask(line.split(separator: " ").map { Array($0.utf8) })
            try #require(!answer.description.hasPrefix("-"), "\(line.prefix(80)): \(answer)")
        }
    }

    /// Stores every type in its compact and in its plain encoding, and a list of two parts.
    func fill() throws {
        for count in [3, 600] {
            let members = (0..<count).map { "m\($0)" }.joined(separator: " ")
            let pairs = (0..<count).map { "\($0).5 m\($0)" }.joined(separator: " ")
            try run("SET text\(count) \(String(repeating: "ab", count: count))", "HSET hash\(count) \(pairs)")
            try run("RPUSH list\(count) \(members)", "SADD set\(count) \(members)", "ZADD zset\(count) \(pairs)")
        }
        try run("RPUSH long " + (0..<5_100).map(String.init).joined(separator: " "), "SADD numbers 1 -70000")
        try run("XGROUP CREATE events g 0 MKSTREAM", "XADD events 1 f v", "XADD events 2 f w g x", "XDEL events 1")
        try run("PEXPIREAT long \(future)", "PEXPIREAT text3 \(future)")
    }

    /// Makes changes that would show if one was lost, repeated or reordered.
    func change(_ step: inout Int) throws {
        step += 1
        let (a, b) = (step % 7, step % 5)
        try run("INCR counter\(a)", "RPUSH queue\(a) \(step)", "LMOVE queue\(a) queue\(b) LEFT RIGHT")
        try run("MULTI", "HINCRBY hash3 f\(a) \(step)", "ZINCRBY scores\(b) 0.5 m\(a)", "EXEC")
        try run("ZUNIONSTORE any\(a) 2 scores\(b) zset3", "MSET any\(b) \(step) last \(step)", "DEL any\(step % 3)")
        try run("SADD pool \(step) m\(step)", "SPOP pool", "RENAME last renamed\(a)", "PEXPIREAT counter\(b) \(future)")
        try run("XADD events MAXLEN 20 * f \(step)", "XREADGROUP GROUP g c\(b) COUNT 1 STREAMS events >")
        try run("MOVE renamed\(b) 5", "SELECT 5", "INCR counter\(a)", "DEL renamed\(step % 3)", "SELECT 0")
    }
}

/// `kvctl import --follow` in the background.
private struct Follower {
    let process = Process()
    private let log: URL

    init(_ source: Source, _ cluster: TestCluster) throws {
        log = source.folder.file("follower.log")
        try Data().write(to: log)
        process.executableURL = URL(filePath: Programs.kvctl)
        process.arguments = ["import", "--from", source.address, "--follow"]
        process.environment = ProcessInfo.processInfo.environment.merging(cluster.environment) { _, given in given }
        process.standardOutput = FileHandle.nullDevice
        process.standardError = try FileHandle(forWritingTo: log)
        try process.run()
    }

    var errors: String { get throws { String(decoding: try Data(contentsOf: log), as: UTF8.self) } }

    func exitCode() throws -> Int32 {
        try #require(Poll.until(60) { !process.isRunning })
        return process.terminationStatus
    }

    func kill() {
        if process.isRunning { Foundation.kill(process.processIdentifier, SIGKILL) }
    }
}
