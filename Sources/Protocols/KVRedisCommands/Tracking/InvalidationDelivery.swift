import KVBase
import KVRequests
import KVTelemetry
import NIOCore

/// Passes a tracker's invalidations to its own connection, or to the target of REDIRECT.
///
/// An invalidation follows the replies that were pending when it arrived, because one of them may hold the old value.
struct InvalidationDelivery: SessionPart {
    /// If more than this many invalidations wait, the client's whole cache is invalidated instead.
    static let waitingMax = 4_096

    let session: RedisSession
    let tracker: Tracker

    func send(_ invalidations: [Invalidation]) {
        shared.messages.invalidations.add(UInt64(invalidations.count))
        let (tail, isPushed) = (session.replies.tail, tracker.options.redirect == nil)
        if isPushed {
            invalidations.forEach(session.tracking.deliver)
            guard session.pushes.hasRepliesDue(before: tail) else { return }
        }
        tracker.waiting += invalidations.map { Tracker.Waiting(sequence: tail, invalidation: $0, isPushed: isPushed) }
        if !isPushed { release() }
        guard tracker.waiting.count > Self.waitingMax else { return }
        tracker.waiting = [.init(sequence: tail, invalidation: .all, isPushed: tracker.waiting.allSatisfy(\.isPushed))]
    }

    /// Adds the invalidations that must go out together with the replies of this turn.
    func endTurn() {
        let answeredEnd = exchange(&tracker.answeredEnd, with: session.replies.head)
        guard answeredEnd < min(tracker.writesEnd, session.replies.head) else { return release() }
        // The changes of a write reach the hub before its reply does.
        session.subscriber.subscribers.catchUp(session, batchesMax: .max)
        release()
        // The write's invalidation may be waiting for later commands, so it is sent now, and again in its place.
        let early = tracker.waiting.filter(\.isPushed).map(\.invalidation)
        if !session.replies.isInsideReply { early.forEach(session.tracking.deliverAhead) }
    }

    /// Ends the wait of the invalidations whose earlier replies have been written.
    private func release() {
        guard !tracker.waiting.isEmpty, !tracker.isRedirecting else { return }
        let ended = tracker.waiting.prefix { !session.pushes.hasRepliesDue(before: $0.sequence) }
        let ready = ended.filter { !$0.isPushed }.map(\.invalidation)
        tracker.waiting.removeFirst(ended.count)
        guard !ready.isEmpty else { return }
        guard let id = tracker.options.redirect else { return ready.forEach(session.tracking.deliver) }
        let order = ClientOrder.invalidate(ClientChoice(ids: [id]), ready)
        guard let node = tracker.options.redirectNode else {
            return shared.directory.carryOut(order, on: loop.eventLoop).answer.count == 0 ? reportLoss(of: id) : ()
        }
        tracker.isRedirecting = true
        shared.directory.send(order, to: node) { result in
            loop.eventLoop.execute { endRedirection(to: id, result) }
        }
    }

    private func endRedirection(to id: UInt64, _ result: Result<ClientAnswer, ServiceError>) {
        tracker.isRedirecting = false
        guard tracker.session != nil else { return }
        guard case .success(let answer) = result else {
            // The target may still be connected, so only this connection's end can tell the client of the loss.
            if session.abandon() { shared.messages.cutOffClients.add() }
            return
        }
        if answer.count == 0 { reportLoss(of: id) }
        release()
    }

    private func reportLoss(of id: UInt64) {
        guard tracker.options.redirect == id else { return }
        tracker.isRedirectBroken = true
        session.subscriber.noteListening()
        guard isRESP3 else { return }
        let notice = Pushes { array in
            array.writeArrayHead(2)
            array.writeBulk("tracking-redir-broken")
            array.writeNumber(Int64(clamping: id))
        }
        session.pushes.push(notice)
    }
}
