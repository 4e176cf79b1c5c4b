import KVBase
import KVRequests
import KVShard

/// Batches a leader's writes into entries, until they are proposed; `LoggedWrites` takes over from there.
struct Proposals {
    /// An entry that is being filled.
    struct Filling {
        /// The flags of plain requests that may return or copy a long string.
        private static var longFlags: UInt8 { RequestFlags.returnPrevious.rawValue | RequestFlags.paged.rawValue }

        var entry = EntryBuilder()
        var items: [RequestBatch.Item] = []
        var origins = OriginList()
        /// The size of the requests, without the entry's framing.
        var bytes = 0
        /// The number of transactions, each of which may produce a reply of 16 MiB.
        var transactions = 0
        /// Whether the entry has a request that may need the leader's size limits, such as a transaction.
        var hasCompound = false
        /// Whether the entry might exceed the limit on what one entry may write to a shard.
        ///
        /// This can happen because joined requests (`joinsPrevious`) are added even to a full entry.
        var mayOverflow = false
        /// Whether the entry holds steps of the coordinator's rounds.
        ///
        /// Clients' writes are kept out of such an entry, because the rounds' writes could use up the entry's size
        /// limit.
        var isOfRounds = false
        /// Whether the entry has a heavy write, which may leave no room for the rows of further writes.
        var isClosed = false
        /// Whether a write may wake a blocked client, so that the batch must run in a round of the leader executor.
        var wakesClients = false

        @inline(__always)
        func isFull(at bytesMax: Int) -> Bool {
            if isOfRounds || isClosed { return true }
            if transactions > 0, !Limit.entryTransactions.admits(transactions + 1) { return true }
            return entry.payload.count >= bytesMax
        }

        @inline(__always)
        mutating func add(_ request: RoutedRequest, origin: Origin) {
            entry.append(request.bytes, shard: request.shard, epoch: request.epoch)
            items.append(request.item)
            origins.append(origin)
            bytes += request.bytes.count
            guard request.item.operation.isCompound || request.bytes[1] & Self.longFlags != 0 else { return }
            hasCompound = true
            // `isTransaction` decodes the whole request, so spare it the most frequent kind.
            if request.item.operation != .collectionWrite, Request.isTransaction(request.bytes) { transactions += 1 }
        }

        /// Adds the request and returns true if the entry has room, or if the request joins the previous one.
        @inline(__always)
        mutating func add(_ request: RoutedRequest, origin: Origin, unlessFullAt bytesMax: Int) -> Bool {
            guard request.item.joinsPrevious || !isFull(at: bytesMax) else { return false }
            add(request, origin: origin)
            return true
        }

        /// Whether all requests are joined to each other, so that they cannot be divided.
        var isOneRun: Bool { items.dropFirst().allSatisfy { $0.joinsPrevious } }

        /// Splits this batch into several entries.
        ///
        /// Requests that are joined to each other must stay in one entry. If they might not all fit into the current
        /// entry, a new entry is started for them.
        func divided() -> [Filling] {
            entry.payload.withUnsafeBytes { payload in
                let requests = requests(in: payload)
                var (entries, load, start) = ([Filling()], EntryLoad(), 0)
                func fits(_ run: Range<Int>) -> Bool {
                    run.count
                        == requests[run].count { routed in
                            guard let request = try? Request(routed.bytes, from: .logged) else { return false }
                            return load.add(request, to: routed.shard)
                        }
                }
                while start < items.count {
                    let run = start..<(items[(start + 1)...].firstIndex { !$0.joinsPrevious } ?? items.count)
                    if !fits(run), run.count > 1, start > 0 {
                        entries.append(Filling())
                        load = EntryLoad()
                        _ = fits(run)
                    }
                    for index in run { entries[entries.count - 1].add(requests[index], origin: origins[index]) }
                    start = run.upperBound
                }
                return entries
            }
        }

        /// Fails the writes that an earlier failure of their connection has stopped, and returns the others.
        @inline(never)
        fileprivate func withoutStopped() -> Filling {
            var (kept, error) = (Filling(mayOverflow: mayOverflow, isOfRounds: isOfRounds), ServiceError?.none)
            forEachRequest { request, origin in
                if !request.item.joinsPrevious { error = origin.sink.stop(write: origin.tag) }
                if let error { origin.fail(error) } else { kept.add(request, origin: origin) }
            }
            return kept
        }

        func requests(in payload: UnsafeRawBufferPointer) -> [RoutedRequest] {
            var (reader, requests) = (EntryReader(payload), [RoutedRequest]())
            while let command = try? reader.next() {
                let (bytes, item) = (command.request(in: payload), items[Int(command.ordinal)])
                requests.append(RoutedRequest(bytes: bytes, item: item, shard: command.shard, epoch: command.epoch))
            }
            return requests
        }

        /// Calls `body` with each request of the batch, in its original encoding.
        func forEachRequest(_ body: (RoutedRequest, Origin) -> Void) {
            entry.payload.withUnsafeBytes {
                for (request, origin) in zip(requests(in: $0), origins) { body(request, origin) }
            }
        }
    }

    private(set) var filling = FillingQueue()
    /// The oldest batch, while a round of the leader executor tries it.
    ///
    /// It keeps its place in the queue, so that later writes cannot overtake it if the round comes to nothing.
    private var lent: Filling?
    /// The total size of the requests in `filling` and `lent`.
    private(set) var bytes = 0
    private let entryBytesMax: Int
    private let plantedBugs: PlantedBugs
    /// The size of the previous entry, used to reserve capacity for the next entry.
    private var lastEntry = (count: 0, bytes: 0)
    /// How many bytes of stored values one entry may touch; a single write may exceed this limit.
    static let entryWeightMax = 2 << 20
    /// The least weight of a write that stores an old value again; thousands of short values would fill an entry too.
    private static let rewriteWeightMin = entryWeightMax / 256
    private static let writesBeforeWakingMax = 64
    /// An estimate of how many bytes of stored values the current entry touches.
    private var weight = 0
    private var scale = WriteScale()

    init(entryBytesMax: Int, plantedBugs: PlantedBugs = []) {
        self.plantedBugs = plantedBugs
        self.entryBytesMax = entryBytesMax
    }

    /// Adds a write to the last entry, or to a new entry if the last is full.
    ///
    /// A write with `joinsPrevious` always shares the previous write's entry.
    mutating func add(_ request: RoutedRequest, origin: Origin) {
        // Limit the size of an entry, because the replies to all of its requests are held in memory at the same time.
        if filling.isEmpty || !filling.last.add(request, origin: origin, unlessFullAt: entryBytesMax) {
            beginEntry()
            filling.last.add(request, origin: origin)
        }
        if weight > Self.entryWeightMax { filling.last.isClosed = true }
        if request.item.joinsPrevious, request.item.operation != .put { filling.last.mayOverflow = true }
        bytes += request.bytes.count
    }

    /// Like `add(_:origin:)`, for a write that may wake a blocked client.
    @inline(never)
    mutating func add(waking request: RoutedRequest, origin: Origin) {
        // Many earlier writes are cheaper in an ordinary entry.
        if !request.item.joinsPrevious, !filling.last.wakesClients,
            filling.last.items.count > Self.writesBeforeWakingMax
        {
            beginEntry()
        }
        add(request, origin: origin)
        filling.last.wakesClients = true
    }

    /// Adds a step of one of the coordinator's rounds, in an entry that holds no clients' writes.
    mutating func add(step: RoutedRequest, origin: Origin) {
        guard !plantedBugs.contains(.finishesInFullEntry) else { return add(step, origin: origin) }
        if filling.isEmpty || !filling.last.isOfRounds || filling.last.entry.size >= entryBytesMax {
            filling.append(Filling(isOfRounds: true))
        }
        filling.last.add(step, origin: origin)
        bytes += step.bytes.count
    }

    /// Removes and returns the matching steps of the coordinator's rounds that are not proposed yet.
    mutating func takeSteps(where isTaken: (UnsafeRawBufferPointer) -> Bool) -> [HeldRequest] {
        var taken: [HeldRequest] = []
        for all in filling.takeAll() {
            guard all.isOfRounds else {
                filling.append(all)
                continue
            }
            let countBefore = taken.count
            var kept = Filling(isOfRounds: true)
            all.forEachRequest { step, origin in
                if isTaken(step.bytes) {
                    taken.append(HeldRequest(step, origin))
                } else {
                    kept.add(step, origin: origin)
                }
            }
            bytes -= all.bytes - kept.bytes
            if !kept.items.isEmpty { filling.append(taken.count > countBefore ? kept : all) }
        }
        return taken
    }

    /// Removes and returns a caller's last unproposed write, together with the earlier writes that it is joined to.
    mutating func takeLastJoined(of caller: any ReplySink) -> [HeldRequest] {
        let last = filling.last
        guard last.origins.last?.sink === caller else { return [] }
        let start = last.items.lastIndex { !$0.joinsPrevious } ?? 0
        return last.entry.payload.withUnsafeBytes { payload in
            let writes = zip(last.requests(in: payload), last.origins)
            var kept = Filling(mayOverflow: last.mayOverflow, wakesClients: last.wakesClients)
            for (request, origin) in writes.prefix(start) { kept.add(request, origin: origin) }
            filling.popLast()
            if start > 0 { filling.append(kept) }
            bytes -= last.bytes - kept.bytes
            return writes.dropFirst(start).map(HeldRequest.init)
        }
    }

    /// After a split, readdresses the unproposed writes to the shards that now own their slots.
    mutating func relocate(by locate: ShardLocator) {
        recallLent()
        for var filled in filling.takeAll() {
            filled.entry.take().withUnsafeBytes { payload in
                for request in filled.requests(in: payload) {
                    let (shard, _, epoch) = locate(request.item.slot)
                    filled.entry.append(request.bytes, shard: shard, epoch: epoch)
                }
            }
            filling.append(filled)
        }
    }

    /// Starts a new entry if this write would push the current entry past `entryWeightMax`.
    ///
    /// The caller must then add the write with `add(_:origin:)`.
    mutating func weigh(_ request: RoutedRequest, _ stored: (UnsafeRawBufferPointer) -> WriteScale.Stored) {
        let mayBegin = !request.item.joinsPrevious
        if filling.isEmpty || mayBegin && filling.last.isFull(at: entryBytesMax) { beginEntry() }
        let added = addWeight(of: request, stored)
        if mayBegin, weight > 0, added > 0, weight + added > Self.entryWeightMax {
            beginEntry()
            weight = addWeight(of: request, stored)
        } else {
            weight += added
        }
    }

    private mutating func addWeight(
        of request: RoutedRequest,
        _ stored: (UnsafeRawBufferPointer) -> WriteScale.Stored
    ) -> Int {
        let before = scale.rewriteCount
        let bytes = scale.add(request.bytes, stored)
        return max(bytes, (scale.rewriteCount - before) * Self.rewriteWeightMin)
    }

    private mutating func beginEntry() {
        if weight > 0 { (scale, weight, lastEntry) = (WriteScale(), 0, (0, 0)) }
        var next = Filling()
        next.entry.reserveCapacity(min(lastEntry.bytes, entryBytesMax))
        next.items.reserveCapacity(lastEntry.count)
        next.origins.reserveCapacity(lastEntry.count)
        filling.append(next)
    }

    /// Removes and returns the oldest batch of writes.
    ///
    /// A batch that might not fit into one entry is split, and only its first part is returned. Stopped writes are
    /// failed here, because an earlier write can be refused for as long as it is not proposed.
    mutating func takeFilled() -> Filling? {
        recallLent()
        guard var filled = filling.popFirst() else { return nil }
        lastEntry = (filled.items.count, filled.entry.size)
        if filled.mayOverflow, !filled.isOneRun, !plantedBugs.contains(.joinsFullEntry) {
            let parts = filled.divided()
            filling.prepend(contentsOf: Array(parts.dropFirst()))
            filled = parts[0]
        }
        forget(bytes: filled.bytes)
        guard filled.origins.mayStopWrites else { return filled }
        filled = filled.withoutStopped()
        return filled.items.isEmpty ? takeFilled() : filled
    }

    private mutating func forget(bytes count: Int) {
        precondition(bytes >= count, "\(count) bytes leave, \(bytes) were counted")
        bytes -= count
    }

    func hasLateWrites(at now: UInt64) -> Bool { (lent ?? filling.first)?.origins.first?.deadline ?? .max <= now }

    /// Fails the writes whose deadline has passed.
    mutating func expire(at now: UInt64, with error: ServiceError) {
        if hasLateWrites(at: now) { recallLent() }
        while hasLateWrites(at: now), let first = filling.popFirst() {
            forget(bytes: first.bytes)
            for origin in first.origins { origin.fail(error) }
        }
    }

    // MARK: Lending

    /// False once the lent batch has been recalled; the round that ran it must then not be logged.
    var isLending: Bool { lent != nil }

    /// Fails the stopped writes of the batches that would be lent because they may wake blocked clients.
    mutating func failStoppedWakingWrites() {
        while filling.firstWakesClients, filling.first?.origins.mayStopWrites == true, let batch = filling.popFirst() {
            forget(bytes: batch.bytes)
            var kept = batch.withoutStopped()
            guard !kept.items.isEmpty else { continue }
            (kept.wakesClients, kept.isClosed) = (true, batch.isClosed)
            return putBack([kept])
        }
    }

    mutating func lendOldest() -> Filling? {
        precondition(!isLending, "two rounds have borrowed writes")
        lent = filling.popFirst()
        return lent
    }

    /// Puts the lent batch back at the front of the queue.
    @inline(__always)
    mutating func recallLent() { if isLending, let batch = lent.take() { filling.prepend(contentsOf: [batch]) } }

    /// Removes the lent batch, because its round now answers its callers.
    @discardableResult
    mutating func dropLent() -> Filling? {
        if let count = lent?.bytes { forget(bytes: count) }
        return lent.take()
    }

    /// Puts the writes of a dropped batch back at the front of the queue.
    mutating func putBack(_ parts: [Filling]) {
        filling.prepend(contentsOf: parts)
        bytes += parts.reduce(0) { $0 + $1.bytes }
    }
}
