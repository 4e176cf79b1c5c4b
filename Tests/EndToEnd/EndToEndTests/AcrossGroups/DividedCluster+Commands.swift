import Foundation
import KVHistoryClient
import Testing

extension DividedCluster {
    func checkCommands() throws {
        let (lists, sets) = ("RPUSH a 3 1 2", "SADD a 1 2; SADD c 2 3")
        let (sorted, streams) = ("ZADD a 1 x 2 y; ZADD c 5 y", "XADD a 1-1 f v; XADD c 2-1 g w")
        let entries = "[[a [[1-1 [f v]]]] [c [[2-1 [g w]]]]]"
        for (lines, expected) in [
            ("SET a 1 EXAT 9000000000; RENAME a c; MGET a c; EXPIRETIME c", "OK; [nil 1]; 9000000000"),
            ("RENAME a c", "-ERR no such key"),
            ("MSET a 1 c 2; RENAMENX a c; COPY a c REPLACE; MGET a c", "0; 1; [1 1]"),
            ("HSET a f v; COPY a c DB 2; SELECT 2; HGET c f; SELECT 0", "v; OK"),
            ("MSETNX a 1 c 2; MSETNX d 3 c 4; MGET a c d", "1; 0; [1 2 nil]"),
            ("\(lists); LMOVE a c LEFT LEFT; RPOPLPUSH a c; LMPOP 2 d c LEFT COUNT 5", "3; 2; [c [2 3]]"),
            ("\(lists); SET c text; LMOVE a c LEFT LEFT; LLEN a", "3"),
            ("\(lists); MSET {c}1 9 {c}2 8 {c}3 7 {d}1 x; SORT a BY {c}* GET {d}*", "[nil nil x]"),
            ("\(lists); SORT a DESC STORE b; LRANGE b 0 -1", "3; [3 2 1]"),
            ("\(sets); SINTER a c; SDIFF a c; SINTERCARD 2 a c; SUNIONSTORE d a c", "[2]; [1]; 1; 3"),
            ("\(sets); SMOVE a c 1; SDIFFSTORE d c a; SORT d; SINTERSTORE b a c", "1; 2; [1 3]; 1"),
            ("\(sorted); ZUNIONSTORE d 2 a c; ZSCORE d y; ZINTER 2 a c; ZDIFF 2 a c", "2; 7; [y]; [x]"),
            ("\(sorted); ZRANGESTORE d a 0 0; ZMPOP 2 b d MIN", "1; [d [[x 1]]]"),
            ("PFADD a x y; PFADD c y z; PFCOUNT a c; PFMERGE d a c; PFCOUNT d", "3; OK; 3"),
            ("MSET a ab c bb; BITOP OR d a c; GET d; LCS a c", "2; cb; b"),
            ("GEOADD a 13 38 p; GEOSEARCHSTORE c a FROMMEMBER p BYRADIUS 1 km; ZRANGE c 0 -1", "1; [p]"),
            ("\(streams); XREAD STREAMS a c 0 0; XREAD BLOCK 0 STREAMS a c 0 0", "\(entries); \(entries)"),
            ("\(streams); XGROUP CREATE a g 0; XGROUP CREATE c g 0; XREADGROUP GROUP g me STREAMS a c > >", entries),
        ] {
            try expect("DEL a b c d; \(lines)", expected)
        }
    }

    func checkTransactions() throws {
        try expect("MULTI; MSET a 1 b 2 c 3; MGET a c; DEL a b; RENAME c d; EXEC; WAIT 1 0", "[OK [1 3] 2 OK]; 1")
        try expect(#"MULTI; INCR a; EVAL "return redis.call('INCR', 'd')" 0; MSETNX b 1 c 1; EXEC"#, "[1 4 1]")
        try expect("WATCH a c; MULTI; INCR d; EXEC; WATCH a c", "[5]; OK")
        try connect().run("INCR c")
        try expect("MULTI; INCR a; INCR d; EXEC; MGET a d", "nil; [1 5]")
    }

    /// Each way of running a command appends a digit, while another client's rounds keep locking the key.
    func checkOrder() throws {
        let rival = try connect()
        let count = try rival.post(Array(repeating: "COPY a b REPLACE", count: 40).joined(separator: "; "))
        let steps = [
            "APPEND a 1", "RENAME a c", "APPEND c 2", #"EVAL "return redis.call('RENAME', 'c', 'a')" 1 c"#,
            #"EVAL "return redis.call('APPEND', 'a', 3)" 2 d a"#, "MULTI; APPEND a 4; INCR d; EXEC",
            "MULTI; INCR d; APPEND a 5; EXEC", "APPEND a 6",
        ]
        let lines = Array(repeating: steps, count: 5).joined().joined(separator: "; ")
        try expect("\(lines); GET a", String(repeating: "123456", count: 5))
        for _ in 0..<count { #expect(["0", "1"].contains(try rival.answer().plain)) }
    }

    func checkScripts() throws {
        try client.run("MSET a c c d d end")
        let chase = "return redis.call('GET', redis.call('GET', redis.call('GET', KEYS[1])))"
        for _ in 0..<2 { #expect(try eval(chase, "a") == "end") }
        #expect(try eval("redis.call('DEL', 'a', 'c') error('stop')", "a", "c").contains("stop"))
        try expect("EXISTS a c", "0")
        try client.run("MSET a c c d")
        let library = "#!lua name=lib\nredis.register_function('chase', function(KEYS) \(chase) end)"
        #expect(try client.ask("FUNCTION", "LOAD", library) == .text("lib"))
        try expect("FCALL chase 1 a; FCALL chase 2 a d", "end; end")
    }

    /// Checks that random choices repeat in every pass of a script.
    ///
    /// If its passes chose different keys, the script would never get its locks.
    func checkRandomChoices() throws {
        try client.run("SADD a " + (0..<2_000).map { "m\($0)" }.joined(separator: " "))
        let script = """
            local keys = {redis.call('SPOP', 'a'), 'r' .. redis.call('SRANDMEMBER', 'a'), 'n' .. math.random(1e9),
                table.concat(redis.call('TIME'))}
            for _, key in ipairs(keys) do redis.call('INCR', key) end
            assert(redis.call('RESTORE', 'c', 0, redis.call('DUMP', 'a')))
            return table.concat(keys, ' ')
            """
        let keys = try eval(script, "a", "c")
        try expect("MGET \(keys); SISMEMBER a \(keys.prefix { $0 != " " }); SCARD c", "[1 1 1 1]; 0; 1999")
        let draw = #"EVAL "return redis.call('SADD', 'd', math.random(1e9))" 2 a d"#
        try expect("MULTI; \(draw); \(draw); EXEC", "[1 1]")
    }

    func checkListings() throws {
        try client.run("MSET other 1 " + (0..<200).map { "cache:\($0) 1" }.joined(separator: " "))
        #expect(try eval("redis.call('SET', 'cache:new', 1) return #redis.call('KEYS', 'cache:*')") == "201")
        let cursor = try eval("return redis.call('SCAN', 0, 'COUNT', 201)[1]")
        #expect(try eval("return redis.call('SCAN', '\(cursor)')") == "[0 [other]]")
        #expect(try connect().pipeline("SCAN \(cursor)") == ["[0 [other]]"])
        let clear = """
            local cursor, count = '0', 0
            repeat
                local page = redis.call('SCAN', cursor, 'MATCH', 'cache:*')
                for _, key in ipairs(page[2]) do count = count + redis.call('DEL', key) end
                cursor = page[1]
            until cursor == '0'
            return count
            """
        #expect(try eval(clear) == "201")
        try expect("KEYS *", "[other]")
    }

    /// Checks MONITOR and the statistics for a script that first runs at its leader, and then in several passes.
    func checkTraces() throws {
        let clients = try cluster.nodes.map { try RESPConnection(port: $0.resp, within: 30) }
        let monitors = try cluster.nodes.map { try RESPConnection(port: $0.resp, within: 30) }
        try client.run("MSET c d d end")
        for monitor in monitors { try monitor.run("MONITOR") }
        // The first command uses a collection, so the script moves from the client's node to the leader.
        let script = "redis.call('LLEN', 'a') redis.call('HLEN', 'a') return redis.call('GET', redis.call('GET', 'c'))"
        #expect(try eval(script, "a") == "end")
        var (counts, shownCount) = ([Substring](), 0)
        for (client, monitor) in zip(clients, monitors) {
            counts += try client.ask("INFO", "commandstats").plain.matches(of: /cmdstat_hlen:calls=(\d+)/).map(\.1)
            try client.run("ECHO last")
            while case let line = try monitor.answer().plain, !line.contains("ECHO") {
                if line.contains(#"lua] "HLEN""#) { shownCount += 1 }
            }
        }
        #expect(counts == ["1"])
        #expect(shownCount == 1)
    }
}
