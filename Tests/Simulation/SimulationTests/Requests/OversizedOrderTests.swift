import KVBase
import KVNode
import KVRequests
import KVService
import Testing

@testable import KVClusterSimulation

/// If group 0 logged a command that exceeds the format's size limits, every replica would stop permanently.
struct OversizedOrderTests {
    @Test func `an order that no log may hold is refused, and group 0 goes on`() throws {
        let plain = try ScriptedCluster.plain(seed: 6)
        let (leader, errors) = (try plain.leader(of: .controller), Captured<[ServiceError.Code?]>([]))
        let orders: [AccessCommand] = [
            .removeUser(String(repeating: "a", count: AccessLimits.nameBytesMax + 1)),
            .revoke("ann", prefixes: [[UInt8](repeating: 1, count: AccessLimits.prefixBytesMax + 1)]),
            .addUser("ann", isAdministrator: false, passwordHash: "", grants: []),
        ]
        for order in orders {
            plain.tell(leader) { $0.change(order) { errors.value.append($0?.code) } }
            try plain.run(for: .seconds(1))
        }
        #expect(errors.value == [.badRequest, .badRequest, nil])
        #expect(plain.runningNodes.flatMap { $0.stops.map(\.reason) } == [])
    }
}
