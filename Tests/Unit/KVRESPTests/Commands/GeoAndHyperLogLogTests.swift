import Testing

/// Tests how the Redis server handles GEO and HyperLogLog commands.
///
/// Tests/Fixtures/redis-examples.txt covers most replies.
@Suite struct GeoAndHyperLogLogTests {
    private let harness: RESPHarness

    init() throws { harness = try RESPHarness() }

    private func call(_ line: String) throws -> String { try harness.send(encode(line: line)) }

    @Test(arguments: ["GEO", "HYPERLOGLOG"])
    func `the replies are those of Redis`(block: String) throws {
        for step in try #require(RedisExamples().blocks[block]) {
            let answer = try harness.send(encode(step.words))
            #expect(RedisExamples.notation(answer) == step.answer, "\(step.words)")
        }
    }

    @Test func `RESP3 shows coordinates as doubles, and distances as strings`() throws {
        for line in ["GEOADD g 13.405 52.52 a", "HELLO 3"] { _ = try call(line) }
        #expect(try call("GEOPOS g a b") == "*2\r\n*2\r\n,13.40500205755233765\r\n,52.51999907056681138\r\n_\r\n")
        #expect(try call("GEODIST g a a") == "$6\r\n0.0000\r\n")
    }

    @Test func `a long name is found in any case, and only if it is complete`() throws {
        #expect(try call("GeoRadiusByMember_ro g a 1 m") == "*0\r\n")
        for name in ["GEORADIUSBYMEMBE", "GEORADIUSBYMEMBER_R", "GEORADIUSBYMEMBER_ROX"] {
            #expect(try call("\(name) g a 1 m").hasPrefix("-ERR unknown command"))
        }
    }

    @Test func `the key after the last STORE is the destination`() throws {
        let keys = try call("COMMAND GETKEYS GEORADIUSBYMEMBER g store 1 m STORE a STOREDIST b")
        #expect(keys == "*2\r\n$1\r\ng\r\n$1\r\nb\r\n")
    }

    @Test func `GEORADIUS without STORE sees the write before it, and not the one after it`() throws {
        let pipeline = ["GEOADD g 1 1 a", "GEORADIUS g 1 1 5 km", "GEOADD g 1 1 b"].flatMap(encode(line:))
        #expect(try harness.send(pipeline) == ":1\r\n*1\r\n$1\r\na\r\n:1\r\n")
    }
}
