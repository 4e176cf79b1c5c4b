import KVBase
import KVRequests
import Testing

@testable import KVRedisCommands

@Suite struct `numbered databases` {
    private let harness: RESPHarness

    init() throws { harness = try RESPHarness() }

    @Test func `a name has its own value in each database`() throws {
        for number in 0..<16 { #expect(try harness.pipeline("SELECT \(number)", "SET k \(number + 10)") == "+OK +OK") }
        for number in 0..<16 {
            #expect(try harness.pipeline("SELECT \(number)", "GET k", "DBSIZE") == "+OK $2 \(number + 10) :1")
        }
        #expect(try harness.pipeline("SELECT 16", "GET k") == "-ERR DB index is out of range $2 25")
        #expect(try harness.pipeline("CLIENT INFO").contains(" db=15 "))
        #expect(try harness.pipeline("RESET", "GET k") == "+RESET $2 10")
    }

    /// Keys at fixed, counted and optional positions, in subcommands, in patterns and in replies.
    @Test(arguments: [
        ["MSET a 1 b 2", "MGET a b c", "DEL a b", "EXISTS a b"],
        ["SET a 1", "GET a", "OBJECT ENCODING a", "RENAME a {a}b", "COPY {a}b a", "GET a"],
        ["ZADD {t}a 1 x", "ZADD {t}b 2 x", "ZUNIONSTORE {t}c 2 {t}a {t}b WEIGHTS 1 2", "ZMPOP 2 {t}d {t}c MIN"],
        ["SET {t}a 1", "BITOP NOT {t}b {t}a", "BITCOUNT {t}b", "RPUSH {t}l x", "LMPOP 1 {t}l LEFT"],
        [
            "RPUSH {t}l 1 2", "MSET {t}w1 9 {t}w2 3", "HSET {t}h1 f one",
            "SORT {t}l BY {t}w* GET # GET {t}h*->f STORE {t}s", "LRANGE {t}s 0 -1", "SORT {t}l BY nosort",
        ],
        ["WATCH a", "MULTI", "INCR a", "GET a", "EXEC", "KEYS *", "SCAN 0 MATCH a*", "RANDOMKEY"],
        ["ZUNIONSTORE a 9 b", "LMPOP x a LEFT", "OBJECT HELP", "COMMAND GETKEYS GET a"],
    ])
    func `commands answer as in database 0, and leave it empty`(lines: [String]) throws {
        let first = try RESPHarness()
        _ = try harness.pipeline("SELECT 7")
        for line in lines { #expect(try harness.pipeline(line) == first.pipeline(line), "\(line)") }
        #expect(try harness.pipeline("DBSIZE") == first.pipeline("DBSIZE"))
        #expect(try harness.pipeline("SELECT 0", "DBSIZE", "KEYS *") == "+OK :0 *0")
    }

    @Test func `the limit of a key counts only its name`() throws {
        let harness = try RESPHarness(limits: RequestLimits(keyBytesMax: 4, valueBytesMax: 100))
        #expect(try harness.pipeline("SELECT 1", "SET abcd 1", "MOVE abcd 2") == "+OK +OK :1")
        #expect(
            try harness.pipeline("SET abcde 1") == "-ERR key of 5 bytes is over the limit of 4; see limits.key_bytes"
        )
    }

    @Test func `MOVE and COPY reach other databases and overwrite only if asked`() throws {
        #expect(
            try harness.pipeline("SET a 1 EX 50", "MOVE a 3", "MOVE a 3", "SET a 2", "MOVE a 3") == "+OK :1 :0 +OK :0"
        )
        #expect(try harness.pipeline("SELECT 3", "GET a", "TTL a", "COPY a a DB 0") == "+OK $1 1 :50 :0")
        #expect(try harness.pipeline("COPY a a DB 0 REPLACE", "SELECT 0", "GET a") == ":1 +OK $1 1")
        for line in ["MOVE a 0", "COPY a a DB 0"] {
            #expect(try harness.pipeline(line) == "-ERR source and destination objects are the same")
        }
        #expect(try harness.pipeline("MOVE a 16") == "-ERR DB index is out of range")
    }

    @Test func `FLUSHDB clears one database, and FLUSHALL all`() throws {
        _ = try harness.pipeline("SET a 1", "SELECT 1", "SET b 1 EX 100", "SET c 1 EX 300", "SELECT 2", "SET d 1")
        let info = try harness.pipeline("INFO keyspace")
        #expect(info.contains("db0:keys=1,expires=0,avg_ttl=0 db1:keys=2,expires=2,avg_ttl=200000 db2:keys=1,"))
        #expect(try harness.pipeline("FLUSHDB", "DBSIZE", "SELECT 0", "DBSIZE", "FLUSHDB") == "+OK :0 +OK :1 +OK")
        #expect(try harness.pipeline("DBSIZE", "SELECT 1", "DBSIZE", "FLUSHALL", "DBSIZE") == ":0 +OK :2 +OK :0")
    }

    @Test func `a scan of database 0 passes over the others and finds the keys behind them`() throws {
        _ = try harness.pipeline("SET a 1", "SELECT 1", "MSET b 1 c 1", "SELECT 0")
        _ = try harness.send(Array("*3\r\n$3\r\nSET\r\n$2\r\n".utf8) + [0xff, 0x7a] + "\r\n$1\r\n1\r\n".utf8)
        #expect(try harness.pipeline("SCAN 0 COUNT 2") == "*2 $1 0 *2 $1 a $2 \u{fffd}z")
        let cursor = try harness.pipeline("SCAN 0 COUNT 1").split(separator: " ")[2]
        #expect(try harness.pipeline("SCAN \(cursor) COUNT 1") == "*2 $1 0 *1 $2 \u{fffd}z")
    }

    @Test func `SELECT in a transaction counts only if the transaction takes effect`() throws {
        let done = try harness.pipeline("MULTI", "SET a 0", "SELECT 1", "SET a 1", "EXEC", "GET a")
        #expect(done.hasSuffix("*3 +OK +OK +OK $1 1"))
        _ = try harness.pipeline("WATCH a")
        _ = try harness.pipeline("SELECT 1", "SET a 2", on: harness.connect())
        #expect(try harness.pipeline("MULTI", "SELECT 0", "SET a 3", "EXEC", "GET a").hasSuffix("*-1 $1 2"))
    }

    @Test func `a script starts in its caller's database, sees names, and selects only for itself`() throws {
        _ = try harness.pipeline("SELECT 4", "SET a four")
        let script =
            "local v = redis.call('GET', KEYS[1]) redis.call('SELECT', 5) redis.call('SET', KEYS[1], v .. KEYS[1])"
        #expect(try harness.call("EVAL", script, "1", "a") == "$-1\r\n")
        #expect(try harness.pipeline("GET a", "SELECT 5", "GET a") == "$4 four +OK $5 foura")
    }

    @Test func `a write in a session goes to the selected database`() throws {
        let session = try harness.pipeline("KV.SESSION OPEN").dropFirst()
        #expect(try harness.pipeline("SELECT 2", "KV.SESSION DO \(session) 1 1 INCR n", "GET n") == "+OK :1 $1 1")
        #expect(try harness.pipeline("SELECT 0", "GET n") == "+OK $-1")
    }

    @Test func `the cluster listener has only database 0`() throws {
        let harness = try RESPHarness { $0.role = .cluster }
        #expect(try harness.pipeline("SELECT 0", "CONFIG GET databases") == "+OK *2 $9 databases $1 1")
        for line in ["SELECT 1", "MOVE a 1", "COPY a a DB 1"] {
            #expect(try harness.pipeline(line).hasSuffix(" is not allowed in cluster mode"))
        }
    }
}

@Suite struct `transactions of commands that concern all shards` {
    @Test func `they see earlier writes and answer with an array`() throws {
        let harness = try RESPHarness()
        #expect(try harness.pipeline("SET a 1", "MULTI", "DBSIZE", "KEYS *", "EXEC").hasSuffix("*2 :1 *1 $1 a"))
        #expect(try harness.pipeline("MULTI", "FLUSHDB", "EXEC", "GET a") == "+OK +QUEUED *1 +OK $-1")
        #expect(try harness.pipeline("MULTI", "SCAN x", "EXEC") == "+OK +QUEUED *1 -ERR invalid cursor")
    }

    @Test(arguments: [
        ["MULTI", "DBSIZE", "GET a"], ["MULTI", "GET a", "INFO"], ["MULTI", "DBSIZE", "FLUSHDB"],
        ["WATCH a", "MULTI", "FLUSHDB"], ["MULTI"] + Array(repeating: "DBSIZE", count: Transaction.surveysMax + 1),
    ])
    func `anything that could not be atomic is refused`(lines: [String]) throws {
        let harness = try RESPHarness()
        let replies = try lines.map { try harness.pipeline($0) }
        let reason = lines.count > 3 ? "may have at most 16 commands" : "cannot share a transaction"
        #expect(replies.firstIndex { $0.contains(reason) } == lines.count - 1)
        #expect(try harness.pipeline("EXEC").hasPrefix("-EXECABORT"))
    }
}
