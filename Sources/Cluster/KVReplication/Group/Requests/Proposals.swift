import DequeModule
import KVBase
import KVRequests
import KVShard

/// Writes of a leader on their way: those that fill the next entry, and those in the log that wait for their commit.
struct Proposals {
    /// An entry that is being filled.
    struct Filling {
        var entry = EntryBuilder()
        var items: [RequestBatch.Item] = []
        var origins: [Origin] = []
        /// The bytes of its requests, without what the entry adds.
        var bytes = 0
        /// How many of them are transactions, each of which may be answered with sixteen mebibytes.
        var transactions = 0
        /// Whether it has a request that an allowance can help.
        var hasCompound = false
        /// Whether it has joined requests that a shard could refuse for lack of room.
        var mayOverflow = false

        @inline(__always)
        func isFull(at bytesMax: Int) -> Bool { entry.size >= bytesMax || transactions >= transactionsMax }

        @inline(__always)
        mutating func add(_ request: RoutedRequest, origin: Origin) {
            entry.append(request.bytes, shard: request.shard, epoch: request.epoch)
            items.append(request.item)
            origins.append(origin)
            bytes += request.bytes.count
            guard request.item.operation.isCompound else { return }
            hasCompound = true
            if Request.isTransaction(request.bytes) { transactions += 1 }
        }

        /// The same requests, with a new entry for each run of joined requests that might not fit behind the others.
        func divided() -> [Filling] {
            entry.payload.withUnsafeBytes { payload in
                var (reader, requests) = (EntryReader(payload), [RoutedRequest]())
                while let command = try? reader.next() {
                    let (bytes, item) = (command.request(in: payload), items[Int(command.ordinal)])
                    requests.append(RoutedRequest(bytes: bytes, item: item, shard: command.shard, epoch: command.epoch))
                }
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

        /// Calls `body` with each request as it was added.
        func forEachRequest(_ body: (UnsafeRawBufferPointer, RequestBatch.Item, Origin) -> Void) {
            entry.payload.withUnsafeBytes { payload in
                var reader = EntryReader(payload)
                // What the builder wrote can be read: an error ends the loop and would be found by the builder's tests.
                while let command = try? reader.next() {
                    let position = Int(command.ordinal)
                    body(command.request(in: payload), items[position], origins[position])
                }
            }
        }
    }

    /// An entry in the log whose commands have callers that wait.
    struct Waiter {
        let index: LogIndex
        let term: Term
        let bytes: Int
        /// Nil where the caller was told "outcome unknown" already.
        var origins: [Origin]?
        /// The requests' items, by the same places; empty where they were none.
        let items: [RequestBatch.Item]
        let deadline: UInt64
    }

    private(set) var filling: Deque<Filling> = []
    private(set) var waiters: Deque<Waiter> = []
    /// The bytes of all that is filling or waiting.
    private(set) var bytes = 0
    private let entryBytesMax: Int
    private let plantedBugs: PlantedBugs
    /// The size of the last entry; the next one starts with that much room, instead of growing step by step.
    private var lastEntry = (count: 0, bytes: 0)
    /// How many transactions an entry takes.
    private static let transactionsMax = 16
    /// How many bytes of stored values an entry touches, beyond those of its first heavy write.
    static let entryWeightMax = 2 << 20
    /// The weight of the last entry.
    private var weight = 0
    private var scale = WriteScale()

    init(entryBytesMax: Int, plantedBugs: PlantedBugs = []) {
        self.plantedBugs = plantedBugs
        self.entryBytesMax = entryBytesMax
    }

    /// Adds a write to the last entry, or to a new one where that is full.
    ///
    /// A write that joins the one before goes into the same entry whatever its size.
    mutating func add(_ request: RoutedRequest, origin: Origin) {
        // All replies to an entry are in memory at once.
        if filling.isEmpty || (filling[filling.count - 1].isFull(at: entryBytesMax) && !request.item.joinsPrevious) {
            beginEntry()
        }
        // In one access: each looks whether the entry is shared.
        filling[filling.count - 1].add(request, origin: origin)
        if request.item.joinsPrevious, request.item.operation != .put { filling[filling.count - 1].mayOverflow = true }
        bytes += request.bytes.count
    }

    /// Begins a new entry if the last one is too heavy for a write, which the caller must add next.
    mutating func weigh(_ request: RoutedRequest, _ stored: (UnsafeRawBufferPointer) -> WriteScale.Stored) {
        let mayBegin = !request.item.joinsPrevious
        if filling.last.map({ mayBegin && $0.isFull(at: entryBytesMax) }) ?? true { beginEntry() }
        let added = scale.add(request.bytes, stored)
        if mayBegin, weight > 0, added > 0, weight + added > Self.entryWeightMax {
            beginEntry()
            weight = scale.add(request.bytes, stored)
        } else {
            weight += added
        }
    }

    private mutating func beginEntry() {
        if weight > 0 { (scale, weight, lastEntry) = (WriteScale(), 0, (0, 0)) }
        var next = Filling()
        next.entry.reserveCapacity(min(lastEntry.bytes, entryBytesMax))
        next.items.reserveCapacity(lastEntry.count)
        next.origins.reserveCapacity(lastEntry.count)
        filling.append(next)
    }

    /// Takes the oldest entry that was filled.
    mutating func takeFilled() -> Filling? {
        guard let filled = filling.popFirst() else { return nil }
        lastEntry = (filled.items.count, filled.entry.size)
        guard filled.mayOverflow, !plantedBugs.contains(.joinsFullEntry) else { return filled }
        filling.prepend(contentsOf: filled.divided())
        return filling.popFirst()
    }

    /// An entry is in the log and its callers wait for (index, term).
    mutating func wait(_ filled: Filling, index: LogIndex, term: Term) {
        // Places that an earlier reign of this replica had filled and another leader took back.
        while let last = waiters.last, last.index >= index {
            waiters.removeLast()
            forget(bytes: last.bytes)
            fail(last)
        }
        let deadline = filled.origins.last?.deadline ?? UInt64.max
        waiters.append(
            Waiter(
                index: index,
                term: term,
                bytes: filled.bytes,
                origins: filled.origins,
                items: filled.items,
                deadline: deadline
            )
        )
    }

    /// Drops what was counted for an entry that is not waited for.
    mutating func forget(bytes count: Int) {
        precondition(bytes >= count, "\(count) bytes leave, \(bytes) were counted")
        bytes -= count
    }

    /// Takes the callers of the entry at `index`, and answers "outcome unknown" to those who waited for another term's entry
    /// there or for an earlier place that was never applied here.
    mutating func takeWaiter(at index: LogIndex, term: Term) -> Waiter? {
        while let first = waiters.first, first.index <= index {
            waiters.removeFirst()
            forget(bytes: first.bytes)
            if first.index == index, first.term == term { return first }
            fail(first)
        }
        return nil
    }

    /// Answers "outcome unknown" to writes whose time is up.
    ///
    /// They stay in the log and may still take effect. Those that were never proposed hear `unproposed`, or "overloaded".
    mutating func expire(at now: UInt64, unproposed: ServiceError? = nil) {
        expireFilling(at: now, unproposed)
        for position in waiters.indices {
            guard waiters[position].deadline <= now else { break }
            guard waiters[position].origins != nil else { continue }
            fail(waiters[position])
            waiters[position].origins = nil
        }
    }

    private mutating func expireFilling(at now: UInt64, _ error: ServiceError?) {
        while let first = filling.first, let origin = first.origins.first, origin.deadline <= now {
            filling.removeFirst()
            forget(bytes: first.bytes)
            for origin in first.origins {
                origin.fail(
                    error
                        ?? ServiceError(
                            .overloaded,
                            "storage is behind with flushing and compaction; try again, or reduce the load"
                        )
                )
            }
        }
    }

    /// Answers "outcome unknown" to all who wait for a place in the log, because the log was replaced by a snapshot or the node stops.
    mutating func failAllWaiters() {
        while let first = waiters.popFirst() {
            forget(bytes: first.bytes)
            fail(first)
        }
    }

    private func fail(_ waiter: Waiter) {
        for origin in waiter.origins ?? [] {
            origin.fail(
                ServiceError(
                    .unknownOutcome,
                    "no majority confirmed the write in time; it may or may not take effect: read before a retry"
                )
            )
        }
    }
}
