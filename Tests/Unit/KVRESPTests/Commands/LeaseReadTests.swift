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
        let harness = try RESPHarness { ($0.consistency, $0.role) = (consistency, .cluster) }
        var seen: [Consistency] = []
        for step in ["PING", "READONLY", command] {
            _ = try harness.call(step)
            _ = try harness.call("GET", "k")
            for item in harness.service.lastItems { seen.append(item.consistency) }
        }
        #expect(seen == [consistency, .stale, consistency])
    }

    @Test func `READONLY allows no stale read on the plain listener`() throws {
        let harness = try RESPHarness()
        #expect(try harness.pipeline("READONLY", "GET k").hasPrefix("+OK"))
        #expect(harness.service.lastItems.map(\.consistency) == [.linearizable])
    }

    @Test func `READONLY allows no stale read while the client tracks keys`() throws {
        let harness = try RESPHarness { $0.role = .cluster }
        _ = try harness.pipeline("READONLY", "CLIENT TRACKING ON", "GET k")
        #expect(harness.service.lastItems.map(\.consistency) == [.linearizable])
        _ = try harness.pipeline("CLIENT TRACKING OFF", "GET k")
        #expect(harness.service.lastItems.map(\.consistency) == [.stale])
    }
}
