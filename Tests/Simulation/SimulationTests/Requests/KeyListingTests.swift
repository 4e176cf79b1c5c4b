import KVBase
import KVRequests
import Testing

@testable import KVClusterSimulation

@Suite struct `a request across groups with many keys` {
    @Test func `fails without effect if its worker is stuck`() throws {
        try LimitScope([.stepKeys: 1]).enter {
            let stage = try TransactionStage(seed: 1, SimulationOptions(), separatesGroups: false) { _ in }
            stage.placed.cluster.host(NodeID(1)).slowReadNanoseconds = 8_000_000_000
            let job = stage.clients.send(stage.clients.appending(to: stage.a, stage.b))
            try stage.placed.run(for: .seconds(10))
            #expect(job.error?.code == .overloaded)
            #expect(try stage.clients.ask(.get(stage.a)).elements.isEmpty)
        }
    }
}
