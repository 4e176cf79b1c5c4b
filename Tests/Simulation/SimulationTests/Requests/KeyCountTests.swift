import KVBase
import KVNode
import KVRequests
import Testing

@testable import KVClusterSimulation

struct KeyCountTests {
    @Test func `a count of keys waits for the new leader during a transfer`() throws {
        let plain = try ScriptedCluster.plain(seed: 4)
        let leader = try plain.leader(of: GroupID(1))
        let outcomes = Captured<[Bool]>([])
        try plain.node(leader).transferLeadership(of: GroupID(1), to: nil) { _ in }
        for _ in 0..<100 {
            try plain.node(leader).census(.linearizable, of: nil, in: nil, for: nil) {
                outcomes.value.append((try? $0.get()) != nil)
            }
            try plain.run(for: .microseconds(200))
        }
        #expect(try plain.leader(of: GroupID(1)) != leader)
        try plain.run(for: .seconds(1))
        #expect(outcomes.value == Array(repeating: true, count: 100))
    }
}
