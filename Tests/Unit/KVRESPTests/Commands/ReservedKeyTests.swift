import KVBase
import Testing

/// A client of database 0 must not reach another database through the prefix of its stored keys.
struct ReservedKeyTests {
    private let harness: RESPHarness
    private let stored: [UInt8]

    init() throws {
        harness = try RESPHarness()
        stored = try #require(Database(1)).stored("secret".utf8)
        try #require(try harness.pipeline("SELECT 1", "SET secret 1", "SELECT 0", "SET own 2") == "+OK +OK +OK +OK")
    }

    private func ask(_ words: String...) throws -> String { try harness.send(encode(words, with: stored)) }

    @Test(
        arguments: [
            ["GET", "%"], ["MSET", "a", "1", "%", "2"], ["DEL", "own", "%"], ["RENAME", "own", "%"], ["WATCH", "%"],
            ["BLPOP", "%", "1"], ["OBJECT", "ENCODING", "%"], ["SORT", "list", "STORE", "%"], ["HSET", "%", "f", "v"],
            ["KV.SESSION", "DO", "1", "1", "1", "DEL", "%"], ["EVAL", "return 1", "1", "%"],
            ["EVAL", "return redis.call('DEL', ARGV[1])", "0", "%"],
            ["EVAL", "return redis.call('HLEN', ARGV[1])", "0", "%"],
        ]
    )
    func `a key with the reserved bytes is refused`(words: [String]) throws {
        #expect(try harness.send(encode(words, with: stored)).contains("cannot start with the reserved bytes"))
        #expect(try harness.pipeline("GET own", "SELECT 1", "GET secret") == "$1 2 +OK $1 1")
    }

    @Test func `a transaction with such a key changes nothing`() throws {
        _ = try harness.pipeline("MULTI", "DEL own")
        _ = try ask("DEL", "%")
        #expect(try harness.pipeline("EXEC").hasPrefix("-EXECABORT"))
        #expect(try harness.pipeline("GET own") == "$1 2")
    }

    @Test func `a SORT pattern with the reserved bytes is refused`() throws {
        let pattern = Array(stored.dropLast()) + Array("*".utf8)
        #expect(try harness.send(encode(["SORT", "list", "GET", "%"], with: pattern)).contains("reserved bytes"))
    }

    @Test(arguments: [("PING", 0), ("KV.STOREDKEYS", 0), ("KV.STOREDKEYS", 8)])
    func `a member cannot complete the prefix of a SORT pattern`(first: String, count: Int) throws {
        _ = try harness.pipeline(first)
        _ = try harness.send(encode(["SADD", "set", "%"], with: Array(stored.dropFirst(count))))
        let pattern = Array(stored.prefix(count)) + Array("*".utf8)
        let reply = try harness.send(encode(["SORT_RO", "set", "ALPHA", "GET", "%"], with: pattern))
        #expect(reply.contains("reserved bytes"))
    }

    @Test func `values and the keys of other databases may start with those bytes`() throws {
        #expect(try ask("SET", "own", "%") == "+OK\r\n")
        _ = try harness.pipeline("SELECT 2")
        #expect(try ask("SET", "%", "v") == "+OK\r\n")
        #expect(try ask("MOVE", "%", "0").contains("reserved bytes"))
    }

    @Test func `a client may ask for stored keys until it resets its connection, but its scripts may not`() throws {
        #expect(try harness.pipeline("KV.STOREDKEYS") == "+OK")
        #expect(try ask("GET", "%") == "$1\r\n1\r\n")
        #expect(try ask("EVAL", "return redis.call('GET', ARGV[1])", "0", "%").contains("reserved bytes"))
        _ = try harness.pipeline("RESET")
        #expect(try ask("GET", "%").contains("reserved bytes"))
    }
}
