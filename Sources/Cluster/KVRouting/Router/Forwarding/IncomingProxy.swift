import KVBase
import KVNodeCore
import KVReplication
import KVRequests
import KVTransport

/// Collects the replies to requests that another node forwarded here, and sends them back in batches.
///
/// SENDABLE: touched on the home scheduler only.
final class IncomingProxy: ReplySink, @unchecked Sendable {
    /// The group that owns the keys, according to the sender.
    let group: GroupID
    private let id: UInt64
    let from: NodeID
    /// The buffer for replies that do not fit into the link's send queue.
    ///
    /// If there is no buffer, the replies to one batch are limited to `ProxyFormat.repliesBytesMax` bytes.
    var backlog: ForwardedReplies?
    /// Keeps the answers that the sender fetches in parts.
    var longForwarding: LongForwarding?
    /// The forwarded requests; a tag is a position.
    var items: [RequestBatch.Item] = []
    /// The room that writes have reserved for their replies, by tag.
    var reservations: [UInt64: AnswerHandle] = [:]
    /// A longer reply may have to be fetched in parts.
    var pushedBytesMax = LongForwarding.wholeReplyBytesMax
    var connections = ForwardedConnections()
    /// The sender's refused writes, and the oldest of them that it may not have known when it sent this batch.
    var refusals: (all: UnreadRefusals, unread: ForwardedRefusals)?
    /// The order of arrival of the first request.
    var firstArrival: UInt64 = 0
    private let outbox: Outbox
    private let turnEnd: TurnEnd
    private let enlist: (IncomingProxy) -> Void
    private var encoded: [UInt8] = []
    /// The last read position in `encoded`.
    private var position: ReadPosition?
    private(set) var sentBytes = 0
    private var isEnlisted = false

    /// Collects the replies to batch `id` of node `from`.
    ///
    /// `enlist` is called when replies are ready, and must arrange a call of `sendReplies` at the end of the turn.
    init(
        _ id: UInt64,
        group: GroupID,
        from: NodeID,
        outbox: Outbox,
        turnEnd: TurnEnd,
        enlist: @escaping (IncomingProxy) -> Void
    ) {
        self.id = id
        self.group = group
        self.from = from
        self.outbox = outbox
        self.turnEnd = turnEnd
        self.enlist = enlist
    }

    func complete(_ tag: UInt64, _ reply: borrowing Reply, readAt position: ReadPosition?) {
        if let position, exchange(&self.position, with: position) != position {
            ProxyFormat.append(position, to: &encoded)
        }
        complete(tag, reply)
    }

    func complete(_ tag: UInt64, _ reply: borrowing Reply) {
        if let writers = connections.writers(of: tag), holds(reply, tag: tag, for: writers) { return }
        add(reply, tag: tag)
    }

    /// Sends the reply to a tracking client's write after the invalidations; false if the reply need not wait.
    @inline(never)
    private func holds(_ reply: borrowing Reply, tag: UInt64, for writers: Writers) -> Bool {
        guard reply.outcome != .failed, !writers.waitingNodes.isEmpty, let core = longForwarding?.core else {
            return false
        }
        let held = OwnedReply(copying: reply)
        core.afterInvalidations(for: writers) { [self] in held.lend { add($0, tag: tag) } }
        return true
    }

    private func add(_ reply: borrowing Reply, tag: UInt64) {
        if !reservations.isEmpty { reservations[tag] = nil }
        // The announcement of a long reply only looks like a failure.
        if reply.outcome == .failed, let error = reply.error, LongForwarding.announced(in: reply) == nil {
            noteFailure(of: tag, error)
        }
        if let handle = reply.handle { longForwarding?.lease(handle, to: from) }
        if !Limit.pushedReplyBytes.admits(reply.value?.count ?? 0, under: pushedBytesMax),
            let announcement = announce(reply, tag: tag)
        {
            return add(announcement, tag: tag)
        }
        let start = encoded.count
        ProxyFormat.append(reply, tag: tag, to: &encoded)
        if sentBytes + encoded.count > ProxyFormat.repliesBytesMax, backlog == nil {
            // The connection would not accept more bytes, so send an error instead of this reply.
            encoded.removeLast(encoded.count - start)
            ProxyFormat.append(.failed(Self.error(insteadOf: reply.outcome)), tag: tag, to: &encoded)
        } else if encoded.count >= ProxyFormat.repliesPayloadBytes {
            send()
        }
        if !isEnlisted {
            isEnlisted = true
            enlist(self)
            turnEnd.ask()
        }
    }

    @inline(never)
    private func noteFailure(of tag: UInt64, _ error: ServiceError) {
        // The sender resends a write that gets one of these two codes.
        guard error.code != .moving, error.code != .unavailable, let connection = connections[tag],
            let item = items.dropFirst(Int(clamping: tag)).first, item.isWrite,
            error.stopsLaterWrites(inSession: item.operation == .inSession)
        else { return }
        refusals?.all.current.note(error.stoppingWrite, of: connection, in: item.slot, order: firstArrival + tag)
    }

    var mayStopWrites: Bool { refusals?.unread.isEmpty == false }

    func stop(write tag: UInt64) -> ServiceError? {
        let rest = items.dropFirst(Int(clamping: tag))
        guard let connection = connections[tag], let first = rest.first else { return nil }
        let slots = [first.slot] + rest.dropFirst().prefix { $0.joinsPrevious }.map(\.slot)
        return refusals?.unread.stop(slots, of: connection, order: firstArrival + tag)
    }

    /// Keeps a long reply for the sender to fetch, and returns its placeholder; nil if the reply is sent whole.
    @inline(never)
    private func announce(_ reply: borrowing Reply, tag: UInt64) -> Reply? {
        let isOfWrite = items.dropFirst(Int(clamping: tag)).first?.mayWaitForReplyRoom == true
        guard !Limit.wholeForwardedReplyBytes.admits(reply.value?.count ?? 0) || isOfWrite
        else {
            return nil
        }
        return longForwarding?.announce(
            reply,
            to: from,
            in: isOfWrite ? .writeReplies : .transfers,
            connection: isOfWrite ? connection(of: tag) : nil
        )
    }

    func connection(of tag: UInt64) -> UInt32? {
        // The nodes number their connections alike, so spread the nodes over the range.
        connections[tag].map { max(1, $0 &+ UInt32(truncatingIfNeeded: from.rawValue) &* 0x9e37_79b1) }
    }

    func writers(of tag: UInt64) -> Writers? { connections.writers(of: tag) }

    func pipelineNumber(of tag: UInt64) -> UInt32? { connections.isNamed(by: tag) ? connection(of: tag) : nil }

    /// Tells the sender that a request is still being worked on, so that it keeps waiting for the reply.
    func sendSignOfLife() {
        outbox.add(.replies(ProxiedReplies(id: id, payload: [])), to: from)
        turnEnd.ask()
    }

    func sendReplies() {
        isEnlisted = false
        send()
    }

    /// The error that replaces an oversized reply; a write may have been applied, so its outcome is unknown.
    private static func error(insteadOf outcome: Reply.Outcome) -> ServiceError {
        let text = "the replies to one batch of requests exceed \(ProxyFormat.repliesBytesMax) bytes"
        guard outcome == .found || outcome == .absent else {
            return ServiceError(
                .unknownOutcome,
                "\(text): the write may have been applied; read the key before retrying"
            )
        }
        return ServiceError(.tooLarge, "\(text): request fewer keys at a time")
    }

    private func send() {
        guard !encoded.isEmpty else { return }
        sentBytes += encoded.count
        let replies = ProxiedReplies(id: id, payload: encoded)
        if let backlog, backlog.hasUnsent(for: from) {
            backlog.keep(replies, for: from)
        } else {
            outbox.add(.replies(replies), to: from)
        }
        (encoded, position) = ([], nil)
    }
}

extension Origin {
    /// If another node has forwarded the request, restarts that node's timeout for it.
    func sendSignOfLife() { (sink as? IncomingProxy)?.sendSignOfLife() }
}

extension RequestBatch.Item {
    /// Whether this is a client's write; the steps of a round never wait, because they hold locks that others need.
    var mayWaitForReplyRoom: Bool { isWrite && operation != .round }
}
