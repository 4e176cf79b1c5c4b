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

    @Test func `a refused trim is not repeated behind a later write, but the next one raises the level`() throws {
        let harness = try upgraded()
        harness.service.hold()
        harness.service.fail(with: .changesTooMuch)
        _ = try harness.call("LTRIM", "l", "0", "0")
        harness.service.fail(with: nil)
        _ = try harness.call("RPUSH", "l", "a", "b")
        harness.service.release()
        let replies = try harness.received()
        #expect(replies.hasPrefix("-") && replies.hasSuffix(":2\r\n"))
        #expect(harness.service.featureLevel < FeatureLevel.largeRemovals)
        _ = try harness.call("LTRIM", "l", "0", "0")
        #expect(harness.service.featureLevel == FeatureLevel.largeRemovals)
    }
}
