import KVBase
import KVRequests
import KVShard
import KVStorage
import Synchronization

/// The reads that connections' threads have answered, and those that they have handed back.
package final class DirectReadCounters: Sendable {
    fileprivate let answered = Atomic<UInt64>(0)
    fileprivate let returned = Atomic<UInt64>(0)

    package var counts: (answered: UInt64, returned: UInt64) {
        (answered.load(ordering: .relaxed), returned.load(ordering: .relaxed))
    }
}

/// Answers reads from published shards, on the thread of their connections.
///
/// If it cannot answer a read, it hands that read and the connection's later ones back to the router. They then see a
/// newer state than the views, so no read sees an older state than the one before it.
///
/// SENDABLE: after its creation, only the connections' loop touches it.
final class ViewReader: @unchecked Sendable {
    struct Limits {
        /// After replies of this size, the loop's other work gets a turn.
        let turnBytesMax: Int
        let budget: ReplyBudget?
        /// For a planted bug; `PlantedBugs` itself would need a slower, aligned allocation.
        let overtakesRoutedReads: Bool
    }

    private typealias Items = UnsafeBufferPointer<RequestBatch.Item>

    private let reads: DirectReads
    private let views: DirectReads.Views
    private let limits: Limits
    private let router: TurnRouter
    /// The next sender, and the next request of the turn.
    private var (sender, position) = (0, 0)
    /// The position up to which keys have been prefetched.
    private var prefetchedEnd = 0
    private var prefetch = ReadPrefetch()
    /// The work of the latest job, in bytes of replies.
    private(set) var cost = 0
    private var answeredCount: UInt64 = 0
    private var returned: [(batch: RequestBatch, sink: any ReplySink)] = []

    init(_ reads: DirectReads, _ views: DirectReads.Views, _ limits: Limits, _ router: TurnRouter) {
        (self.reads, self.views, self.limits, self.router) = (reads, views, limits, router)
    }

    @Sendable func run() {
        cost = 0
        reads.turn.requests.withContents { items, bytes in
            for next in reads.turn.senders[sender...] {
                if !next.writes, !serve(upTo: next.positions.upperBound, items, bytes, to: next.sink) { break }
                (sender, position) = (sender + 1, next.positions.upperBound)
            }
        }
        router.counters.answered.add(exchange(&answeredCount, with: 0), ordering: .relaxed)
        if !returned.isEmpty {
            let wait = EarlierWait(deadline: reads.deadline, barriers: views.barriers)
            router.resume(exchange(&returned, with: []), after: wait)
        }
        if sender < reads.turn.senders.count { reads.loop.execute(run) }
    }

    @inline(__always)
    private func access(at position: Int) -> DirectReads.Access {
        let shard = reads.plan.shardOfRequest[position]
        return shard < 0 ? .notNow : views.shards[Int(shard)]
    }

    private func isDue(_ position: Int) -> Bool { if case .notNow = access(at: position) { false } else { true } }

    /// Returns false if the job's time is up before the last read of the sink's batch.
    @inline(never)
    private func serve(upTo end: Int, _ items: Items, _ bytes: UnsafeRawBufferPointer, to sink: any ReplySink) -> Bool {
        while position < end {
            guard cost < limits.turnBytesMax else { return false }
            if position >= prefetchedEnd { prefetchKeys(items, bytes) }
            var next = position + 1
            while next < end, items[next].joinsPrevious { next += 1 }
            let isServed =
                next == position + 1
                ? serve(items[position], bytes, to: sink) : serve(position..<next, items, bytes, to: sink)
            if !isServed {
                if !(PlantedBugs.areCompiledIn && limits.overtakesRoutedReads) { next = end }
                handBack(position..<next, to: sink)
            }
            position = next
        }
        return true
    }

    @inline(__always)
    private func serve(_ item: RequestBatch.Item, _ bytes: UnsafeRawBufferPointer, to sink: any ReplySink) -> Bool {
        switch access(at: position) {
        case .notNow: return true
        case .routed: return false
        case .published(let shard):
            var isAdmitted = false
            let isRead = shard.read(item.request(in: bytes), item) { reply in
                let size = reply.value?.count ?? 0
                isAdmitted = admits(size, for: item.tag, to: sink)
                guard isAdmitted else { return }
                cost += item.cost(replyBytes: size, of: limits.turnBytesMax)
                answeredCount += 1
                sink.complete(item.tag, reply)
            }
            return isRead && isAdmitted
        }
    }

    /// Answers all or none of some joined reads, because those of one group must see the same state.
    @inline(never)
    private func serve(
        _ joined: Range<Int>,
        _ items: Items,
        _ bytes: UnsafeRawBufferPointer,
        to sink: any ReplySink
    ) -> Bool {
        guard Limit.directViewKeys.admits(joined.count) else { return false }
        var (replies, firstTag) = ([UInt8](), UInt64?.none)
        replies.reserveCapacity(512)
        for position in joined where isDue(position) {
            guard case .published(let shard) = access(at: position) else { return false }
            let item = items[position]
            var fits = false
            let isRead = shard.read(item.request(in: bytes), item) { reply in
                fits = Limit.directReplyBytes.admits(replies.count + (reply.value?.count ?? 0))
                if fits { ReplyFormat.append(reply, tag: item.tag, to: &replies) }
            }
            guard isRead, fits else { return false }
            firstTag = firstTag ?? item.tag
        }
        guard let firstTag else { return true }
        guard admits(replies.count, for: firstTag, to: sink) else { return false }
        cost += replies.count
        replies.withUnsafeBytes { replies in
            do throws(DecodingError) {
                try ReplyFormat.decode(replies) { tag, reply in
                    answeredCount += 1
                    sink.complete(tag, reply)
                }
            } catch {
                preconditionFailure("cannot decode the replies to joined reads: \(error)")
            }
        }
        return true
    }

    /// Charges a reply to the node's budget; returns false if the reply must queue for memory.
    @inline(__always)
    private func admits(_ bytes: Int, for tag: UInt64, to sink: any ReplySink) -> Bool {
        guard bytes >= ReplyBudget.chargedBytesMin else { return true }
        guard Limit.directReplyBytes.admits(bytes) else { return false }
        guard let budget = limits.budget else { return true }
        guard !budget.isHalfUsed, [.ready, .blocked].contains(sink.demand(for: tag, bytes: bytes)) else { return false }
        sink.keep(ReplyCharge(bytes, to: budget), for: tag)
        return true
    }

    private func handBack(_ positions: Range<Int>, to sink: any ReplySink) {
        var batch = RequestBatch()
        reads.turn.copyRequests(at: positions, to: &batch, where: isDue)
        guard !batch.items.isEmpty else { return }
        router.counters.returned.add(UInt64(batch.items.count), ordering: .relaxed)
        batch.markAsCounted()
        returned.append((batch, sink))
    }

    /// Overlaps the CPU cache misses of the next reads, also of different connections.
    private func prefetchKeys(_ items: Items, _ bytes: UnsafeRawBufferPointer) {
        prefetchedEnd = min(items.count, position + ReadPrefetch.readsMax)
        guard prefetchedEnd > position + 1 else { return }
        for coming in position..<prefetchedEnd {
            guard case .published(let shard) = access(at: coming) else { continue }
            shard.announce(items[coming].request(in: bytes), to: &prefetch)
        }
        prefetch.run()
    }
}
