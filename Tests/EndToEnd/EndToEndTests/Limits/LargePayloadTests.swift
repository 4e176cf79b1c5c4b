import Foundation
import KVHistoryClient
import KVTestSupport
import Synchronization
import Testing

extension RESPConnection {
    /// Runs a command 170 times, with a number for `#` and 100 kB for `%`; the result exceeds one reply or log entry.
    fileprivate func grow(_ line: String) throws {
        let padding = [UInt8](repeating: UInt8(ascii: "x"), count: 100_000)
        for number in 1...170 {
            let digits = Array("\(number)".utf8)
            let fillings: [Substring: [UInt8]] = ["#": digits, "%": digits + padding]
            try send(line.split(separator: " ").map { fillings[$0] ?? Array($0.utf8) })
        }
        for _ in 1...170 { if case .error(let text) = try answer() { Issue.record("\(line): \(text)") } }
    }

    fileprivate func payload(of key: String) throws -> [UInt8] {
        let answer = try ask("DUMP", key)
        if case .bulk(let bytes) = answer { return bytes }
        Issue.record("DUMP \(key): \(answer)")
        return []
    }

    fileprivate func sendRestore(_ key: String, _ payload: [UInt8]) throws {
        try send(["RESTORE", key, "0"].map { Array($0.utf8) } + [payload, Array("REPLACE".utf8)])
    }

    fileprivate func restore(_ key: String, _ payload: [UInt8]) throws -> Answer {
        try sendRestore(key, payload)
        return try answer()
    }
}

extension EndToEnd {
    @Suite struct `payloads of large collections` {
        private let settings = ["limits.atomic_bytes=1MiB", "memory.limit=1GiB"]

        /// Sends a RESTORE, and returns once a few of its parts are stored.
        private func beginRestore(_ payload: [UInt8], at id: Int, of cluster: TestCluster) throws -> RESPConnection {
            let (node, client) = (try cluster.node(id), try cluster.connect(id))
            let before = try #require(cluster.appliedIndex(node))
            try client.sendRestore("copy", payload)
            let hasBegun = Poll.eagerly(60) { (cluster.appliedIndex(node) ?? 0) > before + 2 }
            try #require(hasBegun)
            return client
        }

        @Test func `wait for each other if memory is short`() throws {
            try TestCluster.run(nodes: 1, settings: ["memory.limit=256MiB"]) { cluster in
                try cluster.connect(1).grow("RPUSH l %")
                try cluster.connect(1).run("LTRIM l 0 119")
                let (port, readers) = (try cluster.node(1).resp, DispatchGroup())
                let results = Mutex<[String]>([])
                for _ in 0..<8 {
                    readers.enter()
                    Thread.detachNewThread {
                        defer { readers.leave() }
                        let answer = Result { try RESPConnection(port: port, within: 150).ask("DUMP", "l") }
                        let result =
                            if case .success(.bulk(let bytes)) = answer { "\(bytes.count / 1_000_000) MB" } else {
                                "\(answer)"
                            }
                        results.withLock { $0.append(result) }
                    }
                }
                readers.wait()
                let seen = results.withLock { $0 }
                #expect(seen == Array(repeating: "12 MB", count: 8))
            }
        }

        @Test(.needs("redis-server")) func `pass between Redis and kv`() throws {
            try TestCluster.run(nodes: 1, settings: settings) { cluster in
                let server = try RedisServer(in: cluster.folder, ["--enable-debug-command", "yes"])
                defer { server.kill() }
                let (redis, client) = (server.client, try cluster.connect(1))
                for line in ["RPUSH l %", "SADD s %", "ZADD z # %", "HSET h # %", "XADD x # f %"] {
                    try redis.grow(line)
                }
                for key in ["l", "s", "z", "h", "x"] {
                    let digest = try redis.ask("DEBUG", "DIGEST-VALUE", key)
                    try redis.run("MIGRATE 127.0.0.1 \(cluster.node(1).resp) \(key) 0 60000")
                    #expect(try redis.restore(key, client.payload(of: key)) == .ok)
                    #expect(try redis.ask("DEBUG", "DIGEST-VALUE", key) == digest, "\(key)")
                }
                try client.run("XADD ambiguous 1 f " + String(repeating: "v", count: 16_378))
                let refusal = try redis.restore("ambiguous", client.payload(of: "ambiguous"))
                #expect(refusal == .error("ERR DUMP payload version or checksum are wrong"))
                #expect(try redis.ask("EXISTS", "ambiguous") == .number(0))
            }
        }

        @Test func `keep deadlines and groups, and are refused in a transaction`() throws {
            try TestCluster.run(nodes: 1, settings: settings) { cluster in
                let client = try cluster.connect(1)
                for line in ["HSET h # %", "XADD x # f %"] { try client.grow(line) }
                try client.run("HEXPIRE h 500 FIELDS 2 1 2", "HEXPIRE h 9000 FIELDS 1 3", "XGROUP CREATE x g 0")
                try client.run("XREADGROUP GROUP g c COUNT 2 STREAMS x >", "XDEL x 170")
                let reads = [
                    "h": ["HPEXPIRETIME % FIELDS 4 1 2 3 4", "HLEN %", "PTTL %"], "x": ["XPENDING % g", "DUMP %"],
                ]
                for (key, lines) in reads {
                    #expect(try client.restore("copy", client.payload(of: key)) == .ok)
                    for line in lines {
                        let answers = try [key, "copy"].map { name in
                            try client.ask(line.replacing("%", with: name).split(separator: " ").map { Array($0.utf8) })
                        }
                        if answers[0] != answers[1] { Issue.record("\(line) differs") }
                    }
                }
                let payload = try client.payload(of: "h")
                try client.run("MULTI", "DEL h")
                _ = try client.restore("other", payload)
                #expect(try client.ask("EXEC").description.hasPrefix("-"))
                try client.run("MULTI", "DUMP h", "DEL h")
                #expect(try client.ask("EXEC").description.hasPrefix("-"))
                #expect(try client.ask("EXISTS", "h") == .number(1) && client.ask("DBSIZE") == .number(3))
            }
        }

        @Test func `come from one snapshot, and cause one event`() throws {
            try TestCluster.run(nodes: 1, settings: settings) { cluster in
                let (client, other) = (try cluster.connect(1), try cluster.connect(1))
                try client.grow("RPUSH l %")
                try client.send(["DUMP", "l"].map { Array($0.utf8) })
                for _ in 0..<50 { try other.run("RPOPLPUSH l l") }
                let answer = try client.answer()
                guard case .bulk(let payload) = answer else {
                    Issue.record("\(answer)")
                    return
                }
                try other.run("CONFIG SET notify-keyspace-events KA", "PSUBSCRIBE *")
                #expect(try client.restore("copy", payload) == .ok)
                guard case .list(let elements) = try client.ask("LRANGE", "copy", "0", "-1") else {
                    Issue.record("the copy is not a list")
                    return
                }
                let distinctCount = Set(elements).count
                #expect(distinctCount == 170)
                try client.run("DEL copy")
                for event in ["restore", "del"] {
                    #expect(
                        try other.answer() == .list(["pmessage", "*", "__keyspace@0__:copy", event].map { .text($0) })
                    )
                }
            }
        }

        @Test func `are restored whole or not at all through faults`() throws {
            try TestCluster.run(nodes: 3, settings: settings, isPatient: false) { cluster in
                _ = try cluster.askUntilServed(1, ["DEL", "copy"])
                let leader = try #require(try cluster.leader())
                let (near, far) = (leader % 3 + 1, (leader + 1) % 3 + 1)
                func length() throws -> RESPConnection.Answer { try cluster.askUntilServed(far, ["LLEN", "copy"]) }
                try cluster.connect(leader).grow("RPUSH l %")
                let payload = try cluster.connect(near).payload(of: "l")

                let flushed = try beginRestore(payload, at: near, of: cluster)
                _ = try cluster.askUntilServed(far, ["FLUSHALL"])
                let answer = try flushed.answer()
                #expect(answer == .ok || answer.description.contains("send it again"))
                #expect(try length() == .number(0))

                let client = try beginRestore(payload, at: near, of: cluster)
                try cluster.signal(leader, SIGKILL)
                #expect(try client.answer() == .ok)
                #expect(try client.payload(of: "copy").suffix(8) == payload.suffix(8))

                _ = try cluster.askUntilServed(far, ["LTRIM", "copy", "0", "0"])
                let orphan = try beginRestore(payload, at: near, of: cluster)
                try withExtendedLifetime(orphan) { try cluster.signal(near, SIGKILL) }
                try cluster.script("stop")
                try cluster.script("start")
                let count = try length()
                #expect(count == .number(1) || count == .number(170))
                #expect(try cluster.askUntilServed(far, ["KEYS", "*"]) == .list([.text("copy")]))
            }
        }
    }
}
