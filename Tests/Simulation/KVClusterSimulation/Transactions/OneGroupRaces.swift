import KVBase
import KVRequests
import KVRouting
import Synchronization

/// Requests across groups that must get the same results as in one group.
struct OneGroupRaces {
    private final class Popped: Sendable {
        let elements = Mutex<[Int]?>(nil)
    }

    let stage: TransactionStage

    private var clients: RaceClients { stage.clients }
    private var placed: ScriptedCluster { stage.placed }

    /// The passes of a forwarded job take two request timeouts, and those of the next job more than twelve.
    func longJob() throws {
        try clients.ask(clients.appending(to: stage.a, stage.b))
        let job = clients.send(clients.appending(to: stage.a, stage.b, stage.nearA), declaring: 2)
        try stage.stallPass(milliseconds: 2_000)
        try clients.reply(to: job)
        let endless = clients.send(clients.appending(to: stage.a, stage.b, stage.nearA), declaring: 2)
        try stage.stallPass(milliseconds: 12_100)
        try placed.run(for: .milliseconds(12_000))
        try clients.requireRefusal(of: endless) { $0.code == .tooLarge }
    }

    /// A job pushes to several keys of a blocked client, before or while that client's node reads them.
    func keyOrder() throws {
        let (a, nearA, b, c) = (stage.a, stage.nearA, stage.b, stage.c)
        try clients.ask(clients.appending(to: a, b))
        try placed.run(for: .milliseconds(300))
        var client: UInt64 = 0
        for tags in [
            [a, b], [b, a], [a, b, c], [c, b, a], [a, b, nearA], [b, nearA, a], [a, nearA], [nearA, a],
        ] {
            for (firstFilled, milliseconds) in [(0, 30), (0, 0), (tags.count - 2, 30), (tags.count - 2, 0)] {
                client += 1
                let (keys, popped) = (tags.map { $0 + "queue\(client)" }, Popped())
                let request = BlockingRequest(
                    claim: ClaimStamp(client: client, sequence: 0),
                    sources: keys.map { JobQueue($0).source() },
                    timeoutMilliseconds: nil
                )
                try placed.node(clients.node).block(request) { result in
                    popped.elements.withLock { $0 = (try? result.get())?.elements ?? [] }
                }
                try placed.run(for: .milliseconds(milliseconds))
                let filled = (firstFilled..<keys.count).reversed()
                try clients.reply(to: clients.send(.job(filled.map { .collection(.rpush, [keys[$0], $0.element]) })))
                let found = try placed.waitFor("a pop", seconds: 3) { popped.elements.withLock { $0 } }
                try RoundInvariant.keyOrder.require(found == [firstFilled], "\(keys) gave the element \(found)")
            }
        }
    }
}
