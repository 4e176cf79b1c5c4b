import KVBase
import KVNode
import KVRequests
import KVSimulation

/// A client pipelines writes to one key through a follower while the leadership is being transferred.
package enum OrderedWritesRun {
    /// The answers to one client.
    // SENDABLE: the simulator runs in one thread.
    private final class Client: ReplySink, @unchecked Sendable {
        private(set) var stored: [UInt64] = []
        private(set) var answers = 0
        private(set) var value = ""

        func complete(_ tag: UInt64, _ reply: borrowing Reply) {
            answers += 1
            if reply.outcome != .failed { stored.append(tag) }
            if let found = reply.value { value = String(decoding: Array(found), as: UTF8.self) }
        }
    }

    /// Describes each round in which the key did not end up with the last successful write.
    package static func run(seed: UInt64, rounds: Int) throws -> [String] {
        let calm = CalmCluster(seed: seed)
        defer { calm.end() }
        let (world, cluster) = (calm.world, calm.cluster)
        var wrong: [String] = []
        for round in 0..<rounds {
            let (leader, chief) = try calm.leader(of: GroupID(1))
            guard let follower = cluster.hosts.first(where: { $0 !== leader }), let node = follower.node else {
                throw SimulationViolation("liveness", "only one node is there in round \(round)")
            }
            let client = Client()
            let key = Array("key-\(round)".utf8)
            for number in 1...40 as ClosedRange<UInt64> {
                var batch = RequestBatch()
                key.withUnsafeBytes { key in
                    Array("\(number)".utf8).withUnsafeBytes { batch.put(key, $0, tag: number) }
                }
                let request = batch
                follower.home?.execute { node.submit(request, to: client) }
                if number == 10 { chief.transferLeadership(of: GroupID(1), to: nil) { _ in } }
                world.run(for: .microseconds(100 + (round * 37) % 400))
            }
            world.run(for: .seconds(2))
            guard client.answers == 40 else {
                throw SimulationViolation("liveness", "\(client.answers) of 40 answers in round \(round)")
            }
            let last = client.stored.max() ?? 0
            var read = RequestBatch()
            key.withUnsafeBytes { read.get($0, tag: 99) }
            let request = read
            follower.home?.execute { node.submit(request, to: client) }
            world.run(for: .seconds(1))
            if client.value != "\(last)" { wrong.append("round \(round): \(client.value), written last: \(last)") }
        }
        return wrong
    }
}
