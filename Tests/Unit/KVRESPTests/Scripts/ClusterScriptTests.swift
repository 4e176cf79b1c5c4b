import KVBase
import KVFakeService
import Testing

/// Node 1 leads the first and the last third of the slots.
@Suite struct `a script on the cluster listener` {
    private static let move = "redis.call('SET', 'b', redis.call('GETDEL', 'a')) return redis.call('GET', 'b')"
    private static let scan = """
        local at, names = '0', {}
        repeat
          local page = redis.call('SCAN', at, 'COUNT', 7)
          at = page[1]
          for _, name in ipairs(page[2]) do names[#names + 1] = name redis.call('DEL', name) end
        until at == '0'
        return names
        """

    private let harness: RESPHarness
    private let own: [String]

    init() throws {
        harness = try RESPHarness { $0.role = .cluster }
        harness.service.divide(among: [NodeID(1), NodeID(2), NodeID(1)])
        let all = (0..<60).map { "key:\($0)" }
        for key in all { _ = try harness.call("SET", key, "v") }
        own = all.filter { !(5_461..<10_922).contains(Int(Slot(key: Array($0.utf8)).rawValue)) }.sorted()
    }

    private func names(_ answer: String) -> [String] {
        answer.split(separator: "\r\n").filter { $0.hasPrefix("key:") }.map(String.init).sorted()
    }

    @Test(arguments: [[], ["a"]]) func `lists and counts the keys of its node`(_ keys: [String]) throws {
        #expect(try names(eval(harness, "return redis.call('KEYS', '*')", keys)) == own)
        #expect(try eval(harness, "#!lua\nreturn redis.call('DBSIZE')", keys) == ":\(own.count)\r\n")
        #expect(try eval(harness, "return redis.call('INFO', 'keyspace')", keys).contains("db0:keys=\(own.count),"))
        #expect(try names(eval(harness, Self.scan, keys)) == own)
        #expect(try harness.call("DBSIZE") == ":0\r\n")
    }

    @Test func `lists the keys of its node inside MULTI`() throws {
        _ = try harness.pipeline("CLUSTER INFO", "MULTI") + eval(harness, Self.scan)
        #expect(try names(harness.call("EXEC")) == own)
    }

    @Test func `without keys is not redirected inside MULTI, and fits any slot`() throws {
        #expect(try harness.pipeline("MULTI", "EVAL return(1) 0", "SET a 1", "EXEC").hasSuffix("*2 :1 +OK"))
        harness.service.follow(NodeID(2))
        #expect(try harness.pipeline("MULTI", "EVAL return(1) 0", "EXEC").hasSuffix("*1 :1"))
    }

    @Test func `continues a scan with the slots that it began with`() throws {
        var (cursor, seen) = ("0", [String]())
        repeat {
            let page = try eval(harness, "return redis.call('SCAN', ARGV[1], 'COUNT', 7)", [], cursor)
            (cursor, seen) = (String(page.split(separator: "\r\n")[2]), seen + names(page))
            harness.service.divide(among: [NodeID(2)])
        } while cursor != "0"
        #expect(seen == own)
    }

    @Test(arguments: ["", "#!lua flags=allow-cross-slot-keys\n"])
    func `may use undeclared keys of other slots`(_ header: String) throws {
        _ = try harness.call("SET", "a", "v")
        #expect(try eval(harness, header + Self.move, ["a", "b"]).hasPrefix("-CROSSSLOT "))
        #expect(try eval(harness, header + Self.move, ["a"]) == "$1\r\nv\r\n")
    }

    @Test func `selects no other database at the leader`() throws {
        let script = "redis.call('LLEN', KEYS[1]) return redis.call('SELECT', 1)"
        #expect(try eval(harness, script, ["a"]).contains("not allowed in cluster mode"))
    }

    @Test func `with a shebang line stays in one slot, and keeps its earlier writes`() throws {
        _ = try harness.call("SET", "a", "v")
        #expect(try eval(harness, "#!lua\n" + Self.move, ["a"]).contains("do not hash to the same slot"))
        #expect(harness.service.value("a") == nil && harness.service.value("b") == nil)
    }
}
