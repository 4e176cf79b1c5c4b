import KVFakeService
import KVRequests
import Testing

@testable import KVRedisCommands

@Suite struct LeaseReadTests {
    @Test(arguments: [Consistency.linearizable, .lease], ["READWRITE", "RESET"])
    func `a connection starts with the configured consistency, and returns to it`(
        consistency: Consistency,
        command: String
    ) throws {
        let harness = try RESPHarness { $0.consistency = consistency }
        var seen: [Consistency] = []
        for step in ["PING", "READONLY", command] {
            _ = try harness.call(step)
            _ = try harness.call("GET", "k")
            for item in harness.service.lastItems { seen.append(item.consistency) }
        }
        #expect(seen == [consistency, .stale, consistency])
    }
}
