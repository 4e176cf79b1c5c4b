import KVBase
import KVReplication
package import KVService
import KVStorage

// Reads over many keys: this node's own tablets, once they hold what was committed when the request came.

extension Node {
    package func scan(
        _ request: ScanRequest,
        completion: @escaping @Sendable (Result<ScanPage, ServiceError>) -> Void
    ) {
        withShards(request.slots, request.consistency, completion) { try ShardScan.page(request, over: $0, clock: &$1) }
    }

    package func count(
        _ consistency: Consistency,
        in slots: SlotSet?,
        completion: @escaping @Sendable (Result<UInt64, ServiceError>) -> Void
    ) {
        // Somewhere something has always just expired: counting all again is for what a group at rest does not log by itself.
        withShards(slots, consistency, overdueMilliseconds: 100, completion) {
            try ShardScan.count(over: $0, clock: &$1)
        }
    }

    /// A read over pinned shards, for a worker.
    private typealias ShardsRead<Value> = @Sendable ([PinnedShard<Tablet>], inout ScanClock) throws -> Value

    /// Runs `body` on a worker over the shards that have one of `slots`, nil for all, each at a moment that `consistency` asks for.
    ///
    /// Where it meets keys that expired at least `overdueMilliseconds` ago, though their groups have not logged so, it runs once more
    /// when they have.
    private func withShards<Value: Sendable>(
        _ slots: SlotSet?,
        _ consistency: Consistency,
        overdueMilliseconds: UInt64 = 0,
        _ completion: @escaping @Sendable (Result<Value, ServiceError>) -> Void,
        _ body: @escaping ShardsRead<Value>
    ) {
        onHome { [self] in
            if let retirement { return completion(.failure(retirement)) }
            guard consistency != .stale else { return readShards(slots, ScanClock(now: 0), completion, body) }
            let shown = host.clock.wallMilliseconds
            let now = shown - min(shown, overdueMilliseconds)
            readShardsAfterBarrier(slots, ScanClock(now: now), completion, body)
        }
    }

    private func readShardsAfterBarrier<Value: Sendable>(
        _ slots: SlotSet?,
        _ clock: ScanClock,
        _ completion: @escaping @Sendable (Result<Value, ServiceError>) -> Void,
        _ body: @escaping ShardsRead<Value>
    ) {
        // Of all groups, whatever the slots: only one that has heard the newest knows that a shard went on from it.
        barrier(groups.data) { [self] error in
            if let error { completion(.failure(error)) } else { readShards(slots, clock, completion, body) }
        }
    }

    /// The shards that have one of these slots; all where `slots` is nil.
    private func shards(in slots: SlotSet?) -> [ShardID] {
        (0..<shardMap.shardCount).map { ShardID(UInt32($0)) }.filter { shard in
            slots.map { $0.overlaps(shardMap.slots(of: shard)) } ?? true
        }
    }

    /// Has the groups of these keys log the time, if their leaders find the keys expired as well.
    private func logTime(for overdue: [ShardID: [UInt8]], _ completion: @escaping @Sendable () -> Void) {
        onHome { [self] in
            // One key tells the whole group.
            var keys: [GroupID: [UInt8]] = [:]
            for (shard, key) in overdue { keys[shardMap.owner(of: shard).group] = key }
            var batch = RequestBatch()
            for (group, key) in keys { key.withUnsafeBytes { batch.head($0, tag: UInt64(group.rawValue)) } }
            submit(batch, to: ShardReplies(count: keys.count) { [self] _ in onHome(completion) })
        }
    }

    /// Of each shard the tablet to read: that of the highest epoch, where it serves; none while the shard is on its way.
    private static func newest(_ found: [PinnedShard<Tablet>]) -> [PinnedShard<Tablet>] {
        var best: [ShardID: PinnedShard<Tablet>] = [:]
        for shard in found {
            func rank(_ mark: TabletMark) -> (UInt64, Int) {
                (mark.epoch.rawValue, mark.flags.contains(.frozen) ? 0 : 1)
            }
            if let other = best[shard.shard], rank(other.mark) > rank(shard.mark) { continue }
            best[shard.shard] = shard
        }
        // Where the newest is frozen, its successor may have more and not be here yet.
        return best.values.filter { !$0.mark.flags.contains(.frozen) }.sorted { $0.shard < $1.shard }
    }

    private func readShards<Value: Sendable>(
        _ slots: SlotSet?,
        _ clock: ScanClock,
        _ completion: @escaping @Sendable (Result<Value, ServiceError>) -> Void,
        _ body: @escaping ShardsRead<Value>
    ) {
        var found: [PinnedShard<Tablet>] = []
        for group in groups.data {
            if let error = group.quarantineError { return completion(.failure(error)) }
            guard group.stopReason == nil, let machine = groups.shardMachine(of: group.id) else {
                return completion(
                    .failure(ServiceError(.unavailable, "group \(group.id) stopped on node \(settings.node)"))
                )
            }
            let ahead = group.millisecondsAhead
            found += machine.pin().map { shard in
                var shard = shard
                shard.millisecondsAhead = ahead
                return shard
            }
        }
        let wanted = Set(shards(in: slots))
        found.removeAll { !wanted.contains($0.shard) }
        var pinned = found
        // A group that has a shard now may not be open here yet: what this node froze or let go says so.
        if groups.data.count > 1 || found.contains(where: { $0.mark.flags.contains(.frozen) }) {
            pinned = Self.newest(found)
            guard pinned.count == wanted.count else {
                let text = "node \(settings.node) does not hold every shard now, since some are moving; try again"
                return completion(.failure(ServiceError(.moving, text)))
            }
        }
        // Keys are hidden by the logged time of their group alone: every replica hides the same, and for ever.
        let shards = pinned
        environment.scanners.submit { [self] in
            do {
                var clock = clock
                let value = try body(shards, &clock)
                if clock.overdue.isEmpty { return completion(.success(value)) }
                logTime(for: clock.overdue) { [self] in
                    // Whatever the leaders' clocks said: what is not logged by now is not expired.
                    readShardsAfterBarrier(slots, ScanClock(now: 0), completion, body)
                }
            } catch {
                completion(.failure(ServiceError(.corruption, "a tablet cannot be read: \(error)")))
            }
        }
    }
}
