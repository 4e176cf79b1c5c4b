package import KVBase
import KVEnvironment
import KVReplication
import KVRequests
package import KVTransport
import Logging
import Synchronization

/// Sends questions and notices to other nodes, and matches answers with questions.
///
/// Calls arrive in order and at most once. A failed call is not retried here.
///
/// SENDABLE: touched on the home scheduler only.
package final class PeerCalls: @unchecked Sendable {
    /// The largest payload of a question, an answer or a notice; it fits in one frame.
    package static let callBytesMax = Limits.entryBytesMax
    private static let pendingIntervalNanoseconds: UInt64 = 1_000_000_000

    private let settings: NodeSettings
    let home: any Scheduler
    private let log: Logger
    private let turnEnd: TurnEnd
    private let outbox: Outbox
    private let lifecycle: Lifecycle
    private let cluster: ClusterDirectory

    /// Serves an incoming question or notice.
    package var handler: (PeerTopic, [UInt8], NodeID, @escaping CallCompletion) throws -> Void = { _, _, _, _ in }
    private(set) var openCalls: OpenCalls
    private var unsentWaits = UnsentWaits()

    init(_ context: NodeContext, _ outbox: Outbox, _ lifecycle: Lifecycle, _ cluster: ClusterDirectory, firstID: UInt64)
    {
        settings = context.settings
        home = context.home
        log = context.log
        turnEnd = context.turnEnd
        self.outbox = outbox
        self.lifecycle = lifecycle
        self.cluster = cluster
        openCalls = OpenCalls(firstID: firstID)
    }

    /// Sends a question to a node, which may be the local node.
    ///
    /// Call this method on the home scheduler. `completion` runs there exactly once, and never before this method
    /// returns. After a `timeout` or `unavailable` error, the node may or may not have handled the question.
    package func call(
        _ node: NodeID,
        _ topic: PeerTopic,
        _ payload: [UInt8],
        timeoutNanoseconds: UInt64? = nil,
        completion: @escaping CallCompletion
    ) {
        func refuse(_ error: ServiceError) { home.execute { completion(.failure(error)) } }
        guard cluster.isReachable(node) else {
            return refuse(ServiceError(.unavailable, "node \(node) is not connected; try again"))
        }
        guard payload.count <= Self.callBytesMax else { return refuse(Self.oversized(payload)) }
        guard let id = openCalls.makeID(for: node, isWait: topic == .wait) else {
            let text = "\(OpenCalls.perNodeMax) calls are already waiting for node \(node); reduce the load"
            return refuse(ServiceError(.overloaded, text))
        }
        let patience = timeoutNanoseconds ?? settings.group.requestTimeoutNanoseconds
        expect(id, from: node, within: patience, isWait: topic == .wait, completion)
        send(PeerCall(.question, id: id, topic: topic.rawValue, payload: payload), to: node)
    }

    /// Sends a notice to a node, which may be this one; the notice is lost if the node cannot be reached.
    ///
    /// Call it on the home scheduler.
    package func tell(_ node: NodeID, _ topic: PeerTopic, _ payload: [UInt8]) {
        assert(home.isCurrentOrIdle)
        guard payload.count <= Self.callBytesMax else { return assertionFailure("a notice of \(payload.count) bytes") }
        send(PeerCall(.notice, id: 0, topic: topic.rawValue, payload: payload), to: node)
    }

    package func receive(_ call: PeerCall, from node: NodeID) {
        let (id, topic) = (call.id, call.topic)
        switch call.kind {
        case .notice: serve(call, from: node) { _ in }
        case .question:
            let isAnswered = Atomic(false)
            if PeerTopic(rawValue: topic)?.isLengthy == true {
                let pending = PeerCall(.pending, id: id, topic: topic, payload: [])
                sendRepeatedly(pending, to: node) { isAnswered.load(ordering: .relaxed) }
            }
            serve(call, from: node) { [self] result in
                isAnswered.store(true, ordering: .relaxed)
                home.perform { [self] in send(Self.answer(result, id: id, topic: topic), to: node) }
            }
        case .pending:
            guard let open = openCalls.take(id, to: node) else { return }
            open.timeout.cancel()
            expect(id, from: node, within: open.timeoutNanoseconds, isWait: open.isWait, open.completion)
        case .answer: endCall(id, to: node, .success(call.payload))
        case .failure: endCall(id, to: node, .failure(Self.error(in: call.payload, from: node)))
        }
    }

    /// Fails the calls to a node whose connection was lost.
    package func failCalls(to node: NodeID) {
        assert(home.isCurrentOrIdle)
        unsentWaits.forget(node)
        let error = ServiceError(.unavailable, "the connection to node \(node) was lost; try again")
        for id in openCalls.ids(to: node) { endCall(id, to: node, .failure(error)) }
    }

    private func expect(
        _ id: UInt64,
        from node: NodeID,
        within nanoseconds: UInt64,
        isWait: Bool,
        _ then: @escaping CallCompletion
    ) {
        let timeout = home.schedule(afterNanoseconds: nanoseconds) { [weak self] in
            let error = ServiceError(.timeout, "node \(node) did not answer in time; try again")
            self?.endCall(id, to: node, .failure(error))
        }
        let call = OpenCalls.Call(
            target: node,
            isWait: isWait,
            timeoutNanoseconds: nanoseconds,
            timeout: timeout,
            completion: then
        )
        openCalls.add(call, id: id)
    }

    private func sendRepeatedly(_ call: PeerCall, to node: NodeID, until isDone: @escaping @Sendable () -> Bool) {
        _ = home.schedule(afterNanoseconds: Self.pendingIntervalNanoseconds) { [weak self] in
            guard let self, !isDone(), !lifecycle.isStopping else { return }
            send(call, to: node)
            sendRepeatedly(call, to: node, until: isDone)
        }
    }

    private func send(_ call: PeerCall, to node: NodeID) {
        if node == settings.node {
            home.execute { [self] in receive(call, from: node) }
        } else if UnsentWaits.concerns(call), unsentWaits.first(for: node) != nil {
            unsentWaits.append(call, for: node)
            turnEnd.ask()
        } else if cluster.isReachable(node) {
            outbox.add(.call(call), to: node)
            turnEnd.ask()
        }
    }

    private func serve(_ call: PeerCall, from node: NodeID, reply: @escaping CallCompletion) {
        guard lifecycle.shutdown.phase != .closing else { return reply(.failure(lifecycle.stoppingError)) }
        guard let topic = PeerTopic(rawValue: call.topic) else {
            let text = "node \(settings.node) does not know calls of topic \(call.topic); upgrade it"
            return reply(.failure(ServiceError(.badRequest, text)))
        }
        do {
            try handler(topic, call.payload, node, reply)
        } catch let error as ServiceError {
            reply(.failure(error))
        } catch {
            log.error("cannot decode a call", metadata: ["peer": "\(node)", "topic": "\(topic)", "error": "\(error)"])
            reply(.failure(ServiceError(.internalError, "node \(settings.node) cannot decode a call: \(error)")))
        }
    }

    private func endCall(_ id: UInt64, to node: NodeID, _ result: Result<[UInt8], ServiceError>) {
        guard let call = openCalls.take(id, to: node) else { return }
        call.timeout.cancel()
        call.completion(result)
    }

    private static func answer(_ result: Result<[UInt8], ServiceError>, id: UInt64, topic: UInt32) -> PeerCall {
        switch result.flatMap({ $0.count <= callBytesMax ? .success($0) : .failure(oversized($0)) }) {
        case .success(let payload): return PeerCall(.answer, id: id, topic: topic, payload: payload)
        case .failure(let error):
            var payload: [UInt8] = []
            ReplyFormat.append(.failed(error), tag: 0, to: &payload)
            return PeerCall(.failure, id: id, topic: topic, payload: payload)
        }
    }

    private static func error(in payload: [UInt8], from node: NodeID) -> ServiceError {
        var error: ServiceError?
        try? payload.withUnsafeBytes { try ReplyFormat.decode($0) { _, reply in error = reply.error } }
        return error ?? ServiceError(.internalError, "node \(node) answered with an error that cannot be decoded")
    }

    private static func oversized(_ payload: [UInt8]) -> ServiceError {
        ServiceError(
            .tooLarge,
            "a message of \(payload.count) bytes between nodes exceeds the limit of \(callBytesMax)"
        )
    }

    /// Saves a message that the transport refused, if it belongs to a blocked client; `resendWaits` retries it.
    package func noteUnsent(_ call: PeerCall, to node: NodeID) {
        assert(home.isCurrentOrIdle)
        if UnsentWaits.concerns(call), cluster.isReachable(node) { unsentWaits.append(call, for: node) }
    }

    /// Retries sending blocked clients' messages that did not fit into a peer's send queue.
    package func resendWaits() {
        assert(home.isCurrentOrIdle)
        guard !unsentWaits.isEmpty else { return }
        for node in unsentWaits.nodes {
            while let call = unsentWaits.first(for: node), outbox.sendNow(.call(call), to: node) {
                unsentWaits.removeFirst(for: node)
            }
        }
    }
}
