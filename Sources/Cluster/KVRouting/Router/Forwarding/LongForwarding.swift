package import KVBase
import KVEnvironment
package import KVNodeCore
import KVReplication
import KVRequests
import KVService

/// Forwards a request or a reply that is too long for one peer message.
///
/// The sender stores the data, and the receiver fetches it in parts; see docs/formats/peer-call.md.
///
/// Use this type only on the home scheduler.
package struct LongForwarding: Sendable {
    /// The maximum size of a reply that is sent as a single message.
    ///
    /// It is large enough for the largest value plus the keys that a script has read. Earlier versions of kv expect
    /// such replies in one piece.
    static var wholeReplyBytesMax: Int { Limit.wholeForwardedReplyBytes.value }
    private static let keptNanosecondsMax: UInt64 = 60_000_000_000
    /// The placeholder error that tells the forwarding node to fetch a long reply separately.
    ///
    /// A node that runs an older version cannot fetch replies, so it shows this error to its client.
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

    // MARK: Requests

    /// Stores a long request, and asks the leader to fetch and run it.
    ///
    /// Later requests from the same client may overtake this request.
    func send(_ bytes: UnsafeRawBufferPointer, item: RequestBatch.Item, origin: Origin, to leader: NodeID) {
        guard router.core.cluster.connected[leader]?.featureLevel ?? 0 >= UInt32(FeatureLevel.largeWrites) else {
            let text = "the request is too long for node \(leader), which runs an older version; upgrade it"
            return origin.fail(ServiceError(.tooLarge, text))
        }
        guard router.longMessages.keptBytes < bytesMax else { return origin.fail(Self.busy) }
        var (batch, payload) = (RequestBatch(), [UInt8]())
        batch.append(bytes, like: item, tag: 0, joinsPrevious: false)
        ProxyFormat.append(batch.items[0], of: batch, to: &payload)
        let message = keep(payload)
        router.core.calls.call(leader, .longRequest, message.encoded(offset: message.byteCount)) {
            [request = batch.bytes] result in
            router.longMessages.drop(message.number)
            decode(result, for: item, origin) { reply in
                if let long = Self.announced(in: reply) {
                    fetchReply(long, from: leader, to: request, item: item, origin: origin)
                } else if reply.error?.code == .notLeader || reply.error?.code == .unavailable {
                    request.withUnsafeBytes { router.parking.wait($0, item: item, origin: origin) }
                } else if reply.error?.code == .moving {
                    request.withUnsafeBytes { router.parking.hold($0, item: item, origin: origin) }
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
    package func serve(_ payload: [UInt8], from sender: NodeID, reply: @escaping CallCompletion) throws {
        let (number, byteCount) = try LongMessages.Handle.decode(payload)
        let sink = CallbackSink { answer in
            let isLong = answer.value?.count ?? 0 > Self.wholeReplyBytesMax
            reply(.success(Self.encoded(isLong ? announce(answer) : copy answer)))
        }
        guard byteCount <= bytesMax else {
            return sink.complete(0, .failed(router.core.settings.group.atomicLimits.tooLarge))
        }
        guard router.longMessages.fetchedBytes < bytesMax else { return sink.complete(0, .failed(Self.busy)) }
        router.longMessages.fetchedBytes += byteCount
        Fetch(LongMessages.Handle(number: number, byteCount: byteCount), from: sender, at: router) { result in
            router.longMessages.fetchedBytes -= byteCount
            switch result {
            case .failure(let error): sink.complete(0, .failed(error))
            case .success(let payload): route(payload, for: sink)
            }
        }.askForNextPart()
    }

    private func route(_ payload: [UInt8], for sink: any ReplySink) {
        var batch = RequestBatch()
        let decoded: Void? = try? payload.withUnsafeBytes { try ProxyFormat.decodeRequests($0, into: &batch) }
        guard decoded != nil, batch.items.count == 1 else {
            return sink.complete(0, .failed(ServiceError(.internalError, "a long request cannot be decoded")))
        }
        var item = batch.items[0]
        item.isForwarded = true
        let deadline = router.core.requestDeadline
        let origin = Origin(sink: sink, tag: 0, deadline: deadline, arrival: router.takeArrivals(1))
        batch.withRequest(item) { router.route($0, item: item, origin: origin) }
        router.core.turnEnd.ask()
    }

    // MARK: Replies

    /// Whether the long reply to a read may be stored now.
    ///
    /// Reads may fill only half of the store. They would otherwise push out replies that are still being fetched, and a
    /// write cannot be repeated to get its reply again.
    func hasRoomForRead(of bytes: Int) -> Bool {
        router.longMessages.keptBytes == 0 || router.longMessages.keptBytes + bytes <= bytesMax
    }

    /// Stores a long reply for the peer to fetch, and returns a short placeholder to send instead.
    func announce(_ reply: borrowing Reply) -> Reply {
        let message = keep(Self.encoded(reply))
        return Reply(.failed, version: message.number, integer: Int64(message.byteCount), error: Self.announcement)
    }

    /// Extracts the message handle from a placeholder made by `announce`; returns nil for other replies.
    static func announced(in reply: borrowing Reply) -> LongMessages.Handle? {
        guard reply.outcome == .failed, reply.integer > 0, reply.error == announcement else { return nil }
        return LongMessages.Handle(number: reply.version, byteCount: Int(reply.integer))
    }

    /// Fetches a long reply from the leader.
    ///
    /// If the request is a read and there is no memory for its reply, the read is retried later instead.
    func fetchReply(
        _ message: LongMessages.Handle,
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
            // Asking for the last byte makes the leader drop the message, instead of keeping it for a minute.
            let lastByte = message.encoded(offset: message.byteCount - 1)
            guard isAdmitted else { return router.core.calls.call(leader, .messagePart, lastByte) { _ in } }
        }
        Fetch(message, from: leader, at: router) { result in
            decode(result, for: item, origin) { origin.complete($0, readAt: position) }
        }.askForNextPart()
    }

    private static func encoded(_ reply: borrowing Reply) -> [UInt8] {
        var bytes: [UInt8] = []
        ReplyFormat.append(reply, tag: 0, to: &bytes)
        return bytes
    }

    /// Decodes the reply in `message` and passes it to `body`; fails the request if there is no valid reply.
    private func decode(
        _ message: Result<[UInt8], ServiceError>,
        for item: RequestBatch.Item,
        _ origin: Origin,
        _ body: (borrowing Reply) -> Void
    ) {
        var (reason, isAnswered) = ("the leader's answer cannot be decoded", false)
        switch message {
        case .failure(let error): reason = error.message
        case .success(let bytes):
            try? bytes.withUnsafeBytes { bytes in
                try ReplyFormat.decode(bytes) { _, reply in if !exchange(&isAnswered, with: true) { body(reply) } }
            }
        }
        guard !isAnswered else { return }
        let lost = ServiceError(.unknownOutcome, "the reply was lost, so read the keys before retrying: \(reason)")
        origin.fail(item.isWrite ? lost : lost.withoutEffect)
    }

    // MARK: Parts

    private func keep(_ bytes: [UInt8]) -> LongMessages.Handle {
        let number = router.core.environment.randomness.next()
        _ = router.core.home.schedule(afterNanoseconds: Self.keptNanosecondsMax) { [weak router] in
            router?.longMessages.drop(number)
        }
        let keptBytesMax = 2 * bytesMax
        return router.longMessages.keep(bytes, as: number, bytesMax: keptBytesMax)
    }

    /// The parts of one message that have arrived so far.
    ///
    /// SENDABLE: touched on the home scheduler only.
    private final class Fetch: @unchecked Sendable {
        private let message: LongMessages.Handle
        private let source: NodeID
        private let router: Router
        private let completion: CallCompletion
        private var bytes: [UInt8] = []

        init(
            _ message: LongMessages.Handle,
            from source: NodeID,
            at router: Router,
            _ completion: @escaping CallCompletion
        ) {
            (self.message, self.source, self.router, self.completion) = (message, source, router, completion)
            bytes.reserveCapacity(min(message.byteCount, Limits.atomicBytesMax))
        }

        func askForNextPart() {
            router.core.calls.call(source, .messagePart, message.encoded(offset: bytes.count)) { [self] result in
                guard case .success(let part) = result else { return completion(result) }
                bytes += part
                if part.isEmpty || bytes.count >= message.byteCount { return completion(.success(bytes)) }
                askForNextPart()
            }
        }
    }
}
