import KVRequests
import Testing

@Suite struct `a command whose arguments alone exceed its limit of work` {
    @Test func `is refused, and the shard carries on`() throws {
        let bench = StringBench()
        let answer = try LimitScope([.commandReadBytes: 2_000]).enter {
            try bench.call(.rpush, "k " + String(repeating: "x", count: 4_000))
        }
        #expect(answer.code == .tooLarge)
        #expect(try bench.call(.rpush, "k v").result == .integer(1))
    }
}
