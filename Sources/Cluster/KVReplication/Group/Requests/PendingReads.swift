import DequeModule
import KVBase
import KVRequests
import KVStorage

/// The linearizable reads that wait at a replica.
///
/// Each read joins the next round: a round of heartbeats at a leader, or a request to the leader at a follower. It then
/// waits until the round's read index is applied.
struct PendingReads {
    /// One read; its encoded request is at `offset` in `Batch.bytes`.
    struct Item {
        let offset: Int
        let item: RequestBatch.Item
        let shard: ShardID
        let epoch: Epoch
        let origin: Origin

        @inline(__always)
        func request(in buffer: UnsafeRawBufferPointer) -> RoutedRequest {
            let bytes = UnsafeRawBufferPointer(rebasing: buffer[offset..<(offset + Int(item.length))])
            return RoutedRequest(bytes: bytes, item: item, shard: shard, epoch: epoch)
        }
    }

    /// Reads that are confirmed by the same round of heartbeats.
    struct Batch {
        var bytes: [UInt8] = []
        var items: [Item] = []
        var viewRequests: [ViewRequest] = []
        /// When the heartbeat round began and ended, in monotonic nanoseconds.
        var began: UInt64 = 0
        var confirmed: UInt64 = 0
        /// The index that must be applied before the reads are served.
        var index: LogIndex = 0
        /// Whether the round is a follower's request to its leader.
        var isOfFollower = false
        /// Whether the leader's lease has confirmed the reads, instead of a round.
        var isByLease = false
        /// The leader's time, which decides expiry; set once the round of a follower is confirmed.
        var leaderTime: UInt64?
        /// Whether the reads have already waited, as a `ViewRequest`.
        var isResumed = false
        /// Whether `advance` has found that these reads must wait for their index.
        fileprivate var mustWait = false

        var isEmpty: Bool { items.isEmpty && viewRequests.isEmpty }
        var readCount: Int { viewRequests.reduce(items.count) { $0 + $1.readCount } }

        mutating func add(_ request: RoutedRequest, origin: Origin) {
            items.append(
                Item(
                    offset: bytes.count,
                    item: request.item,
                    shard: request.shard,
                    epoch: request.epoch,
                    origin: origin
                )
            )
            bytes.append(contentsOf: request.bytes)
        }

        /// Whether the first read's deadline has passed.
        func isLate(at now: UInt64) -> Bool {
            items.first.map { $0.origin.deadline <= now } == true || viewRequests.contains { $0.deadline <= now }
        }

        func fail(_ error: ServiceError) {
            for read in items { read.origin.fail(error) }
            for request in viewRequests { request.completion(.failed(error)) }
        }

        func visit(_ body: (RoutedRequest, Origin) -> Void) {
            visitWhile { request, origin in
                body(request, origin)
                return true
            }
        }

        /// Passes each read to `body`, and stops when `body` returns false.
        ///
        /// Returns the number of reads visited.
        @discardableResult
        private func visitWhile(
            prefetchingIn shards: ShardGroupMachine? = nil,
            _ body: (RoutedRequest, Origin) -> Bool
        ) -> Int {
            bytes.withUnsafeBytes { buffer in
                // Reading an item from the array would retain the array and the item's sink.
                items.withUnsafeBufferPointer { items in
                    for position in items.indices {
                        if position.isMultiple(of: ReadPrefetch.readsMax), position + 1 < items.count {
                            let coming = position..<min(items.count, position + ReadPrefetch.readsMax)
                            shards?.prefetch(coming.lazy.map { items[$0].request(in: buffer) })
                        }
                        if !body(items[position].request(in: buffer), items[position].origin) { return position + 1 }
                    }
                    return items.count
                }
            }
        }

        /// Passes each read to `body`, and stops when `body` returns false.
        ///
        /// The visited reads stay in this batch. Any remaining reads are returned as a new batch.
        mutating func serve(
            prefetchingIn shards: ShardGroupMachine? = nil,
            _ body: (RoutedRequest, Origin) -> Bool
        ) -> Batch? {
            let served = visitWhile(prefetchingIn: shards, body)
            guard served < items.count else { return nil }
            var rest = self
            rest.items.removeFirst(served)
            items.removeLast(items.count - served)
            return rest
        }
    }

    private static let putBackCountMax = 512

    private var filling = Batch()
    /// The reads from this turn that asked to use the leader's lease instead of a heartbeat round.
    private var leased = Batch()
    private var rounds: [UInt64: Batch] = [:]
    private var confirmed = ApplyWaiters<Batch>()
    private var lastContext: UInt64 = 0
    /// The size of the previous batch, used to reserve capacity for the next batch.
    private var lastRound = (count: 0, bytes: 0)
    /// The number of reads in all stages.
    private(set) var count = 0
    var overlap = ReadOverlap()

    mutating func add(_ request: RoutedRequest, origin: Origin, isLeased: Bool) {
        if !isLeased, filling.items.isEmpty {
            filling.items.reserveCapacity(lastRound.count)
            filling.bytes.reserveCapacity(lastRound.bytes)
        }
        if isLeased { leased.add(request, origin: origin) } else { filling.add(request, origin: origin) }
        count += 1
    }

    mutating func add(_ request: ViewRequest, isLeased: Bool) {
        if isLeased { leased.viewRequests.append(request) } else { filling.viewRequests.append(request) }
        count += request.readCount
    }

    /// For a planted bug.
    mutating func addToRunningRound(_ request: ViewRequest) -> Bool {
        guard let context = rounds.keys.max() else { return false }
        rounds[context]?.viewRequests.append(request)
        count += request.readCount
        return true
    }

    /// Adds a read that is already confirmed.
    mutating func add(_ request: RoutedRequest, origin: Origin, after barrier: PassedBarrier, now: UInt64) {
        count += 1
        let hasJoined = confirmed.changeLast(at: barrier.index) { batch in
            guard batch.isResumed, batch.leaderTime == barrier.leaderTime else { return false }
            batch.add(request, origin: origin)
            batch.mustWait = false
            return true
        }
        guard !hasJoined else { return }
        var batch = Batch()
        (batch.began, batch.confirmed, batch.index) = (now, now, barrier.index)
        (batch.leaderTime, batch.isOfFollower, batch.isResumed) = (barrier.leaderTime, barrier.leaderTime != nil, true)
        batch.add(request, origin: origin)
        confirmed.add(batch, at: barrier.index)
    }

    /// Whether any reads are waiting for the next round of heartbeats to begin.
    var isFilling: Bool { !filling.isEmpty }

    /// Whether lease reads are waiting.
    var isFillingLeased: Bool { !leased.isEmpty }

    /// Marks the lease-based reads as confirmed, and returns how many there are.
    ///
    /// They are served once `index` is applied.
    mutating func confirmLeased(at index: LogIndex, now: UInt64) -> Int {
        leased.began = now
        leased.confirmed = now
        leased.index = index
        leased.isByLease = true
        let count = leased.readCount
        confirmed.add(leased, at: index)
        leased = Batch()
        return count
    }

    /// Makes the lease-based reads wait for the next heartbeat round, because the leader does not hold a lease.
    mutating func leasedJoinRound() {
        leased.visit { filling.add($0, origin: $1) }
        filling.viewRequests += leased.viewRequests
        leased = Batch()
    }

    /// Returns a unique number for a round.
    mutating func makeContext() -> UInt64 {
        lastContext += 1
        return lastContext
    }

    /// Assigns all waiting reads to a new round, and returns the round's id.
    mutating func beginRound(now: UInt64, isOfFollower: Bool = false) -> UInt64 {
        let context = makeContext()
        (filling.began, filling.isOfFollower) = (now, isOfFollower)
        lastRound = (filling.items.count, filling.bytes.count)
        rounds[context] = filling
        filling = Batch()
        return context
    }

    /// Confirms a round, whose reads may be served once its index is applied.
    ///
    /// If a follower's round lacks the leader's time, its reads are removed and returned instead.
    @discardableResult
    mutating func confirm(_ context: UInt64, at index: LogIndex, leaderTime: UInt64 = 0, now: UInt64) -> Batch? {
        guard var batch = rounds.removeValue(forKey: context) else { return nil }
        (batch.confirmed, batch.index) = (now, index)
        overlap.noteRound(nanoseconds: now - min(now, batch.began))
        if batch.isOfFollower {
            guard leaderTime > 0 else {
                count -= batch.readCount
                return batch
            }
            batch.leaderTime = leaderTime
        }
        confirmed.add(batch, at: index)
        return nil
    }

    /// Removes and returns a follower's reads that were confirmed by `time`, and still cannot be served.
    mutating func takeLagging(applied: LogIndex, confirmedBy time: UInt64) -> [Batch] {
        let batches = confirmed.take { $0.isOfFollower && $0.index > applied && $0.confirmed <= time }
        count -= batches.reduce(0) { $0 + $1.readCount }
        return batches
    }

    /// Makes the confirmed reads servable at `applied` whose results the unapplied entries cannot change.
    ///
    /// Returns their number, and batches with only view requests; those name no keys, so they must be handed back.
    mutating func advance(past changes: UnappliedChanges, applied: LogIndex) -> (count: Int, views: [Batch]) {
        var (advancedCount, views) = (0, [Batch]())
        for whole in confirmed.take(where: { !$0.mustWait && $0.index > applied && $0.index <= changes.last }) {
            var (early, late, onlyViews) = (whole, whole, whole)
            (early.items, early.viewRequests, early.index) = ([], [], applied)
            (late.items, late.viewRequests, late.mustWait) = ([], [], true)
            onlyViews.items = []
            // A caller's reads keep their order.
            var heldCallers: Set<ObjectIdentifier> = []
            whole.bytes.withUnsafeBytes { buffer in
                for read in whole.items {
                    let caller = ObjectIdentifier(read.origin.sink)
                    if !heldCallers.contains(caller), changes.spare(read.request(in: buffer)) {
                        early.items.append(read)
                    } else {
                        heldCallers.insert(caller)
                        late.items.append(read)
                    }
                }
            }
            for batch in [early, late] where !batch.isEmpty { confirmed.add(batch, at: batch.index) }
            if !onlyViews.isEmpty { views.append(onlyViews) }
            count -= onlyViews.readCount
            advancedCount += early.items.count
        }
        return (advancedCount, views)
    }

    func servableCount(applied: LogIndex) -> Int {
        var count = 0
        for (index, batch) in confirmed.all {
            guard index <= applied else { break }
            count += batch.items.count
        }
        return count
    }

    /// Takes reads that may be served at this applied index.
    mutating func takeServable(applied: LogIndex) -> Batch? {
        guard let batch = confirmed.takeReady(applied: applied) else { return nil }
        count -= batch.readCount
        return batch
    }

    /// Puts reads that were not served back at the front of the queue of confirmed reads.
    ///
    /// A long batch is divided, because each turn that serves only a part of a batch copies the rest.
    mutating func putBack(_ batch: Batch) {
        count += batch.readCount
        guard batch.items.count > Self.putBackCountMax else { return confirmed.putBack(batch, at: batch.index) }
        for start in stride(from: 0, to: batch.items.count, by: Self.putBackCountMax).reversed() {
            var part = batch
            part.items = Array(batch.items[start...].prefix(Self.putBackCountMax))
            confirmed.putBack(part, at: batch.index)
        }
    }

    /// Removes and returns the reads of a round that failed.
    mutating func takeRound(_ context: UInt64) -> Batch? {
        guard let batch = rounds.removeValue(forKey: context) else { return nil }
        count -= batch.readCount
        return batch
    }

    /// Takes all reads that have no index yet, because leadership was lost.
    mutating func takeUnconfirmed() -> [Batch] {
        var batches = rounds.keys.sorted().compactMap { rounds[$0] }
        if isFilling { batches.append(filling) }
        if isFillingLeased { batches.append(leased) }
        rounds = [:]
        filling = Batch()
        leased = Batch()
        count -= batches.reduce(0) { $0 + $1.readCount }
        return batches
    }

    /// Removes and returns all reads, because the replica has stopped, is quarantined, or waits for its disk.
    mutating func takeAll() -> [Batch] {
        let batches = confirmed.take { _ in true }
        count -= batches.reduce(0) { $0 + $1.readCount }
        return takeUnconfirmed() + batches
    }

    /// Fails all unconfirmed reads if a read has timed out before its heartbeat round could begin.
    mutating func expireHeld(at now: UInt64, _ error: ServiceError) {
        guard filling.isLate(at: now) || leased.isLate(at: now) else { return }
        for batch in takeUnconfirmed() { batch.fail(error) }
    }

    /// Fails the reads whose deadline has passed.
    mutating func expire(at now: UInt64) {
        for context in rounds.filter({ $0.value.isLate(at: now) }).keys.sorted() {
            takeRound(context)?.fail(ServiceError(.timeout, "no majority confirmed leadership in time; try again"))
        }
        for batch in confirmed.take(where: { $0.isLate(at: now) }) {
            count -= batch.readCount
            let text = "timed out: this node has not yet applied the writes that this read must see; try again"
            batch.fail(ServiceError(.timeout, text))
        }
    }
}
