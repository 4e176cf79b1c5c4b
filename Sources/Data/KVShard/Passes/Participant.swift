package import KVBase
import KVCollections
package import KVRequests
import KVStorage

/// The coordinator's view of one shard during one round: what it has locked and fetched, and what it still needs.
package final class Participant {
    /// All rows from `lower` to just before `end`.
    private struct Fetched {
        let lower: [UInt8]
        let end: [UInt8]
        /// For a key listing, the keys with their row headers; empty for pages, which are stored in `rows`.
        let listed: [Grant.Row]

        func covers(_ key: [UInt8]) -> Bool {
            !key.lexicographicallyPrecedes(lower) && key.lexicographicallyPrecedes(end)
        }
    }

    /// The size limit of a query's row keys, and also of its commands.
    private static let queryBytesMax = 1 << 20
    /// The limit on a query's row keys, because home schedulers encode and decode the queries and their answers.
    private static let queryKeysMax = 4_096
    private static let listingBounds = (lower: [TabletRows.userPrefix], upper: [TabletRows.userEnd])

    package let shard: ShardID
    /// The shard's state at its latest lock; nil until the first lock is granted.
    private(set) var stamp: Grant.Stamp?
    /// Whether a lock was sent, so that the shard needs a `finish`.
    package private(set) var wasAsked = false
    /// Set if the shard's leader has reported a full disk.
    package var shortage: DiskShortage?
    private(set) var fetchedBytes = 0
    private(set) var clock = ShardClock()
    /// The number of the last job that used this shard, counted over all passes.
    var lastJob = 0
    private(set) var rows = RowTable()
    private var lockedSlots = SlotBitmap()
    /// For each collection or key listing, the fetched row ranges and the number of passes that missed a row in it.
    ///
    /// The dictionary's key is the lower bound of the collection's or listing's row keys.
    private var ranges: [[UInt8]: (fetched: [Fetched], misses: Int)] = [:]

    private var wantedSlots = SlotBitmap()
    /// The wanted commands and ranges; the wanted row keys are in `rows`.
    private var wanted = RowQuery()
    /// Whether the shard must log its time again, even if no slot is wanted.
    var wantsTime = false
    /// The bounds of the ranges that the current pass has missed.
    private var missed: Set<[UInt8]> = []
    private var carriedBytes = 0

    init(_ shard: ShardID) { self.shard = shard }

    // MARK: Lookups

    func holds(_ slot: Slot) -> Bool { lockedSlots.contains(slot) }

    /// Whether a page that was not fetched is known not to exist.
    func lacks(_ page: PageKey, _ rowKey: [UInt8]) -> Bool {
        page.id > stamp?.revision ?? 0 || ranges[page.pageBounds.lower]?.fetched.contains { $0.covers(rowKey) } == true
    }

    /// The first listed key at or after `start`: `.some(nil)` if there is none, and nil if more keys must be fetched.
    func firstListed(from start: [UInt8]) -> Grant.Row?? {
        var position = start
        while let stretch = ranges[Self.listingBounds.lower]?.fetched.first(where: { $0.covers(position) }) {
            let index = stretch.listed.partitionPoint { !$0.key.lexicographicallyPrecedes(position) }
            if index < stretch.listed.count { return stretch.listed[index] }
            position = stretch.end
        }
        guard position.lexicographicallyPrecedes(Self.listingBounds.upper) else { return .some(nil) }
        let misses = countMiss(in: Self.listingBounds.lower)
        if !wanted.stretches.contains(where: { $0.lower == position }) {
            want(from: position, in: Self.listingBounds, bytes: Self.readAhead(misses))
        }
        return nil
    }

    // MARK: Misses

    /// Notes that a slot must be locked; returns false if that was already noted.
    func want(_ slot: Slot) -> Bool { wantedSlots.insert(slot) }

    /// Notes that a row must be fetched; returns false if the row was already fetched or noted.
    func want(row key: UnsafeRawBufferPointer) -> Bool { rows.want(key) }

    func want(row key: [UInt8]) { key.withUnsafeBytes { _ = rows.want($0) } }

    /// Requests further pages after a miss of `page`, to save passes.
    ///
    /// It asks for all pages that `request` reads. If passes keep missing pages of the same collection, it also reads
    /// ahead by a growing amount.
    func want(pagesAround page: PageKey, readBy request: MissedCommand?, bytesMax: Int) {
        var exactMisses = 1
        if let request, carriedBytes + request.bytes.count <= Self.queryBytesMax {
            if wanted.requests.isEmpty { wanted.chance = request.chance }
            wanted.requests.append(Array(request.bytes))
            carriedBytes += request.bytes.count
            exactMisses = 2
        }
        let bounds = page.pageBounds
        guard page.part != .head, !missed.contains(bounds.lower) else { return }
        let misses = countMiss(in: bounds.lower)
        guard misses > exactMisses, bytesMax > 0 else { return }
        let bytes = min(bytesMax, Self.readAhead(misses - exactMisses))
        want(from: page.rowKey, in: bounds, bytes: bytes)
        // Also fill the first gap, in case the job walks backwards or at random.
        let gap = firstGap(in: bounds.lower)
        if misses > exactMisses + 1, gap != page.rowKey {
            want(from: gap, in: (bounds.lower, page.rowKey), bytes: bytes)
        }
    }

    /// Requests the first unfetched pages of a value, without counting a miss.
    func want(nextPagesOf head: PageKey, bytes: Int, onlyAtStart: Bool) {
        let bounds = head.pageBounds
        let gap = firstGap(in: bounds.lower)
        guard gap != bounds.upper, !onlyAtStart || gap == bounds.lower else { return }
        guard !wanted.stretches.contains(where: { $0.lower == gap }) else { return }
        if ranges[bounds.lower] == nil { ranges[bounds.lower] = (fetched: [], misses: 0) }
        want(from: gap, in: bounds, bytes: bytes)
    }

    /// How many passes have missed a page of a value.
    func missCount(in head: PageKey) -> Int { ranges[head.pageBounds.lower]?.misses ?? 0 }

    private func firstGap(in range: [UInt8]) -> [UInt8] {
        var gap = range
        while let stretch = ranges[range]?.fetched.first(where: { $0.covers(gap) }) { gap = stretch.end }
        return gap
    }

    /// The read-ahead in bytes, which starts at 16 KiB and grows sixteenfold, so that a large collection takes few
    /// passes.
    static func readAhead(_ step: Int) -> Int { 1 << (10 + 4 * min(step, 4)) }

    /// Returns how many passes have missed in a range, including the current pass.
    private func countMiss(in range: [UInt8]) -> Int {
        if missed.insert(range).inserted { ranges[range, default: ([], 0)].misses += 1 }
        return ranges[range]?.misses ?? 0
    }

    private func want(from lower: [UInt8], in bounds: (lower: [UInt8], upper: [UInt8]), bytes: Int) {
        // Stop at the next range that was already fetched, so that a listing stays the same in every pass.
        let later = (ranges[bounds.lower]?.fetched ?? []).map(\.lower).filter(lower.lexicographicallyPrecedes)
        let upper = later.reduce(bounds.upper) { $1.lexicographicallyPrecedes($0) ? $1 : $0 }
        wanted.stretches.append(RowQuery.Stretch(lower: lower, upper: upper, bytesMax: bytes))
    }

    func forgetMisses() {
        (wantedSlots, wanted, missed, carriedBytes) = (SlotBitmap(), RowQuery(), [], 0)
        rows.forgetWanted()
    }

    // MARK: Questions

    /// The step that locks the missing slots and fetches the missing rows; nil if nothing is missing.
    package func nextQuestion() -> RoundCommand.Step? {
        guard !wantedSlots.isEmpty || rows.hasWanted || !wanted.isEmpty || wantsTime else { return nil }
        wasAsked = true
        var query = wanted
        query.rowKeys = rows.wantedKeys(countMax: Self.queryKeysMax, bytesMax: Self.queryBytesMax)
        query.stretches = Array(wanted.stretches.prefix(64))
        return stamp == nil || !wantedSlots.isEmpty || wantsTime
            ? .lock(wantedSlots.slots.sorted(), query) : .fetch(lockedSlots.slots.sorted(), query)
    }

    /// Takes the answer to `nextQuestion`; `span` is the coordinator's time from asking until the answer.
    package func accept(_ grant: Grant, during span: ClosedRange<UInt64>) {
        // Adopt the grant's revision and time if it locks new slots. Since the earlier lock, keys in those slots may
        // have been written, or reported as expired.
        let locksSlots = stamp == nil || !wantedSlots.isEmpty
        if locksSlots { stamp = grant.stamp }
        if exchange(&wantsTime, with: false) || locksSlots {
            clock.note(grant.stamp, during: span, locksSlots: locksSlots)
        }
        for slot in exchange(&wantedSlots, with: SlotBitmap()).slots { lockedSlots.insert(slot) }
        _ = keep(grant.rows)
        wanted.requests = []
        for (position, (end, found)) in zip(wanted.stretches.indices, grant.stretches) {
            let lower = exchange(&wanted.stretches[position].lower, with: end)
            let isListing = lower.first == TabletRows.userPrefix
            let range = isListing ? Self.listingBounds.lower : Array(lower.prefix(Self.collectionPrefixBytes))
            ranges[range]?.fetched.append(Fetched(lower: lower, end: end, listed: isListing ? found : []))
            wanted.stretches[position].bytesMax -= keep(found, areHeaders: isListing)
        }
        wanted.stretches.removeAll { $0.bytesMax <= 0 || $0.lower == $0.upper }
    }

    private static let collectionPrefixBytes = PageKey(slot: Slot(rawValue: 0), id: 0, part: .node).pageBounds.lower
        .count

    /// Stores rows, and returns their size.
    private func keep(_ found: [Grant.Row], areHeaders: Bool = false) -> Int {
        for row in found where areHeaders || row.key.withUnsafeBytes({ rows.store(row.value, as: $0) }) {
            fetchedBytes += Grant.size(of: row)
            if row.key.first == TabletRows.userPrefix { row.value?.withUnsafeBytes { clock.note(keyRow: $0) } }
        }
        return found.reduce(0) { $0 + Grant.size(of: $1) }
    }
}
