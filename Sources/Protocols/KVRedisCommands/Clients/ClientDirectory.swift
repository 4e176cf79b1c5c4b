import KVAccess
import KVBase
import KVRequests
package import KVService
package import NIOCore
import Synchronization

extension RESPShared {
    /// Joins this listener with the same listener of the other nodes, so that CLIENT commands reach all their clients.
    package func shareClients(through cluster: any ClusterService, on eventLoop: any EventLoop) {
        sharedClients.withLock { $0 = cluster }
        cluster.serve(ClientDirectory.service) { [self] question, sender, reply in
            // The asking node has dealt with its own clients.
            guard sender != settings.node else { return reply(.success(ClientAnswer().encoded)) }
            guard let order = try? ClientOrder(decoding: question) else {
                return reply(
                    .failure(ServiceError(.badRequest, "node \(settings.node) cannot decode a CLIENT command"))
                )
            }
            eventLoop.execute { [directory] in
                let (answer, stopped) = directory.carryOut(order, on: eventLoop)
                directory.complete(order, stopping: stopped) { reply($0.map { _ in answer.encoded }) }
            }
        }
    }

    var directory: ClientDirectory { ClientDirectory(shared: self) }
}

/// Carries out the orders of CLIENT commands, at this node and at the others.
struct ClientDirectory: Sendable {
    typealias Completion = @Sendable (Result<ClientAnswer, ServiceError>) -> Void

    fileprivate static let service = "clients"
    private static let writeStillRuns = ServiceError(
        .unknownOutcome,
        "the clients are stopped, but a write that one of them has begun may still take effect; see 'kvctl status'"
    )

    let shared: RESPShared

    private var cluster: (any ClusterService)? { shared.sharedClients.withLock { $0 } }
    /// Whether the listener spans a cluster, which may have only this node.
    var isShared: Bool { cluster != nil }
    var mayHaveOtherNodes: Bool { isShared && shared.latestStatus?.peers.isEmpty != true }

    /// Carries out an order at this node; if it kills the `caller`, that session must close itself after its reply.
    ///
    /// If the order has `stopped` any sessions, the caller must pass them to `complete`.
    func carryOut(
        _ order: ClientOrder,
        on eventLoop: any EventLoop,
        caller: RedisSession? = nil
    ) -> (answer: ClientAnswer, stopped: [RedisSession]) {
        let now = shared.settings.now()
        let target = order.target.flatMap(shared.session)
        var (answer, stopped) = (ClientAnswer(), [RedisSession]())
        switch order {
        case .list(let choice):
            let found = (target.map { [$0.info] } ?? shared.clients).filter { choice.includes($0, now: now) }
            (answer.count, answer.lines) = (found.count, found.map { $0.line(now: now, shared.table) + "\n" }.joined())
        case .kill(let choice):
            let found = (target.map { [$0] } ?? shared.sessions).filter { choice.includes($0.info, now: now) }
            stopped = found.filter { $0 !== caller }
            for session in stopped { session.info.names.withLock { $0.isKilled = true } }
            answer.count = found.count
        case .find(let choice):
            if let target, choice.user ?? target.service.name == target.service.name { answer.count = 1 }
        case .unblock(let choice, let isError):
            guard let target, target.info.names.withLock(\.isBlocked) else { break }
            guard choice.user ?? target.service.name == target.service.name else {
                return (ClientAnswer(isDenied: true), [])
            }
            target.eventLoop.execute {
                target.blocking.interrupt(isError ? "UNBLOCKED client unblocked via CLIENT UNBLOCK" : nil)
            }
            answer.count = 1
        case .pause(.none, _): shared.oversight.pause.end()
        case .pause(let scope, let milliseconds):
            shared.oversight.pause.begin(scope, for: .milliseconds(milliseconds), on: eventLoop)
            stopped = shared.oversight.pause.sessions.filter { $0 !== caller }
        case .invalidate(_, let invalidations):
            guard let target else { break }
            target.onLoop { invalidations.forEach(target.tracking.deliver) }
            answer.count = 1
        }
        return (answer, stopped)
    }

    /// Waits for the writes that stopped sessions have begun, and closes those that were killed.
    ///
    /// `completion` runs on any thread. Another node waits for the answer, so this wait fails before that node's timeout.
    func complete(
        _ order: ClientOrder,
        stopping sessions: [RedisSession],
        _ completion: @escaping @Sendable (Result<Void, ServiceError>) -> Void
    ) {
        let kills = if case .kill = order { true } else { false }
        RunningWrites.wait(in: sessions, atMost: TimeAmount(shared.settings.requestTimeout / 2)) { session in
            guard kills, !session.isClosed else { return }
            session.halt()
            session.blocking.interrupt(nil)
        } then: { hasTimedOut in
            if kills { for session in sessions { session.closeSoon() } }
            completion(hasTimedOut ? .failure(Self.writeStillRuns) : .success(()))
        }
    }

    /// Carries out an order at one other node; `completion` runs on any thread.
    func send(_ order: ClientOrder, to node: NodeID, _ completion: @escaping Completion) {
        guard let cluster else { return completion(.success(ClientAnswer())) }
        cluster.call(Self.service, on: node, order.encoded) { completion(Self.decode($0, from: node)) }
    }

    /// Carries out an order at all other nodes that it may concern; `completion` runs on any thread.
    func sendToOthers(_ order: ClientOrder, _ completion: @escaping Completion) {
        // Asking the likely node first keeps a node that hangs from delaying the orders about other nodes' clients.
        guard let node = order.target.flatMap(shared.settings.clientIDs.node), node != shared.settings.node else {
            return sendToAll(order, completion)
        }
        send(order, to: node) { result in
            switch result {
            case .success(let answer) where answer.hasFoundClient: completion(result)
            // That node has found the client, and a second order would not.
            case .failure(let error) where error.message == Self.writeStillRuns.message: completion(result)
            default: sendToAll(order, completion)
            }
        }
    }

    private func sendToAll(_ order: ClientOrder, _ completion: @escaping Completion) {
        guard let cluster else { return completion(.success(ClientAnswer())) }
        cluster.callAll(Self.service, order.encoded) { results in
            var (total, failure) = (ClientAnswer(), ServiceError?.none)
            for (node, result) in results.ordered(by: { $0.key < $1.key }) {
                switch Self.decode(result, from: node) {
                case .success(let answer): total.add(answer)
                // A member that is down has no clients, and must not make these commands fail.
                case .failure(let error) where error.code == .unavailable: break
                case .failure(let error):
                    let text = "the command may have missed the clients of node \(node); try again: \(error.message)"
                    failure = ServiceError(.unknownOutcome, text)
                }
            }
            if let failure, order.target == nil || !total.hasFoundClient { return completion(.failure(failure)) }
            completion(.success(total))
        }
    }

    private static func decode(
        _ result: Result<[UInt8], ServiceError>,
        from node: NodeID
    ) -> Result<ClientAnswer, ServiceError> {
        result.flatMap { bytes in
            (try? ClientAnswer.decode(bytes, from: node)).map { .success($0) }
                ?? .failure(ServiceError(.internalError, "the answer of node \(node) cannot be decoded"))
        }
    }
}
