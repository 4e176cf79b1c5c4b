import KVAdminModel
import KVBase
import KVFakeService
import KVService
import Synchronization
import Testing

@testable import KVRedisCommands

/// Each test starts with two reachable peers, while `min-replicas-to-write` requires three.
final class ReplicaMinimumTests {
    private let harness: RESPHarness
    private let client: WordClient

    init() throws {
        harness = try RESPHarness()
        client = try WordClient(harness, "SET k v", "CONFIG SET min-replicas-to-write 3")
    }

    // Removing the minimum stops its periodic check.
    deinit { _ = try? client.ask("CONFIG SET min-replicas-to-write 0") }

    @Test(arguments: ["SET k w", "DEL k", "FLUSHALL", "KV.SESSION DO 1 1 1 SET k w", "FUNCTION DELETE library"])
    func `a write is refused, and reads go on`(_ command: String) throws {
        #expect(try client.ask(command).hasPrefix("-NOREPLICAS "))
        #expect(try client.ask("GET k") == "v")
    }

    @Test func `a minimum that is met refuses nothing`() throws {
        #expect(try client.ask("CONFIG SET min-replicas-to-write 2; SET k w") == "+OK +OK")
    }

    @Test func `a transaction is discarded if replicas are missing at EXEC`() throws {
        let other = try WordClient(harness, "CONFIG SET min-replicas-to-write 0", "MULTI", "DEL k")
        try client.ask("CONFIG SET min-replicas-to-write 3")
        #expect(try other.ask("EXEC").hasPrefix("-EXECABORT Transaction discarded because of: NOREPLICAS "))
    }

    @Test(arguments: [["k"], ["k", "other"]])
    func `a script may only read`(_ keys: [String]) throws {
        #expect(try eval(harness, "return redis.call('GET', KEYS[1])", keys) == "$1\r\nv\r\n")
        #expect(try eval(harness, "return redis.call('DEL', KEYS[1])", keys).hasPrefix("-NOREPLICAS "))
        #expect(try eval(harness, "#!lua\nreturn 1", keys).hasPrefix("-NOREPLICAS "))
    }

    @Test func `the group with the fewest reachable replicas counts`() throws {
        let found = Mutex<NodeStatus?>(nil)
        harness.service.status { status in found.withLock { $0 = status } }
        var status = try #require(found.withLock { $0 })
        status.locations = [[1, 2, 3], [2, 3, 4]].map { (nodes: [UInt64]) in
            .init(id: GroupID(1), leader: nil, term: Term(1), nodes: nodes.map { NodeID($0) }, voterCount: 3)
        }
        #expect(ReplicaMinimum.reachableCount(status) == 1)
    }
}
