import Foundation
import KVHistoryClient
import Testing

extension DividedCluster {
    func checkBlockedClients() throws {
        let waiters = try ["BLMOVE a c LEFT LEFT 0", "BRPOPLPUSH c d 0", "BLPOP b d 0"].map { line in
            let waiter = try connect()
            try waiter.post(line)
            return waiter
        }
        let node = try cluster.node(cluster.nodes.count)
        try #require(Poll.until(30) { metric("kv_blocked_clients", of: node) == 3 })
        try expect("MULTI; RPUSH a job; INCR {c}count; EXEC", "[1 1]")
        #expect(try waiters.map { try $0.answer().plain } == ["job", "job", "[d job]"])
        try expect("EXISTS a c d; BLMOVE a c LEFT LEFT 0.01", "0; nil")
        try expect("RPUSH a 1 2; BLMOVE a c LEFT LEFT 0; MULTI; BRPOPLPUSH a c 0; EXEC; LRANGE c 0 -1", "[2]; [2 1]")
    }

    func checkEvents() throws {
        let subscriber = try connect()
        try client.run("SET a c", "CONFIG SET notify-keyspace-events KA")
        try subscriber.run("PSUBSCRIBE *")
        func next(_ count: Int) throws -> [String] {
            try (0..<count).map { _ in
                String(try subscriber.answer().plain.dropFirst("[pmessage * ".count).dropLast())
                    .replacing("__keyspace@0__:", with: "")
            }.sorted()
        }
        #expect(
            try eval("redis.call('PUBLISH', 'news', 'kept') redis.call('SET', 'a', 'c') error()", "a", "d").first == "-"
        )
        #expect(try next(2) == ["a set", "news kept"])
        let script = "redis.call('PUBLISH', 'news', 'once') return redis.call('LPUSH', redis.call('GET', 'a'), 1)"
        #expect(try eval(script, "d") == "1")
        #expect(try next(2) == ["c lpush", "news once"])
        try expect("MULTI; RENAME c d; EXPIRE a 900; PUBLISH news again; EXEC", "[OK 1 1]")
        #expect(try next(4) == ["a expire", "c rename_from", "d rename_to", "news again"])
        #expect(try client.ask("CONFIG", "SET", "notify-keyspace-events", "") == .ok)
    }

    func checkTracking() throws {
        let (reader, listener) = (try connect(), try connect())
        let id = try listener.ask("CLIENT", "ID").plain
        try listener.run("SUBSCRIBE __redis__:invalidate")
        try client.run("MSET a c c value")
        try reader.run("CLIENT TRACKING ON REDIRECT \(id)")
        #expect(try reader.ask("EVAL", "return redis.call('GET', redis.call('GET', 'a'))", "1", "a") == .text("value"))
        try expect("RENAME c d", "OK")
        #expect(try listener.answer().plain == "[message __redis__:invalidate [c]]")
    }

    func checkChangeStream() throws {
        func changes(after position: String) throws -> (position: String, events: [String]) {
            let answer = try client.ask("KV.CHANGES", position)
            guard case .list(let parts) = answer, case .list(let events) = parts[1] else {
                throw CocoaError(.coderInvalidValue, userInfo: ["answer": answer.plain])
            }
            return (
                parts[0].plain, events.map { $0.plain.dropFirst().split(separator: " ")[..<2].joined(separator: " ") }
            )
        }
        _ = try cluster.kvctl("changes", "keep", "--time", "1h", "--bytes", "1GiB").successfulText()
        try #require(try Poll.until(30) { try client.ask("KV.CHANGES", "$").plain.first != "-" })
        let start = try changes(after: "$").position
        try expect("MULTI; SET a 1; SET c 2; RENAME c d; EXEC", "[OK OK OK]")
        #expect(try changes(after: start).events.sorted() == ["del c", "set a", "set c", "set d"])
    }
}
