import KVBase
import KVNodeCore
import KVReplication
import KVRequests
import KVService

/// Forwards a request or a reply that is too long for one peer message.
///
/// The sender keeps the data in `OpenAnswers`, and the receiver fetches it in parts; see docs/formats/peer-call.md.
///
/// Use this type only on the home scheduler.
package struct LongForwarding: Sendable {
    /// The maximum size of a reply that is sent as a single message.
    ///
    /// It is large enough for the largest value plus the keys that a script has read.
    static var wholeReplyBytesMax: Int { Limit.wholeForwardedReplyBytes.value }
    /// The placeholder error that tells the forwarding node to fetch a long reply separately.
    ///
    /// Nodes recognize it by its text, which no client sees.
    private static let announcement = ServiceError(
        .tooLarge,
        "the request took effect, but its reply is too long for this node; upgrade the node"
    )
    private static let busy = ServiceError(.overloaded, "too many long requests are on their way; try again")

    private let router: Router

    package init(_ router: Router) { self.router = router }

    /// The maximum size of a forwarded request, in bytes.
    ///
    /// This is twice the limit for clients, because the requests of a transaction may repeat their keys.
    private var bytesMax: Int { 2 * max(router.core.settings.group.atomicLimits.bytesMax, Limits.batchBytesMax) }

    var core: NodeCore { router.core }
    private var answers: OpenAnswers { router.core.host.answers }

    // MARK: Requests

    /// Stores a long request, and asks the leader to fetch and run it.
    ///
    /// Later requests from the same client may overtake this request.
    func send(_ bytes: UnsafeRawBufferPointer, item: RequestBatch.Item, origin: Origin, to leader: NodeID) {
        guard answers.hasRoom(in: .transfers) else { return origin.fail(Self.busy) }
        var (batch, payload) = (RequestBatch(), [UInt8]())
        batch.append(bytes, like: item, tag: 0, joinsPrevious: false)
        let writers = core.understandsWriters(leader) ? origin.writers : nil
        ProxyFormat.append(batch.items[0], of: batch, writers: writers, to: &payload)
        let handle = answers.open(message: payload, in: .transfers)
        let message = LongMessage(id: handle.id, byteCount: payload.count)
        router.core.calls.call(leader, .longRequest, message.encoded(offset: message.byteCount)) {
            [request = batch.bytes] result in
            withExtendedLifetime(handle) {}
            decode(result, from: leader, for: item, origin) { reply in
                if let long = Self.announced(in: reply) {
                    fetchReply(long, from: leader, to: request, item: item, origin: origin)
                } else if reply.error?.code == .notLeader || reply.error?.code == .unavailable {
                    SharedBytes.lend(request) { router.parking.wait($0, item: item, origin: origin) }
                } else if reply.error?.code == .moving {
                    SharedBytes.lend(request) { router.parking.hold($0, item: item, origin: origin) }
                } else {
                    origin.complete(reply)
                }
            }
        }
    }

    /// Fetches and runs a long request that a peer has announced through its `send` method.
    ///
    /// If the request is refused, the error is returned in a successful response. Failing the peer call instead would
    /// leave the sender unsure whether the request ran.
    func serve(_ payload: [UInt8], from sender: NodeID, isBehind: Bool, reply: @escaping CallCompletion) throws {
        let (id, byteCount) = try LongMessage.decode(payload)
        let sink = CallbackSink { answer in
            if let handle = answer.handle { lease(handle, to: sender) }
            let isLong = answer.value?.count ?? 0 > Self.wholeReplyBytesMax
            reply(.success(Self.encoded(isLong ? announce(answer, to: sender, in: .transfers) : copy answer)))
        }
        guard byteCount <= bytesMax else {
            return sink.complete(0, .failed(router.core.settings.group.atomicLimits.tooLarge))
        }
        guard !isBehind, router.remoteAnswers.requestBytes < bytesMax, answers.hasRoom(in: .transfers) else {
            return sink.complete(0, .failed(Self.busy))
        }
        router.remoteAnswers.requestBytes += byteCount
        MessageFetch(LongMessage(id: id, byteCount: byteCount), from: sender, through: router.core.calls) { result in
            router.remoteAnswers.requestBytes -= byteCount
            switch result {
            case .failure(let error): sink.complete(0, .failed(error))
            case .success(let payload): route(payload, for: sink)
            }
        }.askForNextPart()
    }

    private func route(_ payload: [UInt8], for sink: any ReplySink) {
        var batch = RequestBatch()
        let connections = try? payload.withUnsafeBytes { try ProxyFormat.decodeRequests($0, into: &batch) }
        guard let connections, batch.items.count == 1 else {
            return sink.complete(0, .failed(ServiceError(.internalError, "a long request cannot be decoded")))
        }
        let sink = connections.writers(of: 0).map { holding(sink, for: $0) } ?? sink
        var item = batch.items[0]
        item.isForwarded = true
        let deadline = router.core.requestDeadline
        let origin = Origin(sink: sink, tag: 0, deadline: deadline, arrival: router.takeArrivals(1))
        SharedBytes.lend(batch.bytes) { router.route($0, item: item, origin: origin) }
        router.core.turnEnd.ask()
    }

    private func holding(_ sink: any ReplySink, for writers: Writers) -> any ReplySink {
        CallbackSink(writers: writers) { reply in
            let held = OwnedReply(copying: reply)
            core.afterInvalidations(for: writers) { held.lend { sink.complete(0, $0) } }
        }
    }

    // MARK: Replies

    func lease(_ handle: AnswerHandle, to node: NodeID) { answers.lease(handle, to: node) }

    /// Keeps a long reply for the peer to fetch, and returns a short placeholder to send instead.
    func announce(
        _ reply: borrowing Reply,
        to node: NodeID,
        in share: OpenAnswers.Share,
        connection: UInt32? = nil
    ) -> Reply {
        let bytes = Self.encoded(reply)
        let handle = answers.open(message: bytes, in: share, connection: connection)
        if router.core.cluster.isConnected(node) { lease(handle, to: node) }
        return Reply(
            .failed,
            version: UInt64(handle.id),
            expiresAt: LongMessage.leasedMark,
            integer: Int64(bytes.count),
            error: Self.announcement
        )
    }

    /// Extracts the message from a placeholder made by `announce`; returns nil for other replies.
    static func announced(in reply: borrowing Reply) -> LongMessage? {
        guard reply.outcome == .failed, reply.integer > 0, reply.error == announcement else { return nil }
        return LongMessage(
            id: Int64(bitPattern: reply.version),
            byteCount: Int(reply.integer)
        )
    }

    /// Fetches a long reply from the leader.
    ///
    /// If the request is a read and there is no memory for its reply, the read is retried later instead.
    func fetchReply(
        _ message: LongMessage,
        from leader: NodeID,
        to request: [UInt8],
        item: RequestBatch.Item,
        origin: Origin,
        readAt position: ReadPosition? = nil
    ) {
        if !item.isWrite, let memory = router.memory {
            let isAdmitted = request.withUnsafeBytes {
                memory.admitsReply(of: message.byteCount, to: $0, item, origin, at: router)
            }
            guard isAdmitted else { return router.remoteAnswers.decline(message, from: leader) }
        }
        // A node that has forwarded the write to this one would not wait for a late fetch.
        let waits = item.mayWaitForReplyRoom && !(origin.sink is IncomingProxy)
        router.remoteAnswers.fetch(message, from: leader, for: origin, waitsForRoom: waits) { result in
            decode(result, from: leader, for: item, origin) { origin.complete($0, readAt: position) }
        }
    }

    private static func encoded(_ reply: borrowing Reply) -> [UInt8] {
        var bytes: [UInt8] = []
        ReplyFormat.append(reply, tag: 0, to: &bytes)
        return bytes
    }

    /// Decodes the reply in `message` and passes it to `body`; fails the request if there is no valid reply.
    private func decode(
        _ message: Result<[UInt8], ServiceError>,
        from node: NodeID,
        for item: RequestBatch.Item,
        _ origin: Origin,
        _ body: (borrowing Reply) -> Void
    ) {
        var (reason, isAnswered) = ("the leader's answer cannot be decoded", false)
        switch message {
        case .failure(let error): reason = error.message
        case .success(let bytes):
            try? bytes.withUnsafeBytes { bytes in
                try ReplyFormat.decode(bytes) { _, reply in
                    guard !exchange(&isAnswered, with: true) else { return }
                    reply.lend(with: router.remoteAnswers.adopt(reply, to: item, from: node), body)
                }
            }
        }
        guard !isAnswered else { return }
        let lost = ServiceError(.unknownOutcome, "the reply was lost, so read the keys before retrying: \(reason)")
        origin.fail(item.isWrite ? lost : lost.withoutEffect)
    }

    // MARK: Parts

    package func part(askedFor question: [UInt8]) throws -> [UInt8] {
        let (id, offset) = try LongMessage.decode(question)
        guard let part = answers.part(ofMessage: id, at: offset) else {
            throw ServiceError(.timeout, "a long message was dropped before all its parts were fetched")
        }
        return part
    }
}
