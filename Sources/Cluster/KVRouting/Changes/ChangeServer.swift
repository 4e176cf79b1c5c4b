import KVBase
import KVEnvironment
import KVNodeCore
import KVReplication
package import KVRequests
package import KVService

/// Answers clients' queries of the change stream.
///
/// While queries are waiting, the node keeps one long-polling read open per group. It reads each changed key once, and
/// wakes only the queries that match the key.
///
/// SENDABLE: touched on the home scheduler only.
package final class ChangeServer: @unchecked Sendable {
    /// The total memory limit for caching the shards' latest changes.
    private static let tailBytesMax = 8 << 20
    /// How long the node keeps polling the groups after the last query, because a slow consumer may return.
    private static let lingerNanoseconds: UInt64 = 15_000_000_000
    /// How often a group is polled with a linearizable read, which detects a replica that is cut off.
    private static let confirmNanoseconds: UInt64 = 1_000_000_000
    /// The pause between two reads of a group, so that a busy group's changes are fetched in batches.
    private static let pollPauseNanoseconds: UInt64 = 1_000_000

    let core: NodeCore
    let memory: MemoryGate?
    let changeReader: ChangeReader

    private let changeFeed: ChangeFeed

    init(_ core: NodeCore, _ memory: MemoryGate?, _ changeReader: ChangeReader) {
        self.core = core
        self.memory = memory
        self.changeReader = changeReader
        changeFeed = ChangeFeed(core.cluster.shardMap.ranges)
    }

    // MARK: Queries

    @discardableResult
    package func changes(_ query: ChangeQuery, completion: @escaping ChangeService.ChangeCompletion) -> ChangeWait {
        let open = OpenChangeQuery(query, at: self, feed: changeFeed, completion)
        // Never run the query inline, because this may be called from the completion handler of another query.
        core.home.execute { [self] in
            followSplits()
            do throws(ServiceError) { try checkChangeQuery(query) } catch {
                return completion(.failure(ChangeFailure(error)))
            }
            let id = changeReader.makeID()
            changeFeed.queries[id] = open
            open.begin(id: id)
        }
        return ChangeWait { [home = core.home, weak open] in home.execute { [open] in open?.endWait(byCaller: true) } }
    }

    private func checkChangeQuery(_ query: ChangeQuery) throws(ServiceError) {
        if let retirement = core.lifecycle.retirement { throw retirement }
        try query.check()
        if case .after(let position) = query.start {
            try position.check(isOf: core.identity.cluster, initialShardCount: changeFeed.ranges.initialCount)
        }
        guard changeFeed.queries.count < ChangeLimits.queriesMax else {
            let text =
                "node \(core.settings.node) already serves \(ChangeLimits.queriesMax) watches; use another node, or fewer watches"
            throw ServiceError(.overloaded, text)
        }
    }

    /// The shards that may contain matching keys, in ascending order.
    func shards(matching filter: ChangeFilter) -> [ShardID] {
        assert(core.home.isCurrentOrIdle)
        guard filter.prefixes.isEmpty, !filter.keys.isEmpty else { return changeFeed.ranges.shards }
        return Set(filter.keys.map { changeFeed.ranges.shard(of: Slot(key: $0)) }).ordered()
    }

    /// Fails all open queries, and resumes the reads that were waiting for changes.
    ///
    /// Called when the node stops or the change stream is turned off.
    package func endWatches(with error: ServiceError) {
        assert(core.home.isCurrentOrIdle)
        for query in changeFeed.sortedQueries { query.fail(ChangeFailure(error)) }
        stopFollowing()
        changeReader.resumeHeldReads()
    }

    package var changeCounts: ChangeCounts { changeFeed.measured }

    // MARK: Following the groups

    /// Updates the cached tails and the waiting queries to this node's shard map.
    ///
    /// A query that is reading updates itself when its read ends.
    func followSplits() {
        assert(core.home.isCurrentOrIdle)
        guard changeFeed.ranges.count != core.cluster.shardMap.shardCount else { return }
        let (before, ranges) = (changeFeed.ranges, core.cluster.shardMap.ranges)
        changeFeed.ranges = ranges
        // The map is replaced when a joining node first hears from group 0, or when group 0 is recovered.
        guard ranges.initialCount == before.initialCount, ranges.splits.starts(with: before.splits) else {
            return endWatches(with: .shardsChanged)
        }
        // The upper half starts with a copy of the split shard's tail. Events of the other half in a tail can cause a
        // needless read, but never hide a change.
        for split in ranges.splits.dropFirst(before.splits.count) {
            changeFeed.tails[split.upper] = changeFeed.tails[split.shard]
        }
        for query in changeFeed.queries.values where query.isWaiting { query.widen() }
    }

    /// Starts polling each group that is not being polled yet, or stops all polling if there were no recent queries.
    func followChanges() {
        assert(core.home.isCurrentOrIdle)
        followSplits()
        let now = core.clock.monotonicNanoseconds
        if changeFeed.queries.values.contains(where: \.mayWait) { changeFeed.wantedAt = now }
        if let retirement = core.lifecycle.retirement { return endWatches(with: retirement) }
        guard now - changeFeed.wantedAt < Self.lingerNanoseconds else { return stopFollowing() }
        let owned = Dictionary(grouping: core.cluster.allShards) { core.cluster.shardMap.owner(of: $0).group }
        changeFeed.polls = changeFeed.polls.filter { owned[$0.key] == $0.value.shards }
        for (group, shards) in owned.ordered(by: { $0.key < $1.key }) where changeFeed.polls[group] == nil {
            let id = changeReader.makeID()
            changeFeed.polls[group] = ChangeFeed.FetchPoll(id: id, shards: shards)
            var read = nextRead(of: shards, poll: id, now: now)
            read.shardCount = changeFeed.ranges.countAfterSplits
            ChangeFetch.run(read, at: changeReader) { [self, read] result in
                guard changeFeed.polls[group]?.id == id else { return }
                endPoll(read, begunAt: now, result)
                _ = core.home.schedule(afterNanoseconds: Self.pollPauseNanoseconds) { [weak self] in
                    guard let self, changeFeed.polls[group]?.id == id else { return }
                    changeFeed.polls[group] = nil
                    followChanges()
                }
            }
        }
    }

    private func stopFollowing() { (changeFeed.polls, changeFeed.tails) = ([:], [:]) }

    private func nextRead(of shards: [ShardID], poll: UInt64, now: UInt64) -> ChangeRead {
        let tails = shards.compactMap { changeFeed.tails[$0] }
        guard tails.count == shards.count else {
            return ChangeRead(starts: shards.map { .init(shard: $0) }, isLinearizable: true)
        }
        let starts = zip(shards, tails).map { ChangeRead.Start(shard: $0, after: $1.head, reached: $1.head) }
        return ChangeRead(
            starts: starts.rotated(by: poll),
            eventsMax: ChangeLimits.pageEventsMax,
            isLinearizable: tails.contains { now - $0.confirmedAt >= Self.confirmNanoseconds },
            holdMilliseconds: ChangeRead.holdMillisecondsMax
        )
    }

    private func endPoll(_ read: ChangeRead, begunAt: UInt64, _ result: Result<[ShardID: ShardChanges], ServiceError>) {
        let found: [ShardID: ShardChanges]
        do throws(ServiceError) { found = try result.get() } catch { return failPoll(of: read.shards, error) }
        let parts = read.shards.compactMap { found[$0] }
        func continues(_ part: ShardChanges) -> Bool {
            read.eventsMax > 0 && !part.isCompacted && changeFeed.tails[part.shard] != nil
        }
        // A query that wakes up takes its position from the caches of recent changes (`tails`). Wake the queries before
        // those caches advance, or they would skip the new changes.
        let woken =
            parts.allSatisfy(continues) ? wakeQueries(for: parts) : changeFeed.sortedQueries.filter { $0.wake() }
        let share = Self.tailBytesMax / core.cluster.shardMap.shardCount
        for part in parts {
            if continues(part) {
                changeFeed.tails[part.shard]?.append(part.events, through: part.through, bytesMax: share)
                if read.isLinearizable { changeFeed.tails[part.shard]?.confirmedAt = begunAt }
            } else {
                changeFeed.tails[part.shard] = ChangeTail(
                    at: part.newest,
                    confirmedAt: read.isLinearizable ? begunAt : 0
                )
            }
        }
        for query in woken { query.proceed() }
    }

    private func wakeQueries(for parts: [ShardChanges]) -> [OpenChangeQuery] {
        var woken: [OpenChangeQuery] = []
        for part in parts {
            for event in part.events where !changeFeed.waiting.isEmpty {
                let ids =
                    event.kind == .flush
                    ? Array(changeFeed.queries.keys) : changeFeed.waiting.candidates(for: event.key)
                for id in ids {
                    if let query = changeFeed.queries[id], query.filter.matches(event), query.wake() {
                        woken.append(query)
                    }
                }
            }
        }
        return woken.ordered { $0.id < $1.id }
    }

    /// Fails the queries that wait for these shards.
    private func failPoll(of shards: [ShardID], _ error: ServiceError) {
        guard error != .shardsChanged else { return }
        // If the change stream is off, end all watches, which also stops polling the groups. The next query that waits
        // restarts the polling.
        guard error.code != .changesOff else { return endWatches(with: error) }
        let lost = Set(shards)
        let failed = changeFeed.sortedQueries.filter { $0.shards.contains(where: lost.contains) && $0.wake() }
        for shard in shards { changeFeed.tails[shard] = nil }
        for query in failed { query.fail(ChangeFailure(error)) }
    }
}

extension Array {
    /// The array rotated by a pseudo-random offset, so that no element is always last.
    func rotated(by seed: UInt64) -> [Element] {
        guard count > 1 else { return self }
        let first = Int(((seed &* 0x9e37_79b9_7f4a_7c15) >> 32) % UInt64(count))
        return Array(self[first...] + self[..<first])
    }
}
