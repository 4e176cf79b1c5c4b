import KVRequests
import KVService

/// The keys that the clients of one event loop may have cached.
///
/// As in Redis, a key is known by its name alone, so a change in any database invalidates it.
/// Owned by a `LoopSubscribers`, touched on its event loop only.
final class TrackedKeys {
    private static let keyOverheadBytes = 128
    private static let itemBytes = 16

    var recent = RecentChanges()
    private let center: MessageCenter
    private let outlet: MessageOutlet
    private var trackers: [ObjectIdentifier: Tracker] = [:]
    private var broadcasters: [Tracker] = []
    private var readers: [[UInt8]: [Tracker]] = [:]
    private var own = (items: 0, bytes: 0)
    /// The trackers that have invalidations to send.
    private var due: [Tracker] = []
    private var isTrimAsked = false
    /// The next keys to evict.
    private var candidates: [[UInt8]] = []

    init(_ center: MessageCenter, _ outlet: MessageOutlet) {
        self.center = center
        self.outlet = outlet
    }

    func add(_ tracker: Tracker) throws(ServiceError) {
        if trackers.isEmpty { try center.hub.subscribe([.changes], at: outlet) }
        trackers[ObjectIdentifier(tracker)] = tracker
        if tracker.options.isBroadcast { broadcasters.append(tracker) }
        center.tracking.change { $0.clients += 1 }
    }

    func remove(_ tracker: Tracker) {
        tracker.session = nil
        trackers[ObjectIdentifier(tracker)] = nil
        if tracker.options.isBroadcast { broadcasters.removeAll { $0 === tracker } }
        center.tracking.change { $0.clients -= 1 }
        guard trackers.isEmpty else { return }
        center.hub.unsubscribe([.changes], at: outlet)
        forgetAll()
    }

    /// Notes that a client is about to read a key.
    func remember(_ key: [UInt8], for tracker: Tracker) {
        tracker.mayHaveCached = true
        let before = readers[key]?.count ?? 0
        guard readers[key]?.contains(where: { $0 === tracker }) != true else { return }
        readers[key, default: []].removeAll { $0.session == nil }
        readers[key, default: []].append(tracker)
        guard count(key, from: before, to: readers[key]?.count ?? 0).isOverLimit, !isTrimAsked else { return }
        isTrimAsked = true
        center.trimTrackedKeys()
    }

    /// Updates the totals for a key whose number of readers has changed.
    @discardableResult
    private func count(_ key: [UInt8], from before: Int, to after: Int) -> TrackingTotals.Numbers {
        let keys = after.signum() - before.signum()
        let bytes = keys * (key.count + Self.keyOverheadBytes) + (after - before) * Self.itemBytes
        return count(keys: keys, items: after - before, bytes: bytes)
    }

    private func count(keys: Int, items: Int, bytes: Int) -> TrackingTotals.Numbers {
        own = (own.items + items, own.bytes + bytes)
        return center.tracking.change {
            ($0.keys, $0.items, $0.bytes) = ($0.keys + keys, $0.items + items, $0.bytes + bytes)
        }
    }

    private func forgetAll() {
        _ = count(keys: -readers.count, items: -own.items, bytes: -own.bytes)
        (readers, candidates) = ([:], [])
    }

    /// Invalidates keys while the totals exceed a limit and this event loop has more than its share.
    func trim(sharedBy loopCount: Int) {
        isTrimAsked = false
        while hasTooMuch(sharedBy: loopCount) {
            // Collect many eviction candidates at a time, because finding a dictionary's first key gets slower as keys
            // are removed.
            if candidates.isEmpty { candidates = Array(readers.keys.prefix(readers.count / 64 + 1)) }
            guard let key = candidates.popLast() else { break }
            invalidate(key, writtenBy: nil)
        }
        sendInvalidations()
    }

    private func hasTooMuch(sharedBy loopCount: Int) -> Bool {
        let totals = center.tracking.current
        return (totals.hasTooManyKeys && readers.count > totals.keysMax / loopCount)
            || (totals.bytes > totals.bytesMax && own.bytes > totals.bytesMax / loopCount)
    }

    /// `writer` is the id of the client that has changed the key, if that client uses NOLOOP.
    func keyChanged(_ name: UnsafeRawBufferPointer, by writer: UInt64?) {
        let key = Array(name)
        recent.note(key, by: writer)
        invalidate(key, writtenBy: writer)
        for tracker in broadcasters where writer == nil || tracker.ignoredWriter != writer {
            guard let position = tracker.options.prefixes.firstIndex(where: key.starts(with:)),
                tracker.session?.service.mayRead(name) == true
            else { continue }
            markDue(tracker)
            tracker.changedKeys[position, default: []].insert(key)
        }
    }

    /// Queues an invalidation for each client that has read the key, and stops tracking the key for those clients.
    ///
    /// A writer with NOLOOP is skipped and stays tracked, because it may have cached its own write.
    private func invalidate(_ key: [UInt8], writtenBy writer: UInt64?) {
        guard let all = readers.removeValue(forKey: key) else { return }
        var kept: [Tracker] = []
        for tracker in all {
            if writer != nil, tracker.ignoredWriter == writer {
                kept.append(tracker)
            } else {
                markDue(tracker)
                tracker.due.append(.keys([key]))
            }
        }
        if !kept.isEmpty { readers[key] = kept }
        count(key, from: all.count, to: kept.count)
    }

    func allChanged() {
        forgetAll()
        for tracker in trackers.values where tracker.mayHaveCached || tracker.options.isBroadcast {
            markDue(tracker)
            (tracker.due, tracker.changedKeys, tracker.mayHaveCached) = ([.all], [:], false)
        }
    }

    private func markDue(_ tracker: Tracker) {
        if tracker.due.isEmpty, tracker.changedKeys.isEmpty { due.append(tracker) }
    }

    func sendInvalidations() {
        for tracker in exchange(&due, with: []) {
            let invalidations = tracker.takeDue()
            if let session = tracker.session {
                InvalidationDelivery(session: session, tracker: tracker).send(invalidations)
            }
        }
    }
}
