import KVBase
import KVFakeService
import KVRequests
import KVService
import Testing

@testable import KVRedisCommands

/// The commands of Redis 8 and Valkey 9; Tests/Fixtures/redis-examples.txt covers their replies.
@Suite struct NewerCommandTests {
    private let harness: RESPHarness

    init() throws { harness = try RESPHarness() }

    @Test func `MSETEX stores only its keys in the selected database`() throws {
        #expect(try harness.pipeline("SELECT 2", "MSETEX 2 a 1 b 2 NX PX 500", "MGET a b") == "+OK :1 *2 $1 1 $1 2")
        #expect(try harness.pipeline("PTTL b", "SELECT 0", "EXISTS a b") == ":500 +OK :0")
    }

    @Test func `MSETEX goes to the coordinator if its keys span groups`() throws {
        harness.service.divide(among: [NodeID(1), NodeID(2)])
        #expect(try harness.pipeline("MSETEX 2 a 1 b 2 XX") == ":0")
        #expect(harness.service.lastItems.map(\.operation) == [.coordinated])
    }

    @Test func `MSETEX with XX in a script writes all keys or none`() throws {
        let script = "return redis.call('MSETEX', 2, KEYS[1], 'x', KEYS[2], 'y', 'XX')"
        _ = try harness.pipeline("SET {k}a 1")
        #expect(try eval(harness, script, ["{k}a", "{k}b"]) == ":0\r\n")
        _ = try harness.pipeline("SET {k}b 1")
        #expect(try eval(harness, script, ["{k}a", "{k}b"]) == ":1\r\n")
        #expect(try harness.pipeline("MGET {k}a {k}b") == "*2 $1 x $1 y")
    }

    @Test func `a malformed digest gets one reply, even with GET`() throws {
        #expect(
            try harness.pipeline("SET k v", "SET k w IFDNE 12 GET", "GET k")
                == "+OK -ERR must be exactly 16 hexadecimal characters $1 v"
        )
    }

    @Test func `DBSIZE in a script counts the selected database, with the script's own changes`() throws {
        _ = try harness.pipeline("SET a 1", "SELECT 1", "MSET a 1 b 1")
        let script = "redis.call('SET', 'c', 1) return redis.call('DBSIZE')"
        #expect(try eval(harness, script, []) == ":3\r\n")
    }

    @Test func `INFO in a script sends no request, unless it must count keys`() throws {
        // A node refreshes its status every second; here, INFO does it.
        _ = try harness.call("INFO", "server")
        #expect(try eval(harness, "return redis.call('INFO', 'server')", []).contains("redis_version:7.4.0"))
        #expect(harness.service.lastItems.isEmpty)
        let script = "redis.call('SET', 'c', 1, 'EX', 9) return redis.call('INFO', 'keyspace')"
        #expect(try eval(harness, script, []).contains("db0:keys=1,expires=1,avg_ttl=9000"))
    }

    @Test func `a comparison needs permission to read, and DBSIZE in a script permission to read all keys`() throws {
        let guarded = try GuardedHarness()
        let grants = [AccessGrant(.write, prefix: Array("log".utf8))]
        guarded.change(.addUser("log", isAdministrator: false, passwordHash: "loglog", grants: grants))
        let client = try guarded.client("log")
        #expect(try client.ask("MSETEX 1 log1 v EX 9; HSETEX log2 FIELDS 1 f v; DELEX log1") == ":1 :1 :1")
        for line in [
            "SET log1 v IFNE w", "DELEX log1 IFEQ v", "DELIFEQ log1 v", "DIGEST log1", "HGETDEL log2 FIELDS 1 f",
            "HGETEX log2 FIELDS 1 f", "MSETEX 2 log1 v other v", "XDELEX other IDS 1 1",
            "EVAL return(redis.call('DBSIZE')) 0",
        ] {
            #expect(try client.ask(line).hasPrefix("-NOPERM "), "\(line)")
        }
    }

    @Test func `a library can register its functions through the name server`() throws {
        let library = "#!lua name=l\nserver.register_function('f', function() return server.call('ECHO', 'x') end)"
        #expect(try harness.call("FUNCTION", "LOAD", library) == "$1\r\nl\r\n")
        #expect(try harness.pipeline("FCALL f 0") == "$1 x")
    }
}
