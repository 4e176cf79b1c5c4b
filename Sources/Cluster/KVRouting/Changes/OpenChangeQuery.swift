import KVBase
import KVEnvironment
import KVNodeCore
import KVRequests
import KVService

/// Tracks one `ChangeQuery` from its arrival until it is answered.
///
/// The query uses each shard's `ChangeTail` to skip changes that do not match, and reads the rest from replicas. When
/// nothing is left to read, it waits. Any matching change wakes it, so a waiting query's position is always the head of
/// each tail.
///
/// SENDABLE: touched on the home scheduler only.
final class OpenChangeQuery: @unchecked Sendable {
    private enum Phase { case new, working, waiting, answered }

    /// A query may return an empty page only if a linearizable read has succeeded within this time.
    ///
    /// An empty page tells the client that nothing has changed, so it must not be based on stale data.
    private static let staleNanosecondsMax: UInt64 = 3_000_000_000
    /// The maximum number of additional reads to fill a page that already has some events.
    private static let fillingReadsMax = 3
    private static let mapRetryNanoseconds: UInt64 = 20_000_000

    private(set) var id: UInt64 = 0
    /// The shards that may contain matching keys; the query advances its position only in these shards.
    private(set) var shards: [ShardID] = []
    private let changeServer: ChangeServer
    private let feed: ChangeFeed
    private let query: ChangeQuery
    private let completion: ChangeService.ChangeCompletion
    private var phase = Phase.new
    private var draft: PageDraft
    /// The revision that each shard had when this query last read it.
    private var newest: [ShardID: UInt64] = [:]
    private var fillingReads = 0
    /// The memory reserved for the page; nil while the query waits for changes.
    private var reserved: ReplyCharge?
    private var timer: (any ScheduledJob)?
    private var isTimeUp: Bool
    /// Whether the caller has ended the wait.
    private var isEnded = false
    /// Whether the query has read all its shards linearizably since its wait timed out.
    private var isConfirmed = false

    var filter: ChangeFilter { query.filter }
    var mayWait: Bool { query.waitMilliseconds > 0 }
    var isWaiting: Bool { phase == .waiting }

    init(
        _ query: ChangeQuery,
        at changeServer: ChangeServer,
        feed: ChangeFeed,
        _ completion: @escaping ChangeService.ChangeCompletion
    ) {
        (self.query, self.changeServer, self.completion) = (query, changeServer, completion)
        self.feed = feed
        draft = PageDraft(
            from: ChangePosition(cluster: changeServer.core.identity.cluster, revisions: []),
            limit: query.limit
        )
        isTimeUp = query.waitMilliseconds == 0
    }

    /// Starts the query, which the node has checked and counted as open.
    func begin(id: UInt64) {
        (self.id, phase) = (id, .working)
        if mayWait {
            let wait = min(query.waitMilliseconds, ChangeLimits.waitMillisecondsMax)
            timer = changeServer.core.home.schedule(afterNanoseconds: wait * 1_000_000) { [weak self] in
                // Drop the timer now that it has fired, so that it is not cancelled later. Cancelling would needlessly
                // search all of the scheduler's timers.
                self?.timer = nil
                self?.endWait(byCaller: false)
            }
        }
        if case .after(let position) = query.start {
            draft.position = position
            return position.revisions.count > feed.ranges.count ? catchUpWithPosition() : proceed()
        }
        readEnds { [self] oldest, now in
            draft.position = query.start == .now ? now : oldest
            for shard in changeServer.shards(matching: filter) { newest[shard] = now[shard] }
            if query.start == .now, isTimeUp { answer(hasMore: false) } else { proceed() }
        }
    }

    func endWait(byCaller: Bool) {
        isTimeUp = true
        if byCaller { isEnded = true }
        if wake() { proceed() }
    }

    /// Ends the wait, and returns whether the query was waiting.
    ///
    /// If the result is true, the caller must call `proceed` or `fail` next.
    func wake() -> Bool {
        guard phase == .waiting else { return false }
        phase = .working
        feed.waiting.remove(id, filter)
        for shard in shards {
            draft.position[shard] = max(draft.position[shard], feed.tails[shard]?.head ?? 0)
        }
        return true
    }

    /// Takes the query's next step: reads more changes, waits for new changes, or answers the client.
    func proceed() {
        changeServer.followSplits()
        guard phase == .working else { return }
        widen()
        let behind = skipQuietChanges()
        if !draft.events.isEmpty {
            fillingReads += 1
            let known = behind.filter { draft.position[$0] < reached($0) }
            let isDone = known.isEmpty || draft.isFull || fillingReads >= Self.fillingReadsMax || isEnded
            return isDone ? answer(hasMore: !known.isEmpty) : read(known)
        }
        if isEnded || isConfirmed { return answer(hasMore: behind.contains { draft.position[$0] < reached($0) }) }
        if isTimeUp {
            guard mayWait, behind.isEmpty, areTailsFresh else { return read(shards, isLinearizable: true) }
            return answer(hasMore: false)
        }
        guard behind.isEmpty else { return read(behind) }
        (phase, reserved) = (.waiting, nil)
        feed.waiting.add(id, filter)
        if feed.polls.isEmpty { changeServer.followChanges() }
    }

    func fail(_ failure: ChangeFailure) { finish(.failure(failure)) }

    // MARK: Splits

    /// Extends the position and `shards` to include the shards that splits have created; no read may be in progress.
    func widen() {
        guard shards.isEmpty || draft.position.revisions.count < feed.ranges.count else { return }
        draft.position.widen(to: feed.ranges)
        shards = changeServer.shards(matching: filter)
    }

    /// Handles a position that has more shards than this node knows.
    private func catchUpWithPosition() {
        let reader = changeServer.changeReader
        let deadline = reader.core.clock.monotonicNanoseconds + reader.core.settings.shardWaitNanoseconds
        reader.readShardCountMax { [self] countMax in
            if draft.position.revisions.count > countMax ?? .max { return stop(for: .futurePosition) }
            awaitShardMap(until: deadline)
        }
    }

    private func awaitShardMap(until deadline: UInt64) {
        guard phase == .working else { return }
        if draft.position.revisions.count <= changeServer.core.cluster.shardMap.shardCount { return proceed() }
        guard changeServer.core.clock.monotonicNanoseconds < deadline else { return stop(for: .splitIsUnknown) }
        _ = changeServer.core.home.schedule(afterNanoseconds: Self.mapRetryNanoseconds) { [self] in
            awaitShardMap(until: deadline)
        }
    }

    // MARK: Deciding

    /// Skips cached changes that do not match, and returns the shards that must still be read from a replica.
    private func skipQuietChanges() -> [ShardID] {
        shards.filter { shard in
            if let tail = feed.tails[shard] {
                draft.position[shard] = tail.skip(from: draft.position[shard], for: filter)
                if draft.position[shard] == tail.head { return draft.position[shard] < reached(shard) }
            }
            // Read the shard at least once to validate the client's position. The position could refer to changes that
            // were already deleted, or to a revision that does not exist yet.
            return newest[shard] == nil || draft.position[shard] < reached(shard)
        }
    }

    private func reached(_ shard: ShardID) -> UInt64 {
        max(newest[shard] ?? 0, feed.tails[shard]?.head ?? 0)
    }

    private var areTailsFresh: Bool {
        let now = changeServer.core.clock.monotonicNanoseconds
        return shards.allSatisfy { shard in
            feed.tails[shard].map { now - $0.confirmedAt < Self.staleNanosecondsMax } ?? false
        }
    }

    // MARK: Reading

    private func read(_ wanted: [ShardID], isLinearizable: Bool = false) {
        if reserved == nil, let memory = changeServer.memory {
            return memory.reservePage(of: ChangeLimits.pageBytesMax) { [self] charge in
                guard phase == .working else { return }
                reserved = charge
                self.read(wanted, isLinearizable: isLinearizable)
            }
        }
        let starts = wanted.map {
            ChangeRead.Start(shard: $0, after: draft.position[$0], reached: max(draft.position[$0], reached($0)))
        }
        let count = draft.position.revisions.count
        let read = ChangeRead(
            starts: starts.rotated(by: draft.position.revisions.reduce(0, &+)),
            shardCount: count > feed.ranges.initialCount ? count : nil,
            filter: filter,
            eventsMax: (draft.eventsLeft + wanted.count - 1) / wanted.count,
            bytesMax: draft.bytesLeft,
            wantsValues: query.wantsValues,
            isLinearizable: isLinearizable
        )
        fetch(read) { [self] found in
            if isLinearizable { isConfirmed = true }
            take(read.shards.compactMap { found[$0] })
        } afterSplit: { [self] in
            proceed()
        }
    }

    private func take(_ parts: [ShardChanges]) {
        if parts.contains(where: { draft.position[$0.shard] > $0.newest }) { return stop(for: .futurePosition) }
        let lost = parts.filter(\.isCompacted)
        guard lost.isEmpty || (query.start == .oldest && draft.events.isEmpty) else {
            guard draft.events.isEmpty else { return answer(hasMore: true) }
            return readEnds { [self] oldest, _ in fail(.compacted(oldest: oldest)) }
        }
        for part in lost { draft.position[part.shard] = part.floor }
        for part in parts {
            newest[part.shard] = part.newest
            draft.add(part)
        }
        proceed()
    }

    private func readEnds(_ next: @escaping @Sendable (_ oldest: ChangePosition, _ now: ChangePosition) -> Void) {
        changeServer.followSplits()
        let starts = feed.ranges.shards.map { ChangeRead.Start(shard: $0) }
        let read = ChangeRead(starts: starts, shardCount: feed.ranges.countAfterSplits, isLinearizable: true)
        fetch(read) { [self] found in
            let (cluster, parts) = (changeServer.core.identity.cluster, starts.compactMap { found[$0.shard] })
            var oldest = ChangePosition(cluster: cluster, revisions: parts.map(\.floor))
            var now = ChangePosition(cluster: cluster, revisions: parts.map(\.newest))
            oldest.widen(to: feed.ranges)
            now.widen(to: feed.ranges)
            next(oldest, now)
        } afterSplit: { [self] in
            readEnds(next)
        }
    }

    private func fetch(
        _ read: ChangeRead,
        _ next: @escaping @Sendable ([ShardID: ShardChanges]) -> Void,
        afterSplit: @escaping @Sendable () -> Void
    ) {
        feed.counts.reads += 1
        ChangeFetch.run(read, at: changeServer.changeReader) { [self] result in
            guard phase == .working else { return }
            do throws(ServiceError) { next(try result.get()) } catch {
                if error == .shardsChanged { afterSplit() } else { stop(for: error) }
            }
        }
    }

    // MARK: Answering

    /// Ends the query after an error.
    ///
    /// If some events were already read, they are delivered instead of the error, which the client's next query will
    /// then encounter.
    private func stop(for error: ServiceError) {
        if draft.events.isEmpty { fail(ChangeFailure(error)) } else { answer(hasMore: true) }
    }

    private func answer(hasMore: Bool) {
        feed.counts.events += UInt64(draft.events.count)
        var page = ChangePage(events: draft.events, position: draft.position, hasMore: hasMore)
        page.charge = changeServer.memory?.charge(forPageOf: page.events.reduce(0) { $0 + $1.pageBytes })
        finish(.success(page))
    }

    private func finish(_ result: Result<ChangePage, ChangeFailure>) {
        guard phase != .answered else { return }
        _ = wake()
        (phase, reserved) = (.answered, nil)
        changeServer.memory?.lookSoon()
        timer.take()?.cancel()
        feed.queries[id] = nil
        if mayWait { feed.wantedAt = changeServer.core.clock.monotonicNanoseconds }
        if case .failure(let failure) = result, failure.oldest != nil { feed.counts.compacted += 1 }
        completion(result)
    }
}
