import KVBase
import KVFakeService
import KVService
import NIOCore
import NIOEmbedded
import Testing

@testable import KVRESP
@testable import KVRedisCommands

/// Each test starts with `maxmemory` set to 10 bytes, and with more data than that.
final class DataLimitTests {
    private static let write = "return redis.call('SET', KEYS[1], 1)"

    private let harness: RESPHarness
    private let client: WordClient

    init() throws {
        harness = try RESPHarness()
        client = try WordClient(harness, "SET big 0123456789", "RPUSH jobs a", "CONFIG SET maxmemory 10")
    }

    // Removing the limit stops its periodic check.
    deinit { _ = try? client.ask("CONFIG SET maxmemory 0") }

    @Test(arguments: [
        "SET k v", "INCR n", "LPUSH jobs b", "XGROUP CREATE s g 0 MKSTREAM", "BLMOVE jobs done LEFT LEFT 0",
        "KV.SESSION DO 1 1 1 SET k v", "FUNCTION RESTORE payload",
    ])
    func `a command that adds data is refused`(_ command: String) throws {
        let writes = harness.service.writeCount
        #expect(try client.ask(command).hasPrefix("-OOM command not allowed when used memory > 'maxmemory'."))
        #expect(harness.service.writeCount == writes)
        #expect(try client.connection.session.shared.dataLimitRefusals.value == 1)
    }

    @Test func `a long value is refused before it arrives`() throws {
        #expect(try harness.send(announceLongValue(after: "SET k")).hasPrefix("-OOM "))
    }

    @Test func `reads and removals go on, and writes resume after the next measurement`() throws {
        #expect(try client.ask("GET big; LPOP jobs; EXPIRE big 9; DEL big") == "0123456789 a :1 :1")
        #expect(try client.ask("SET k 0123456789").hasPrefix("-OOM "))
        client.channel.embeddedEventLoop.advanceTime(by: DataLimit.interval)
        #expect(try client.ask("SET k 0123456789") == "+OK")
        client.channel.embeddedEventLoop.advanceTime(by: DataLimit.interval)
        #expect(try client.ask("SET l v").hasPrefix("-OOM "))
        let info = try client.ask("INFO memory")
        #expect(info.contains(" data_bytes:11 maxmemory:10 "))
    }

    @Test func `the removals of Redis 8 and Valkey 9 go on`() throws {
        let removals = "DELEX big IFEQ x; DELIFEQ big x; HGETDEL h FIELDS 1 f; XDELEX s IDS 1 1; XACKDEL s g IDS 1 1"
        #expect(try !client.ask(removals).contains("OOM"))
    }

    @Test func `a new limit applies to the next command of a pipeline`() throws {
        #expect(
            try client.ask("CONFIG SET maxmemory 1KB; SET k v; CONFIG GET maxmemory") == "+OK +OK *2 maxmemory 1024"
        )
        #expect(try client.ask("CONFIG SET maxmemory 1; SET k v").hasPrefix("+OK -OOM "))
    }

    @Test(arguments: ["", "-1", "1.5gb", "mb", "10 mb", "18446744073709551615k"])
    func `a malformed size changes nothing`(_ size: String) throws {
        #expect(try harness.call("CONFIG", "SET", "maxmemory", size).contains("must be a memory value"))
        #expect(try client.ask("CONFIG GET maxmemory") == "*2 maxmemory 10")
    }

    @Test func `a transaction that adds data is discarded as a whole`() throws {
        #expect(try client.ask("MULTI; DEL big; SET k v; EXEC").contains("-EXECABORT "))
        try client.ask("CONFIG SET maxmemory 0; MULTI; DEL big; SET k v")
        _ = try WordClient(harness, "CONFIG SET maxmemory 10")
        #expect(try client.ask("EXEC").hasPrefix("-EXECABORT Transaction discarded because of: OOM "))
        #expect(try client.ask("MULTI; EXISTS big k; DEL big; EXEC").hasSuffix("*2 :1 :1"))
    }

    @Test func `a key with a database's prefix is held to that database's limit`() throws {
        try client.ask("CONFIG SET maxmemory 0; KV.STOREDKEYS")
        let third = try #require(Database(3))
        func ask(_ words: String, full: Database?) throws -> String {
            var status = EvictionStatus()
            status.full = full.map { DatabaseSet($0) } ?? .none
            try client.connection.session.shared.oversight.dataLimit.follow(status)
            let parts = words.split(separator: " ").map { $0 == "KEY" ? third.stored("k".utf8) : Array($0.utf8) }
            var request = Array("*\(parts.count)\r\n".utf8)
            for part in parts { request += Array("$\(part.count)\r\n".utf8) + part + [13, 10] }
            return try harness.send(request, on: client.channel)
        }
        for command in ["SET KEY v", "MSET k v KEY v", "KV.SESSION DO 1 1 1 SET KEY v"] {
            #expect(try ask(command, full: third).hasPrefix("-OOM "), "\(command)")
        }
        #expect(try ask("SET k KEY", full: third) == "+OK\r\n")
        #expect(try ask("SET KEY v", full: .first) == "+OK\r\n")
        #expect(try ask("MSET KEY v k v", full: .first).hasPrefix("-OOM "))
        #expect(try ask("MULTI", full: nil) + ask("SET KEY v", full: nil) == "+OK\r\n+QUEUED\r\n")
        #expect(try ask("EXEC", full: third).hasPrefix("-EXECABORT Transaction discarded because of: OOM "))
    }

    @Test(arguments: [["k"], ["k", "other"]])
    func `a script may add data only with allow-oom, or after another write`(_ keys: [String]) throws {
        #expect(try eval(harness, Self.write, keys).hasPrefix("-OOM "))
        #expect(try eval(harness, "#!lua\nreturn 1", keys).hasPrefix("-OOM "))
        #expect(harness.service.value("k") == nil)
        #expect(try eval(harness, "return 1", keys) == ":1\r\n")
        #expect(try eval(harness, "#!lua flags=no-writes\nreturn 1", keys) == ":1\r\n")
        #expect(try eval(harness, "#!lua flags=allow-oom\n" + Self.write, keys) == "+OK\r\n")
        #expect(try eval(harness, "return redis.call('LPUSH', 'done', redis.call('LPOP', 'jobs'))", keys) == ":1\r\n")
    }
}
