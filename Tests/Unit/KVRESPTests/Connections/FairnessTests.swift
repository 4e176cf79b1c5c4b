import KVBase
import KVFakeService
import KVRequests
import NIOCore
import NIOEmbedded
import Synchronization
import Testing

@Suite struct FairnessTests {
    private func upgraded() throws -> RESPHarness {
        let harness = try RESPHarness()
        harness.service.isUpgraded.store(true, ordering: .relaxed)
        return harness
    }

    @Test(arguments: [[], ["a", "job;", "z"]])
    func `a scan ends while keys with rising names arrive, and misses no lasting key`(others: [String]) throws {
        let harness = try upgraded()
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
        let harness = try upgraded()
        let value = String(repeating: "v", count: length)
        let many = encode(["MSET"] + (0..<60_000).flatMap { ["k\($0)", value] })
        let lines = try harness.send(many + encode(["EXISTS", "k0", "k59999"])).split(separator: "\r\n")
        #expect(lines.map { $0.prefix(4) } == [reply[...], reply == "+OK" ? ":2" : ":0"])
    }

    @Test(arguments: [["0"], ["1", "k"]])
    func `a script gets all of very many arguments`(keys: [String]) throws {
        let script = encode(["EVAL", "return #ARGV"] + keys + (0..<20_000).map { "\($0)" })
        #expect(try upgraded().send(script) == ":20000\r\n")
    }

    @Test(arguments: [false, true])
    func `an EXEC that takes several turns runs whole, unless a watched key has changed`(isChanged: Bool) throws {
        let harness = try upgraded()
        let value = String(repeating: "v", count: 100_000)
        _ = try harness.call("WATCH", "{t}w")
        if isChanged { _ = try harness.call("SET", "{t}w", "new") }
        _ = try harness.send(encode(["MULTI"]) + (0..<35).flatMap { encode(["SET", "{t}\($0)", value]) })
        let replies = try harness.send(encode(["STRLEN", "{t}34"]) + encode(["EXEC"]) + encode(["EXISTS", "{t}0"]))
        let whole = "*36\r\n" + String(repeating: "+OK\r\n", count: 35) + ":100000\r\n:1\r\n"
        #expect(replies == "+QUEUED\r\n" + (isChanged ? "*-1\r\n:0\r\n" : whole))
    }

    @Test func `a lone trim that is refused for its size runs again at the feature level`() throws {
        let harness = try upgraded()
        _ = try harness.call("RPUSH", "l", "a", "b")
        _ = try harness.call("LTRIM", "l", "0", "-1")
        #expect(harness.service.featureLevel < FeatureLevel.largeRemovals)
        harness.service.hold()
        harness.service.fail(with: .changesTooMuch)
        _ = try harness.call("LTRIM", "l", "0", "0")
        harness.service.fail(with: nil)
        harness.service.release()
        #expect(try harness.received() + harness.call("LLEN", "l") == "+OK\r\n:1\r\n")
        #expect(harness.service.featureLevel == FeatureLevel.largeRemovals)
    }

    @Test(arguments: [false, true])
    func `short trims work again after the level has failed to rise`(isPipelined: Bool) throws {
        let harness = try upgraded()
        harness.service.hold()
        harness.service.fail(with: .changesTooMuch)
        _ = try harness.call("LTRIM", "l", "0", "0")
        if isPipelined { _ = try harness.call("RPUSH", "l", "a") }
        harness.service.fail(with: ServiceError(.conflict, "node 4 is not connected"))
        harness.service.release()
        _ = try harness.received()
        if isPipelined { _ = try harness.call("LTRIM", "l", "0", "0") }
        // The fake raises its level for any request that needs it.
        harness.service.featureLevel = 0
        harness.service.fail(with: nil)
        #expect(try harness.call("LTRIM", "l", "0", "0") == "+OK\r\n")
        #expect(harness.service.featureLevel < FeatureLevel.largeRemovals)
    }

    @Test func `a refused trim in a pipeline is not repeated, but the next one raises the level`() throws {
        let harness = try upgraded()
        harness.service.hold()
        harness.service.fail(with: .changesTooMuch)
        _ = try harness.call("LTRIM", "l", "0", "0")
        harness.service.fail(with: nil)
        _ = try harness.call("RPUSH", "l", "a", "b")
        harness.service.release()
        let replies = try harness.received()
        #expect(replies.hasPrefix("-") && replies.contains("the write was not run"))
        #expect(harness.service.featureLevel < FeatureLevel.largeRemovals)
        _ = try harness.call("LTRIM", "l", "0", "0")
        #expect(harness.service.featureLevel == FeatureLevel.largeRemovals)
    }
}
