import NIOCore

/// Client connections to one node.
///
/// In each round, all connections send together and then wait for their replies. Requests and replies are encoded
/// beforehand, so a round costs little besides the nodes' work.
// SENDABLE: the program has one thread.
final class Clients: @unchecked Sendable {
    /// The requests of one connection in one round, and their expected replies.
    private struct Burst {
        var requests = ByteBuffer()
        var replies = ByteBuffer()
    }

    private final class Planted {}

    /// Whether each operation makes one extra allocation on purpose, to test that `kvguard` detects it.
    var plantsAllocations = false

    private let home: VirtualThread
    private let clients: [CheckingClient]
    private let pipeline: Int
    private var bursts: [Burst] = []
    private var waitingCount = 0
    private var planted: Planted?

    init(of host: GuardedCluster.Host, connections: Int, pipeline: Int) {
        self.pipeline = pipeline
        home = host.home
        clients = (0..<connections).map { _ in CheckingClient(on: host.loop) }
        for client in clients {
            client.onAnswered = { [self] in waitingCount -= 1 }
            host.server.adopt(client.stream)
        }
    }

    /// Encodes the requests that `finish` will send, and their expected replies.
    func prepare(_ exchanges: [Exchange]) {
        precondition(exchanges.count.isMultiple(of: clients.count * pipeline), "the last round would be incomplete")
        bursts = stride(from: 0, to: exchanges.count, by: pipeline).map { start in
            var burst = Burst()
            for exchange in exchanges[start..<start + pipeline] {
                burst.requests.writeBytes(exchange.request)
                burst.replies.writeBytes(exchange.reply)
            }
            return burst
        }
    }

    /// Runs all prepared rounds.
    /// - Throws: `GuardError` if a reply is wrong or missing.
    func finish() throws {
        for first in stride(from: 0, to: bursts.count, by: clients.count) {
            waitingCount = clients.count
            home.execute { [self] in send(from: first) }
            let isAnswered = home.time.run { waitingCount == 0 }
            for client in clients {
                if let problem = client.problem { throw GuardError(problem) }
            }
            guard isAnswered else { throw GuardError("\(waitingCount) connections got no complete reply") }
        }
    }

    private func send(from first: Int) {
        for (index, client) in zip(first..., clients) {
            client.send(bursts[index].requests, expecting: bursts[index].replies)
            if plantsAllocations { for _ in 0..<pipeline { plantAllocation() } }
        }
    }

    @inline(never)
    private func plantAllocation() { planted = Planted() }
}
