import KVFakeService
import KVRequests
import Testing

@Suite struct `SCAN in a script` {
    private let harness: RESPHarness

    init() throws {
        harness = try RESPHarness(scanPositionsMax: 8)
        for number in 10..<35 { _ = try harness.call("SET", "k\(number)", "1") }
    }

    private func page(_ cursor: String) throws -> (cursor: String, names: [String]) {
        let script = "return redis.call('SCAN', tostring(tonumber(ARGV[1])), 'COUNT', 10)"
        let lines = try eval(harness, script, [], cursor).split(separator: "\r\n").map(String.init)
        return (try #require(lines.dropFirst(2).first), lines.filter { $0.hasPrefix("k") })
    }

    @Test func `it returns a page, and a later script or a client goes on`() throws {
        let first = try page("0")
        let second = try page(first.cursor)
        let third = try page(second.cursor)
        #expect([first, second, third].map(\.names.count) == [10, 10, 5] && third.cursor == "0")
        #expect(first.names + second.names + third.names == (10..<35).map { "k\($0)" })
        #expect(try harness.call("SCAN", second.cursor).hasPrefix("*2\r\n$1\r\n0\r\n*5\r\n$3\r\nk30"))
    }

    @Test func `an unknown cursor starts over`() throws { #expect(try page("12345").names.first == "k10") }

    @Test func `it goes on from the cursor of another node`() throws {
        let cursor = harness.service.peerScanPositions.keep(Array("k19\0".utf8), after: 0)
        #expect(try page(String(cursor)).names.first == "k20")
    }

    @Test func `a loop ends although other scans push out every cursor`() throws {
        var (cursor, counts) = ("0", [Int]())
        repeat {
            let next = try page(cursor)
            cursor = next.cursor
            counts.append(next.names.count)
            for _ in 0..<10 { _ = try page("0") }
        } while cursor != "0" && counts.count < 10
        #expect(counts == [10, 10, 10, 5])
    }

    @Test func `a long loop leaves the cursor that it began with valid`() throws {
        let loop = """
            local cursor, count = ARGV[1], 0
            repeat
                local page = redis.call('SCAN', cursor, 'COUNT', 1)
                cursor, count = page[1], count + #page[2]
            until cursor == '0'
            return count
            """
        let cursor = try page("0").cursor
        for _ in 0..<2 { #expect(try eval(harness, loop, [], cursor) == ":15\r\n") }
    }
}
