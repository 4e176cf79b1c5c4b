import KVBase
import KVEnvironment
import KVNodeCore
import KVReplication
package import KVRequests
import KVService
import Logging

/// Runs the blocking commands of this node's clients; `WaitServer` is the leader's side.
///
/// SENDABLE: touched on the home scheduler only.
package final class Waits: @unchecked Sendable {
    let core: NodeCore
    let router: Router
    let counter: ElementCounter

    private var clients: [UInt64: BlockedClient] = [:]
    /// The time at which the most recently blocked client began to wait, in microseconds since 1970.
    private var latestSince: UInt64 = 0

    init(_ core: NodeCore, _ router: Router) {
        self.core = core
        self.router = router
        counter = ElementCounter(router)
    }

    package func block(
        _ request: BlockingRequest,
        completion: @escaping @Sendable (Result<OwnedReply?, ServiceError>) -> Void
    ) {
        core.home.perform { [self] in
            guard (1...BlockingRequest.sourcesMax).contains(request.sources.count),
                clients[request.claim.client] == nil
            else {
                let text = "a client can wait for one command with 1 to \(BlockingRequest.sourcesMax) keys"
                return completion(.failure(ServiceError(.badRequest, text)))
            }
            latestSince = max(latestSince + 1, core.host.clock.wallMilliseconds * 1_000)
            let client = BlockedClient(request, at: self, since: latestSince, completion)
            clients[request.claim.client] = client
            client.begin()
        }
    }

    package func withdraw(_ client: UInt64) { core.home.perform { [self] in clients[client]?.withdraw() } }

    package func dismiss(_ claim: ClaimStamp, because error: ServiceError) {
        let job: @Sendable () -> Void = { [self] in
            if let client = clients[claim.client], client.request.claim == claim {
                client.dismiss(because: error)
            }
        }
        // If the client is not registered yet, its command may have come from another thread and still be in the
        // scheduler's queue. In that case, queue this job behind the command.
        if core.home.isCurrent, clients[claim.client] != nil { job() } else { core.home.execute(job) }
    }

    /// This node's blocked clients, in a repeatable order.
    private var blockedClients: [BlockedClient] { clients.ordered { $0.key < $1.key }.map(\.value) }

    /// Moves blocked clients to the new leader if their leader was replaced.
    package func leadersChanged() { for client in blockedClients { client.leadersChanged() } }

    /// Fails the clients that wait for a key in one of these groups.
    func giveUp(ifWaitingFor lost: Set<GroupID>) { for client in blockedClients { client.giveUp(ifWaitingFor: lost) } }

    package func abandonAll(because error: ServiceError) {
        assert(core.home.isCurrentOrIdle)
        for client in blockedClients { client.abandon(because: error) }
    }

    /// Removes a client that has its answer.
    func forgetClient(_ client: UInt64) { clients[client] = nil }
}
