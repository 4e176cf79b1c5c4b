import KVBase
import KVRequests
import Testing

@testable import KVRedisCommands

/// Sends command lines one after the other and returns the last answer.
private func last(_ harness: RESPHarness, _ lines: String...) throws -> String {
    var answer = ""
    for line in lines { answer = try harness.send(encode(line: line)) }
    return answer
}

@Suite struct TransactionTests {
    @Test func `commands after MULTI are queued and done by EXEC as one request`() throws {
        let harness = try RESPHarness()
        #expect(try last(harness, "MULTI") == "+OK\r\n")
        #expect(try last(harness, "SET {k}a 1") == "+QUEUED\r\n")
        _ = try last(
            harness,
            "INCR {k}a",
            "MGET {k}a {k}none",
            "DEL {k}a {k}none",
            "TTL {k}a",
            "PING",
            "GETRANGE {k}a 0 1"
        )
        let before = harness.service.counts
        #expect(
            try last(harness, "EXEC")
                == "*7\r\n+OK\r\n:2\r\n*2\r\n$1\r\n2\r\n$-1\r\n:1\r\n:-2\r\n+PONG\r\n$0\r\n\r\n"
        )
        #expect(harness.service.counts.requests == before.requests + 1)
        #expect(try last(harness, "EXEC") == "-ERR EXEC without MULTI\r\n")
    }

    @Test func `an EXEC that only reads needs no place in the log, even behind writes`() throws {
        let harness = try RESPHarness()
        let burst = { (lines: String...) in
            let before = harness.service.writeCount
            let answer = try harness.send(lines.flatMap { encode(line: $0) })
            return (answer, harness.service.writeCount - before)
        }
        #expect(try burst("SET {k}a 1") == ("+OK\r\n", 1))
        let answer = "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n$1\r\n1\r\n:0\r\n"
        #expect(try burst("MULTI", "GET {k}a", "EXISTS {k}b", "EXEC") == (answer, 0))
        #expect(try burst("WATCH {k}a", "MULTI", "GET {k}a", "EXISTS {k}b", "EXEC") == ("+OK\r\n" + answer, 0))
        #expect(try burst("SET {k}a 1", "MULTI", "GET {k}a", "EXISTS {k}b", "EXEC") == ("+OK\r\n" + answer, 1))
        // A read-only transaction still aborts if a watched key has changed.
        let changed = try burst("WATCH {k}a", "SET {k}a 2", "MULTI", "GET {k}a", "EXEC")
        #expect(changed == ("+OK\r\n+OK\r\n+OK\r\n+QUEUED\r\n*-1\r\n", 1))
        _ = try last(harness, "WATCH {k}a", "SET {k}a 3", "MULTI", "GET {k}a")
        #expect(try burst("EXEC") == ("*-1\r\n", 0))
        #expect(try burst("MULTI", "GET {k}a", "GETDEL {k}a", "EXEC").1 == 1)
    }

    @Test func `a command that fails in EXEC fails alone, as in Redis`() throws {
        let harness = try RESPHarness()
        let answer = try last(harness, "SET {k}a x", "MULTI", "INCR {k}a", "SET {k}b 1 EX x", "SET {k}b 1", "EXEC")
        #expect(
            answer == "*3\r\n-ERR value is not an integer or out of range\r\n"
                + "-ERR value is not an integer or out of range\r\n+OK\r\n"
        )
    }

    @Test(arguments: [
        ("NOPE", "-ERR unknown command 'NOPE', with args beginning with: \r\n"),
        ("GET", "-ERR wrong number of arguments for 'get' command\r\n"),
        ("KEYS *", "-ERR 'keys' cannot share a transaction with WATCH or other commands; send it outside MULTI\r\n"),
        ("HELLO", "-ERR 'hello' is not supported in a transaction\r\n"),
    ])
    func `a command that is refused while queued makes EXEC refuse all`(line: String, answer: String) throws {
        let harness = try RESPHarness()
        #expect(try last(harness, "MULTI", "SET a 1", line) == answer)
        #expect(try last(harness, "EXEC") == "-EXECABORT Transaction discarded because of previous errors.\r\n")
        #expect(try last(harness, "GET a") == "$-1\r\n")
    }

    @Test func `a WATCH that exceeds a limit makes the next EXEC fail`() throws {
        let (harness, long) = (try RESPHarness(), String(repeating: "k", count: Limits.keyBytesDefault + 1))
        #expect(try last(harness, "WATCH a \(long)", "MULTI", "SET a 1", "EXEC").hasPrefix("-EXECABORT"))
        #expect(try last(harness, "MULTI", "INCR a", "EXEC") == "*1\r\n:1\r\n")
    }

    @Test func `a transaction that exceeds a limit selects no database`() throws {
        let (harness, long) = (try RESPHarness(), String(repeating: "k", count: Limits.keyBytesDefault + 1))
        #expect(try last(harness, "SET a 1", "MULTI", "SELECT 2", "GET \(long)", "EXEC").hasPrefix("-EXECABORT"))
        #expect(try last(harness, "GET a") == "$1\r\n1\r\n")
    }

    @Test func `nested MULTI and WATCH within are refused, and the queue goes on`() throws {
        let harness = try RESPHarness()
        #expect(try last(harness, "MULTI", "MULTI") == "-ERR MULTI calls can not be nested\r\n")
        #expect(try last(harness, "WATCH a") == "-ERR WATCH inside MULTI is not allowed\r\n")
        #expect(try last(harness, "SET a 1", "EXEC") == "*1\r\n+OK\r\n")
    }

    @Test func `keys of different slots are written together, and the answers come in the commands' order`() throws {
        let harness = try RESPHarness()
        _ = try last(
            harness,
            "MULTI",
            "SET a 1",
            "SET b 2",
            "PING",
            "INCR a",
            "MGET b a none",
            "GET b",
            "GETRANGE a 0 0"
        )
        let before = harness.service.counts
        #expect(
            try last(harness, "EXEC")
                == "*7\r\n+OK\r\n+OK\r\n+PONG\r\n:2\r\n*3\r\n$1\r\n2\r\n$1\r\n2\r\n$-1\r\n"
                + "$1\r\n2\r\n$1\r\n2\r\n"
        )
        #expect(harness.service.counts.batches == before.batches + 1)
        let failing = try last(harness, "MULTI", "INCR a", "SET b x", "INCR b", "GET a", "EXEC")
        #expect(failing.hasPrefix("*4\r\n:3\r\n+OK\r\n-ERR value is not an integer"))
    }

    @Test(arguments: [["WATCH a"], ["HELLO 3", "WATCH {b}1"]])
    func `after WATCH a transaction may have keys of different slots`(before: [String]) throws {
        let harness = try RESPHarness()
        for line in before { _ = try last(harness, line) }
        let answer = try last(harness, "MULTI", "SET a 1", "SET b 1", "EXEC")
        #expect(answer == "*2\r\n+OK\r\n+OK\r\n")
        #expect(try last(harness, "WATCH a b", "DEL a", "MULTI", "DEL b", "EXEC", "EXISTS a b") == ":1\r\n")
    }

    @Test func `a client of Redis Cluster may not name keys of different slots`() throws {
        let harness = try RESPHarness { $0.role = .cluster }
        let answer = try last(harness, "MULTI", "SET a 1", "SET b 1", "EXEC")
        #expect(answer == "-CROSSSLOT Keys in request don't hash to the same slot\r\n")
    }

    @Test func `DISCARD and RESET forget the queue`() throws {
        let harness = try RESPHarness()
        #expect(try last(harness, "MULTI", "SET a 1", "DISCARD") == "+OK\r\n")
        #expect(try last(harness, "MULTI", "SET a 1", "RESET") == "+RESET\r\n")
        #expect(try last(harness, "GET a") == "$-1\r\n")
    }

    @Test(arguments: [
        (["SET {k}a 2"], "*-1\r\n"), (["GET {k}a"], "*1\r\n+OK\r\n"), (["SET {k}b 1"], "*1\r\n+OK\r\n"),
        (["UNWATCH", "SET {k}a 2"], "*1\r\n+OK\r\n"), (["SET {k}absent 1"], "*-1\r\n"),
        (["DEL {k}a", "SET {k}a 1"], "*-1\r\n"),
    ])
    func `EXEC after WATCH is done only if no watched key changed`(between: [String], answer: String) throws {
        let harness = try RESPHarness()
        _ = try last(harness, "SET {k}a 1", "WATCH {k}a {k}absent")
        for line in between { _ = try last(harness, line) }
        #expect(try last(harness, "MULTI", "SET {k}done 1", "EXEC") == answer)
        // EXEC clears the watched keys whether or not the transaction ran.
        _ = try last(harness, "SET {k}a 5")
        #expect(try last(harness, "MULTI", "SET {k}done 1", "EXEC") == "*1\r\n+OK\r\n")
    }

    @Test func `a WATCH after RESET has the versions of its own keys`() throws {
        let harness = try RESPHarness()
        _ = try last(harness, "SET {k}a 1", "SET {k}a 2")
        harness.service.hold()
        _ = try harness.send(["WATCH {k}a", "RESET", "WATCH {k}b"].flatMap { encode(line: $0) })
        for _ in 0..<3 {
            harness.service.release(keepHolding: true)
            _ = try harness.received()
        }
        harness.service.release()
        _ = try harness.received()
        #expect(try last(harness, "MULTI", "SET {k}b 1", "EXEC") == "*1\r\n+OK\r\n")
    }

    @Test func `a pipelined WATCH, MULTI, EXEC waits for the versions`() throws {
        let harness = try RESPHarness()
        harness.service.hold()
        let lines = ["WATCH {k}a", "MULTI", "SET {k}a 1", "EXEC", "GET {k}a"]
        #expect(try harness.send(lines.flatMap { encode(line: $0) }) == "")
        for _ in 0..<4 {
            harness.service.release(keepHolding: true)
            _ = try harness.received()
        }
        harness.service.release()
        _ = try harness.received()
        #expect(try last(harness, "GET {k}a") == "$1\r\n1\r\n")
    }

    @Test func `RESP3 tells a broken watch by a null`() throws {
        let harness = try RESPHarness()
        let answer = try last(harness, "HELLO 3", "WATCH k", "SET k 1", "MULTI", "GET k", "EXEC")
        #expect(answer == "_\r\n")
    }

    @Test func `an empty transaction and one without keys are answered here`() throws {
        let harness = try RESPHarness()
        #expect(try last(harness, "MULTI", "EXEC") == "*0\r\n")
        #expect(try last(harness, "MULTI", "PING", "ECHO x", "EXEC") == "*2\r\n+PONG\r\n$1\r\nx\r\n")
    }

    @Test func `a queue has bounds`() throws {
        let harness = try RESPHarness { $0.queuedBytesMax = 300 }
        let answer = try last(harness, "MULTI", "PING", "PING", "PING")
        #expect(answer.hasPrefix("-ERR the transaction is over the limit of 300 bytes; raise limits.atomic_bytes"))
        #expect(try last(harness, "EXEC") == "-EXECABORT Transaction discarded because of previous errors.\r\n")
    }
}

@Suite struct RESPSessionTests {
    private func open(_ harness: RESPHarness) throws -> String {
        let answer = try last(harness, "KV.SESSION OPEN")
        return String(answer.dropFirst().prefix { $0.isNumber })
    }

    @Test func `a command that is sent again is answered as before and done once`() throws {
        let harness = try RESPHarness()
        let session = try open(harness)
        for _ in 0..<3 { #expect(try last(harness, "KV.SESSION DO \(session) 1 1 INCR n") == ":1\r\n") }
        #expect(try last(harness, "KV.SESSION DO \(session) 2 1 INCR n") == ":2\r\n")
        #expect(try last(harness, "KV.SESSION KEEP \(session)") == ":1\r\n")
        #expect(try last(harness, "KV.SESSION CLOSE \(session)") == ":1\r\n")
        #expect(try last(harness, "KV.SESSION DO \(session) 3 1 INCR n").hasPrefix("-UNKNOWN"))
    }

    @Test(arguments: [true, false])
    func `a retry gets the first reply, whichever attempt watches keys`(watchesFirst: Bool) throws {
        let harness = try RESPHarness()
        let exec = "KV.SESSION DO \(try open(harness)) 1 1 EXEC"
        for watches in [watchesFirst, !watchesFirst] {
            if watches { _ = try last(harness, "WATCH {k}n {k}other") }
            #expect(
                try last(harness, "MULTI", "INCR {k}n", "PING", "RPUSH {k}l a b", exec) == "*3\r\n:1\r\n+PONG\r\n:2\r\n"
            )
        }
    }

    @Test func `a transaction publishes nothing if one of its reads exceeds a size limit`() throws {
        let harness = try RESPHarness()
        let listener = try harness.connect()
        _ = try harness.pipeline("SUBSCRIBE news", on: listener)
        let answer = try last(harness, "SADD s m", "MULTI", "SRANDMEMBER s -20000000", "PUBLISH news sent", "EXEC")
        #expect(answer.hasPrefix("-ERR the command's reply would be longer than limits.atomic_bytes"))
        #expect(try harness.received(on: listener) == "")
    }

    @Test func `a one-pair MSET works in a session`() throws {
        let harness = try RESPHarness()
        #expect(try last(harness, "KV.SESSION DO \(try open(harness)) 1 1 MSET k v") == "+OK\r\n")
    }

    @Test func `a retry does not publish its messages again`() throws {
        let harness = try RESPHarness()
        let (exec, listener) = ("KV.SESSION DO \(try open(harness)) 1 1 EXEC", try harness.connect())
        _ = try harness.pipeline("SUBSCRIBE news", on: listener)
        for _ in 0..<2 { _ = try last(harness, "MULTI", "INCR n", "PUBLISH news paid", exec) }
        #expect(try harness.received(on: listener) == "*3\r\n$7\r\nmessage\r\n$4\r\nnews\r\n$4\r\npaid\r\n")
    }

    @Test func `a retry of a transaction without keys does not publish again either`() throws {
        let harness = try RESPHarness()
        let (exec, listener) = ("KV.SESSION DO \(try open(harness)) 1 1 EXEC", try harness.connect())
        _ = try harness.pipeline("SUBSCRIBE news", on: listener)
        for _ in 0..<2 { #expect(try last(harness, "MULTI", "PUBLISH news paid", exec) == "*1\r\n:1\r\n") }
        #expect(try harness.received(on: listener) == "*3\r\n$7\r\nmessage\r\n$4\r\nnews\r\n$4\r\npaid\r\n")
    }

    @Test func `a transaction without keys goes to the slot that its session was opened for`() throws {
        let harness = try RESPHarness()
        for key in ["n", "{user}:7", "orders"] {
            let session = try last(harness, "KV.SESSION OPEN 60000 \(key)").filter(\.isNumber)
            let reply = try last(harness, "MULTI", "PUBLISH news paid", "KV.SESSION DO \(session) 1 1 EXEC")
            #expect(reply == "*1\r\n:0\r\n")
            #expect(harness.service.lastItems.first?.slot == Slot(key: Array(key.utf8)))
        }
    }

    @Test func `a session can be opened for one key`() throws {
        let harness = try RESPHarness()
        let session = try last(harness, "KV.SESSION OPEN 60000 n").filter(\.isNumber)
        for _ in 0..<2 { #expect(try last(harness, "KV.SESSION DO \(session) 1 1 INCR n") == ":1\r\n") }
        #expect(try last(harness, "KV.SESSION OPEN 0 n").hasPrefix("-ERR a session's time to live"))
        #expect(try last(harness, "KV.SESSION OPEN 60000 n m").hasPrefix("-ERR KV.SESSION takes"))
    }

    @Test func `commands of several keys and transactions are done once as well`() throws {
        let harness = try RESPHarness()
        let session = try open(harness)
        _ = try last(harness, "MSET {k}a 1 {k}b 2")
        for _ in 0..<2 { #expect(try last(harness, "KV.SESSION DO \(session) 1 1 DEL {k}a {k}b {k}c") == ":2\r\n") }
        for _ in 0..<2 { #expect(try last(harness, "KV.SESSION DO \(session) 2 1 MSETNX {k}a 1 {k}b 2") == ":1\r\n") }
        #expect(try last(harness, "KV.SESSION DO \(session) 3 1 DEL a b").hasPrefix("-CROSSSLOT"))
        for _ in 0..<2 {
            #expect(
                try last(harness, "MULTI", "INCR {k}a", "KV.SESSION DO \(session) 4 1 EXEC") == "*1\r\n:2\r\n"
            )
        }
        for _ in 0..<2 {
            #expect(try last(harness, "KV.SESSION DO \(session) 5 1 GETDEL {k}a") == "$1\r\n2\r\n")
        }
        #expect(try last(harness, "KV.SESSION DO \(session) 6 1 SET {k}a 1 EX x").hasPrefix("-ERR value is not"))
    }
}

@Suite struct RedirectTests {
    @Test func `a node that does not lead redirects the client to the leader`() throws {
        let harness = try RESPHarness { $0.role = .cluster }
        #expect(try last(harness, "SET foo 1") == "+OK\r\n")
        harness.service.follow(NodeID(2))
        #expect(try last(harness, "GET foo").hasPrefix("-TRYAGAIN"))
        #expect(try last(harness, "GET foo") == "-MOVED 12182 10.0.0.2:6400\r\n")
        #expect(try last(harness, "MULTI", "SET foo 1", "EXEC") == "-MOVED 12182 10.0.0.2:6400\r\n")
        #expect(try last(harness, "READONLY", "GET foo") == "$1\r\n1\r\n")
    }

    @Test(arguments: ["MGET a b", "MSET a 1 b 2", "DEL a b", "EXISTS a b", "TOUCH a b", "UNLINK a b"])
    func `keys of different slots are refused there`(line: String) throws {
        let harness = try RESPHarness { $0.role = .cluster }
        #expect(try last(harness, line) == "-CROSSSLOT Keys in request don't hash to the same slot\r\n")
    }

    @Test func `a cluster client is told who serves which slots`() throws {
        let harness = try RESPHarness { $0.role = .cluster }
        let slots = try last(harness, "CLUSTER SLOTS")
        #expect(slots.hasPrefix("*1\r\n*5\r\n:0\r\n:16383\r\n*4\r\n$8\r\n10.0.0.1\r\n:6400\r\n$40\r\n"))
        #expect(slots.contains("$8\r\n10.0.0.3\r\n:6400\r\n"))
        #expect(try last(harness, "CLUSTER INFO").contains("cluster_state:ok\r\n"))
        let nodes = try last(harness, "CLUSTER NODES")
        #expect(nodes.contains("10.0.0.1:6400@0 myself,master - 0 0 0 connected 0-16383\n"))
        #expect(nodes.contains("10.0.0.2:6400@0 slave "))
        #expect(try last(harness, "CLUSTER MYID").hasPrefix("$40\r\n"))
        #expect(try last(harness, "CLUSTER SHARDS").hasPrefix("*1\r\n*4\r\n$5\r\nslots\r\n*2\r\n:0\r\n:16383\r\n"))
        #expect(try last(harness, "INFO cluster").contains("cluster_enabled:1"))
    }
}

@Suite struct ToolTests {
    @Test func `slow commands are remembered without their arguments`() throws {
        let harness = try RESPHarness()
        _ = try last(harness, "CONFIG SET slowlog-log-slower-than 0")
        _ = try last(harness, "SET secret value")
        let answer = try last(harness, "SLOWLOG GET 1")
        #expect(answer.contains("$3\r\nset\r\n"))
        #expect(!answer.contains("secret"))
        #expect(try last(harness, "SLOWLOG RESET", "CONFIG SET slowlog-log-slower-than -1", "SLOWLOG LEN") == ":1\r\n")
    }

    @Test func `the slow log keeps its newest entries, each with the client's address and name`() throws {
        let harness = try RESPHarness()
        _ = try last(harness, "CLIENT SETNAME worker", "CONFIG SET slowlog-log-slower-than 0 slowlog-max-len 2")
        for command in ["PING", "PING", "PING", "PING", "GET k"] { _ = try last(harness, command) }
        let answer = try last(harness, "SLOWLOG GET -1")
        #expect(answer.hasPrefix("*2\r\n*6\r\n"))
        #expect(answer.contains("$3\r\nget\r\n$11\r\n127.0.0.1:1\r\n$6\r\nworker\r\n*6\r\n"))
    }

    @Test func `INFO counts commands`() throws {
        let harness = try RESPHarness()
        _ = try last(harness, "SET a 1", "SET a 2", "INCR b", "SET c x", "INCR c")
        #expect(try last(harness, "INFO commandstats").contains("cmdstat_set:calls=3,"))
        #expect(try last(harness, "INFO commandstats").contains("cmdstat_incr:calls=2,"))
        #expect(try !last(harness, "INFO").contains("cmdstat"))
        #expect(try last(harness, "INFO stats").contains("total_commands_processed:"))
    }

    @Test func `a client can be killed`() throws {
        let harness = try RESPHarness()
        #expect(try last(harness, "CLIENT KILL ID 77") == ":0\r\n")
        #expect(try last(harness, "CLIENT KILL ID \(harness.id())") == ":0\r\n")
        #expect(try last(harness, "CLIENT KILL ID \(harness.id()) SKIPME no") == ":1\r\n")
        #expect(!harness.channel.isActive)
    }
}
