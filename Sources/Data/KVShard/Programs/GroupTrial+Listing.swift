import KVBase
import KVCollections
import KVRequests

// KEYS, SCAN and DBSIZE inside a script.

extension GroupTrial {
    /// The number of bytes that each row visited by a key listing counts against the job's read limit.
    private static var rowWorkBytes: Int { 256 }

    /// Visits the keys in a range in ascending order, including this round's changes, until `body` returns false.
    func visitKeys(
        in range: KeyRange,
        slots: SlotSet?,
        _ body: (_ key: [UInt8], ValueType) -> Bool
    ) throws(ServiceError) {
        try visitLiveKeys(in: range, slots: slots) { body($0, $1.type) }
    }

    /// Counts the keys of a database, or of all databases, including this round's changes.
    func countKeys(of database: Database?, slots: SlotSet?) throws(ServiceError) -> KeyCensus {
        var census = KeyCensus()
        for range in database?.ranges(ofNames: []) ?? [KeyRange(start: [], end: nil)] {
            try visitLiveKeys(in: range, slots: slots) { key, live in
                census.add(KeyCensus.Count(expiresAt: live.expiresAt), toDatabase: Database(of: key).number)
                return true
            }
        }
        return census
    }

    private func visitLiveKeys(
        in range: KeyRange,
        slots: SlotSet?,
        _ body: (_ key: [UInt8], KeyMerge<Store>.Live) -> Bool
    ) throws(ServiceError) {
        do {
            // Resume the paused listing if this is its next page, so that a script's SCAN loop opens the cursors only
            // once.
            let paused = pausedListing.take().flatMap { $0.rest == range && $0.slots == slots ? $0.merge : nil }
            var merge = try paused ?? merge(of: range, slots: slots)
            var last: [UInt8]?
            while failure == nil, let (key, live) = merge.first {
                if let live {
                    guard body(key, live) else {
                        pausedListing = last.map { (KeyRange(start: $0 + [0], end: range.end), slots, merge) }
                        return
                    }
                    last = key
                }
                spend(Self.rowWorkBytes + key.count)
                try merge.removeFirst()
            }
        } catch let refusal as ServiceError {
            throw refusal
        } catch {
            fail(ServiceError(.corruption, "the keys cannot be read: \(error)"))
        }
        if let failure { throw failure }
    }

    /// Merges the keys of the shards that have these slots, and throws if any of them belongs to another group.
    private func merge(of range: KeyRange, slots: SlotSet?) throws -> KeyMerge<Store> {
        if let failure { throw failure }
        var overlays: [ShardStateMachine<Store>] = []
        for number in (slots?.ranges ?? [0...Slot.count - 1]).joined() {
            let (shard, owner, epoch) = locate(Slot(rawValue: UInt16(number)))
            guard owner == group else { throw failing(at: .otherGroup, with: .listingApart) }
            if overlays.last?.shard != shard { overlays.append(try overlay(of: shard, epoch)) }
        }
        for overlay in overlays { overlay.hasReadUnknownKey = true }
        spansSlots = true
        spend(Slot.count * Self.rowWorkBytes / 16)
        return try KeyMerge(overlays, range)
    }
}
