import KVTelemetry
import NIOCore

// Sends invalidations to a tracking client, or to the connection that it redirects them to.

extension RESPConnection {
    /// More redirected invalidations than this are replaced by one for all keys.
    static let redirectedInvalidationsMax = 4_096

    func send(_ invalidations: [Invalidation], of tracker: Tracker) {
        shared.messages.invalidations.add(UInt64(invalidations.count))
        guard tracker.options.redirect != nil else { return invalidations.forEach(push) }
        tracker.redirected += invalidations.map { (pending.tail, $0) }
        redirectInvalidations()
        if tracker.redirected.count > Self.redirectedInvalidationsMax { tracker.redirected = [(pending.tail, .all)] }
    }

    /// Passes on the invalidations that can no longer overtake a reply.
    func redirectInvalidations() {
        guard let tracker = listening?.tracker, !tracker.redirected.isEmpty else { return }
        let ready = tracker.redirected.prefix { !hasRepliesDue(before: $0.sequence) }.map(\.invalidation)
        guard !ready.isEmpty else { return }
        tracker.redirected.removeFirst(ready.count)
        guard let id = tracker.options.redirect else { return ready.forEach(push) }
        if let target = shared.connection(id) {
            return target.onLoop { ready.forEach(target.push) }
        }
        tracker.isRedirectBroken = true
        noteListening()
        guard isRESP3 else { return }
        let notice = Pushes { array in
            array.writeArrayHead(2)
            array.writeBulk("tracking-redir-broken")
            array.writeNumber(Int64(clamping: id))
        }
        push(notice)
    }

    /// In RESP2, only a subscriber can tell an invalidation from a reply.
    private func push(_ invalidation: Invalidation) {
        guard isRESP3 || isSubscriber else { return }
        let words = isRESP3 ? ["invalidate"] : ["message", Invalidation.channel]
        let message = Pushes { array in
            array.writeArrayHead(words.count + 1)
            for word in words { array.writeBulk(word) }
            switch invalidation {
            case .keys(let keys): array.writeBulks(keys)
            case .all: array.writeNull(isRESP3: isRESP3)
            }
        }
        push(message)
    }

    /// A failed write causes no event, so an event that NOLOOP has skipped may have been another client's.
    func distrustOwnWrites() {
        guard let tracker = listening?.tracker else { return }
        let keys = tracker.ownWrites.abandon()
        if !keys.isEmpty { send([.keys(keys)], of: tracker) }
    }
}
