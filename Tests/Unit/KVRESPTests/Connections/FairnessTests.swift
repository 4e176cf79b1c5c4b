import KVBase
import KVFakeService
import KVRequests
import NIOCore
import NIOEmbedded
import Synchronization
import Testing

@Suite struct FairnessTests {
    @Test(arguments: [[], ["a", "job;", "z"]])
    func `a scan ends while keys with rising names arrive, and misses no lasting key`(others: [String]) throws {
        let harness = try RESPHarness()
        func name(_ number: Int) -> String { "job:\(1_000_000 + number)" }
        func add(_ keys: [String]) throws { _ = try harness.send(encode(["MSET"] + keys.flatMap { [$0, "v"] })) }
        let lasting = (0..<300).map(name) + others
        try add(lasting)
        var (cursor, seen, pages) = ("0", Set<String>(), 0)
        repeat {
            let lines = try harness.call("SCAN", cursor).split(separator: "\r\n").map(String.init)
            cursor = lines[2]
            seen.formUnion(lines.dropFirst(4))
            try add((0..<12).map { name(300 + 12 * pages + $0) })
            pages += 1
        } while cursor != "0" && pages < 200
        #expect(cursor == "0")
        #expect(seen.isSuperset(of: lasting))
    }

    @Test(arguments: ["0", "3"])
    func `an MGET that takes several turns keeps its place in a pipeline`(database: String) throws {
        let harness = try RESPHarness()
        _ = try harness.call("SELECT", database)
        let keys = (0..<40_000).map { "k\($0)" }
        let before = encode(["MSET", "k0", "a", "k16384", "b", "k39999", "c"])
        let replies = try harness.send(before + encode(["MGET"] + keys) + encode(["DEL", "k39999"]))
        let nulls = { String(repeating: "$-1\r\n", count: $0) }
        let values = "$1\r\na\r\n\(nulls(16_383))$1\r\nb\r\n\(nulls(23_614))$1\r\nc\r\n"
        let isRight = replies == "+OK\r\n*40000\r\n\(values):1\r\n"
        #expect(isRight)
    }

    @Test(arguments: ["0", "3"])
    func `an MSET, EXISTS and DEL that take several turns keep their places in a pipeline`(database: String) throws {
        let harness = try RESPHarness()
        _ = try harness.call("SELECT", database)
        let keys = (0..<20_000).map { "k\($0)" }
        let commands = [
            ["SET", "k19999", "old"], ["MSET"] + keys.flatMap { [$0, $0] }, ["GET", "k19999"],
            ["EXISTS", "absent"] + keys, ["DEL", "absent"] + keys.dropFirst(), ["EXISTS", "k0", "k19999"],
        ]
        #expect(
            try harness.send(commands.flatMap { encode($0) })
                == "+OK\r\n+OK\r\n$6\r\nk19999\r\n:20000\r\n:19999\r\n:1\r\n"
        )
    }

    @Test(arguments: [(260, "+OK"), (280, "-ERR")])
    func `a sliced MSET that outgrows an entry runs whole, or is refused whole`(length: Int, reply: String) throws {
        let harness = try RESPHarness()
        let value = String(repeating: "v", count: length)
        let many = encode(["MSET"] + (0..<60_000).flatMap { ["k\($0)", value] })
        let lines = try harness.send(many + encode(["EXISTS", "k0", "k59999"])).split(separator: "\r\n")
        #expect(lines.map { $0.prefix(4) } == [reply[...], reply == "+OK" ? ":2" : ":0"])
    }

    @Test(arguments: [["0"], ["1", "k"]])
    func `a script gets all of very many arguments`(keys: [String]) throws {
        let script = encode(["EVAL", "return #ARGV"] + keys + (0..<20_000).map { "\($0)" })
        #expect(try RESPHarness().send(script) == ":20000\r\n")
    }

    @Test(arguments: [false, true])
    func `an EXEC that takes several turns runs whole, unless a watched key has changed`(isChanged: Bool) throws {
        let harness = try RESPHarness()
        let value = String(repeating: "v", count: 100_000)
        _ = try harness.call("WATCH", "{t}w")
        if isChanged { _ = try harness.call("SET", "{t}w", "new") }
        _ = try harness.send(encode(["MULTI"]) + (0..<35).flatMap { encode(["SET", "{t}\($0)", value]) })
        let replies = try harness.send(encode(["STRLEN", "{t}34"]) + encode(["EXEC"]) + encode(["EXISTS", "{t}0"]))
        let whole = "*36\r\n" + String(repeating: "+OK\r\n", count: 35) + ":100000\r\n:1\r\n"
        #expect(replies == "+QUEUED\r\n" + (isChanged ? "*-1\r\n:0\r\n" : whole))
    }
}
