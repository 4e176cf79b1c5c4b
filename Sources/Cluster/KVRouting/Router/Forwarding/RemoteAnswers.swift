import KVBase
import KVNodeCore
import KVReplication
import KVRequests

/// Reads the answers that peers keep open for this node, and tells the peers which of them are still needed.
///
/// The reply to a write is fetched only when its client and this node have room for it.
///
/// SENDABLE: touched on the home scheduler only.
final class RemoteAnswers: @unchecked Sendable {
    private struct Wanted: Sendable {
        let message: LongMessage
        let source: NodeID
        let handle: AnswerHandle
        let origin: Origin
        let completion: CallCompletion
    }

    /// The number of one peer's replies at which further writes' replies wait, so that the link's queue stays short.
    private static let runningMax = 4

    /// The total size of the long requests that this node is fetching.
    var requestBytes = 0
    private let core: NodeCore
    /// Each of these belongs to an unanswered write, and counts against the budget of its source.
    private var waiting: [Wanted] = []
    private var running: [NodeID: Int] = [:]
    private var runningBytes = 0

    init(_ core: NodeCore) { self.core = core }

    /// Returns a handle if a peer's reply to `item` has further parts.
    func adopt(_ reply: borrowing Reply, to item: RequestBatch.Item, from node: NodeID) -> AnswerHandle? {
        assert(core.home.isCurrentOrIdle)
        let hasCursor =
            switch reply.outcome {
            case .opened: true
            case .result: item.operation == .collectionRead || item.operation == .readOn
            case .done: !item.isWrite && (item.operation == .across || item.operation == .readOn)
            default: false
            }
        return hasCursor && reply.integer != 0 ? core.host.answers.adopt(reply.integer, from: node) : nil
    }

    /// Fetches a whole reply; with `waitsForRoom`, only when there is memory for it.
    func fetch(
        _ message: LongMessage,
        from source: NodeID,
        for origin: Origin,
        waitsForRoom: Bool,
        _ completion: @escaping CallCompletion
    ) {
        assert(core.home.isCurrentOrIdle)
        let handle = core.host.answers.adopt(message.id, from: source)
        // The first renewal must arrive before the last part is read, or that part could not be asked for again.
        sendNotices()
        let wanted = Wanted(message: message, source: source, handle: handle, origin: origin, completion: completion)
        if waitsForRoom { waiting.append(wanted) } else { start(wanted) }
        core.turnEnd.ask()
    }

    /// Tells a peer that a reply will not be fetched.
    ///
    /// Asking for the last byte ends a lease that was never renewed.
    func decline(_ message: LongMessage, from source: NodeID) {
        assert(core.home.isCurrentOrIdle)
        core.calls.call(source, .messagePart, message.encoded(offset: message.byteCount - 1)) { _ in }
    }

    /// Sends the due notices, and starts the fetches for which there is room.
    func advance() {
        assert(core.home.isCurrentOrIdle)
        sendNotices()
        for wanted in exchange(&waiting, with: []) {
            guard hasRoom(for: wanted) else {
                waiting.append(wanted)
                continue
            }
            if let budget = core.host.replyBudget {
                wanted.origin.sink.keep(ReplyCharge(wanted.message.byteCount, to: budget), for: wanted.origin.tag)
            }
            start(wanted)
        }
    }

    private func sendNotices() {
        for (node, notice) in core.host.answers.advance() { core.calls.tell(node, .openAnswers, notice.encoded) }
    }

    /// Reserved memory does not count here: the waiting writes hold reservations, so they would wait for themselves.
    private func hasRoom(for wanted: Wanted) -> Bool {
        guard running[wanted.source, default: 0] < Self.runningMax else { return false }
        if let budget = core.host.replyBudget, budget.unread.bytes + runningBytes >= budget.bytesMax { return false }
        return wanted.origin.sink.demand(for: wanted.origin.tag, bytes: wanted.message.byteCount) != .later
    }

    private func start(_ wanted: Wanted) {
        running[wanted.source, default: 0] += 1
        runningBytes += wanted.message.byteCount
        MessageFetch(wanted.message, from: wanted.source, through: core.calls) { [self] result in
            running[wanted.source, default: 0] -= 1
            runningBytes -= wanted.message.byteCount
            withExtendedLifetime(wanted.handle) { wanted.completion(result) }
            core.turnEnd.ask()
        }.askForNextPart()
    }
}
