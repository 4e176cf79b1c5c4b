package import KVBase
import KVEnvironment
import KVNodeCore
import KVReplication
package import KVRequests
import KVShard
import KVStorage
import Synchronization

/// Serves scans and counts of keys.
///
/// A node reads its own tablets once they hold every write that was committed when the request came.
/// If placement is on or the node's disk fails, `ScatteredQuery` divides the shards among the nodes.
///
/// SENDABLE: touched on the home scheduler only, except for `running`.
package final class Scans: @unchecked Sendable {
    /// A callback that receives the result of a query; it may be called on any thread.
    package typealias FindingsCompletion = @Sendable (Result<ShardFindings, ServiceError>) -> Void
    private typealias Pinned = Result<[PinnedShard<Tablet>], ServiceError>
    /// A function that pins the shards for a query, after waiting until they satisfy the query's consistency level.
    private typealias Pinning = @Sendable (ShardQuery, @escaping @Sendable (Pinned) -> Void) -> Void
    /// The number of bytes to reserve for each row of a scan, excluding the row's value.
    private static let usualKeyBytes = 128

    let core: NodeCore
    private let memory: MemoryGate?
    private let router: Router
    /// The queries that workers are reading, by number; a worker removes its query before it answers.
    private let running = Mutex<[UInt64: FindingsCompletion]>([:])
    private var lastNumber: UInt64 = 0
    private var counts = SharedCounts()

    init(_ core: NodeCore, _ memory: MemoryGate?, _ router: Router) {
        self.core = core
        self.memory = memory
        self.router = router
    }

    package func scan(
        _ request: ScanRequest,
        completion: @escaping @Sendable (Result<ScanPage, ServiceError>) -> Void
    ) {
        guard let memory else {
            return query(request, request.consistency, in: request.slots) { completion($0.map(\.page)) }
        }
        let keyBytes = min(max(request.limit, 1), ScanRequest.limitMax) * Self.usualKeyBytes
        core.home.perform { [self] in
            guard memory.hold(bytes: request.start.count) else { return completion(.failure(MemoryGate.overloaded)) }
            memory.reservePage(of: request.keysOnly ? keyBytes : ScanRequest.pageBytesMax) { [self] reserved in
                memory.release(bytes: request.start.count)
                query(request, request.consistency, in: request.slots) { result in
                    defer { reserved.end() }
                    guard case .success(var page) = result.map(\.page) else { return completion(result.map(\.page)) }
                    page.charge = memory.charge(forPageOf: page.rows.reduce(0) { $0 + $1.pageBytes })
                    completion(.success(page))
                }
            }
        }
    }

    package func census(
        _ consistency: Consistency,
        of database: Database?,
        in slots: SlotSet?,
        for interest: ReadInterest?,
        completion: @escaping @Sendable (Result<KeyCensus, ServiceError>) -> Void
    ) {
        let question = SharedCounts.Question(consistency: consistency, prefix: database?.prefix ?? [], slots: slots)
        let asker = SharedCounts.Asker(interest: interest, completion: completion)
        core.home.perform { [self] in
            let waiting = counts.waitingCount
            guard Limit.waitingScans.hasRoom(at: waiting, under: core.settings.group.barriersMax) else {
                let text = "\(waiting) scans are already waiting; try again, or reduce the load"
                return completion(.failure(ServiceError(.overloaded, text)))
            }
            if counts.add(asker, of: question) { count(question, for: [asker]) }
        }
    }

    /// Like `census` for all databases, but nodes with much data estimate their keys.
    package func estimateKeys(
        in slots: SlotSet?,
        completion: @escaping @Sendable (Result<KeyCensus, ServiceError>) -> Void
    ) {
        query(nil, censusPrefix: [], mayEstimate: true, .stale, in: slots) { completion($0.map(\.census)) }
    }

    private func count(_ question: SharedCounts.Question, for askers: [SharedCounts.Asker]) {
        let audience = CountAudience(askers.map(\.interest))
        query(nil, censusPrefix: question.prefix, for: audience, question.consistency, in: question.slots) {
            [self] result in
            // End the pass first, so that a client's next count does not find it still running.
            core.home.execute { [self] in
                let next = counts.endPass(of: question)
                if !next.isEmpty { count(question, for: next) }
                for asker in askers { asker.completion(result.map(\.census)) }
            }
        }
    }

    private func query(
        _ scan: ScanRequest?,
        censusPrefix: [UInt8]? = nil,
        mayEstimate: Bool = false,
        for audience: CountAudience? = nil,
        _ consistency: Consistency,
        in slots: SlotSet?,
        until deadline: UInt64? = nil,
        _ completion: @escaping FindingsCompletion
    ) {
        core.home.perform { [self] in
            let ranges = core.cluster.shardMap.ranges
            let shards = ranges.shards.filter { slots?.overlaps(ranges.slots(of: $0)) ?? true }
            var query = ShardQuery(scan: scan, consistency: consistency, shards: shards, censusPrefix: censusPrefix)
            query.audience = audience
            query.mayEstimate = mayEstimate
            for shard in shards { query.markedSlots[shard] = ranges.markedSlots(of: shard) }
            let deadline = deadline ?? core.clock.monotonicNanoseconds + core.settings.shardWaitNanoseconds
            // After a split, start over with the new shards.
            let finish: FindingsCompletion = { [self] result in
                guard case .failure(let error) = result, error.code == .moving else { return completion(result) }
                _ = core.home.schedule(afterNanoseconds: ScatteredQuery.retryNanoseconds) { [self] in
                    guard core.clock.monotonicNanoseconds < deadline || core.cluster.shardMap.shardCount != ranges.count
                    else {
                        return completion(result)
                    }
                    self.query(
                        scan,
                        censusPrefix: censusPrefix,
                        mayEstimate: mayEstimate,
                        for: audience,
                        consistency,
                        in: slots,
                        until: deadline,
                        completion
                    )
                }
            }
            guard core.cluster.routesByPlacement || core.groups.data.contains(where: \.defersReads) else {
                return readAllShards(
                    query,
                    until: core.clock.monotonicNanoseconds + core.settings.leaderWaitNanoseconds,
                    finish
                )
            }
            ScatteredQuery(query, at: self, finish).beginPoll()
        }
    }

    /// Runs a query on this node, or at the leaders if this node's disk fails meanwhile.
    ///
    /// Like any other read, the query waits for a while if a group has no leader.
    private func readAllShards(_ query: ShardQuery, until deadline: UInt64, _ completion: @escaping FindingsCompletion)
    {
        read(query, pinAllShards) { [self] result in
            guard case .failure(let error) = result else { return completion(result) }
            core.home.perform { [self] in
                if core.groups.data.contains(where: { $0.avoidDisk() }) {
                    return ScatteredQuery(query, at: self, completion).beginPoll()
                }
                guard error.code == .noLeader, core.clock.monotonicNanoseconds < deadline else {
                    return completion(result)
                }
                _ = core.home.schedule(afterNanoseconds: ScatteredQuery.retryNanoseconds) { [self] in
                    readAllShards(query, until: deadline, completion)
                }
            }
        }
    }

    /// Runs a query, skipping the shards that this node cannot serve now.
    package func readAvailableShards(_ query: ShardQuery, _ completion: @escaping FindingsCompletion) {
        assert(core.home.isCurrentOrIdle)
        read(query, pinAvailableShards, completion)
    }

    // MARK: A disk that hangs

    /// Ends the queries whose workers wait for the disk, so that they are repeated at other nodes.
    package func releaseHungQueries() {
        assert(core.home.isCurrentOrIdle)
        guard core.host.disk.failure == .readsHang,
            let error = core.groups.data.first(where: \.defersReads)?.diskError(.unavailable)
        else { return }
        let queries = running.withLock { exchange(&$0, with: [:]) }
        for number in queries.keys.ordered() { queries[number]?(.failure(error)) }
    }

    /// Runs a job that needs no disk on a worker, or immediately if the disk may be blocking all workers.
    func compute(_ job: @escaping @Sendable () -> Void) {
        assert(core.home.isCurrentOrIdle)
        if core.host.disk.failure == .readsHang { job() } else { core.environment.scanners.submit(job) }
    }

    // MARK: Reading

    /// Runs a query on a worker.
    ///
    /// Expiry is decided by the group's logged time, so that all replicas agree. A key may have expired by the wall
    /// clock but not yet by the logged time. In that case its group logs the current time, and the query runs once
    /// more.
    private func read(
        _ query: ShardQuery,
        _ pin: @escaping Pinning,
        isRepeat: Bool = false,
        _ completion: @escaping FindingsCompletion
    ) {
        if let retirement = core.lifecycle.retirement { return completion(.failure(retirement)) }
        let shown = isRepeat || query.consistency == .stale ? 0 : core.host.clock.wallMilliseconds
        pin(query) { [self] pinned in
            let shards: [PinnedShard<Tablet>]
            do throws(ServiceError) { shards = try pinned.get() } catch { return completion(.failure(error)) }
            lastNumber += 1
            let number = lastNumber
            running.withLock { $0[number] = completion }
            let run = QueryRun(
                query,
                over: shards,
                clock: ScanClock(now: shown - min(shown, query.overdueMilliseconds))
            )
            advance(run, number) { [self] result in
                guard case .success = result, !run.clock.overdue.isEmpty else { return completion(result) }
                logTime(for: run.clock.overdue) { [self] in read(query, pin, isRepeat: true, completion) }
            }
        }
    }

    /// Runs the slices of a query, unless `releaseHungQueries` has answered it.
    private func advance(_ run: QueryRun, _ number: UInt64, _ completion: @escaping FindingsCompletion) {
        core.environment.scanners.submit(for: ObjectIdentifier(run)) { [self] in
            guard running.withLock({ $0[number] != nil }) else { return }
            guard let result = run.advance() else { return advance(run, number, completion) }
            if running.withLock({ $0.removeValue(forKey: number) != nil }) { completion(result) }
        }
    }

    /// Sends a read of each overdue key to the leader of its group.
    ///
    /// If the leader also finds that the key has expired, it writes the current time to the log.
    private func logTime(for overdue: [ShardID: [UInt8]], _ completion: @escaping @Sendable () -> Void) {
        core.home.perform { [self] in
            var asked: Set<GroupID> = []
            var batch = RequestBatch()
            // One read per group is enough, because all shards of a group share the same logged time.
            for (shard, key) in overdue.ordered(by: { $0.key < $1.key })
            where asked.insert(core.cluster.shardMap.owner(of: shard).group).inserted {
                key.withUnsafeBytes { batch.head($0, tag: UInt64(shard.rawValue)) }
            }
            router.submit(batch, to: ShardReplies(count: asked.count) { [self] _ in core.home.perform(completion) })
        }
    }

    private func pinShards(of group: GroupReplica) -> [PinnedShard<Tablet>] {
        (core.groups.shardMachine(of: group.id)?.pin() ?? []).map { shard in
            var shard = shard
            shard.millisecondsAhead = group.millisecondsAhead
            return shard
        }
    }

    /// Whether a tablet has exactly the slots that the query's sender expects, and is not moving away.
    private func canAnswer(_ query: ShardQuery, from shard: PinnedShard<Tablet>) -> Bool {
        !shard.mark.flags.contains(.frozen)
            && (shard.mark.slots == query.markedSlots[shard.shard]
                || core.settings.plantedBugs.contains(.coversByShardNumber))
    }

    // MARK: With placement

    /// Pins the requested shards, skipping any that this node cannot serve.
    ///
    /// This is safe even with a stale shard map. A shard is frozen before it moves, so a tablet that is still unfrozen
    /// after a read barrier has all of the shard's data.
    private func pinAvailableShards(_ query: ShardQuery, _ completion: @escaping @Sendable (Pinned) -> Void) {
        let wanted = Set(query.shards.filter { $0.rawValue < core.cluster.shardMap.shardCount })
        let owners = Set(wanted.map { core.cluster.shardMap.owner(of: $0).group }).ordered().compactMap {
            core.groups[$0]
        }
        .filter(
            core.cluster.mayRead
        )
        let pin: ParallelBarriers.Completion = { [self] passed, failure in
            let found = passed.filter(core.cluster.mayRead).flatMap { group in
                pinShards(of: group).filter {
                    wanted.contains($0.shard) && canAnswer(query, from: $0)
                        && core.cluster.shardMap.owner(of: $0.shard) == .init(group: group.id, epoch: $0.mark.epoch)
                }
            }
            if let failure, found.isEmpty { completion(.failure(failure)) } else { completion(.success(found)) }
        }
        guard query.consistency != .stale else { return pin(owners, nil) }
        let patience = core.settings.leaderWaitNanoseconds
        ParallelBarriers.wait(for: owners, nanoseconds: patience, on: core.home, forListing: true, pin)
    }

    // MARK: Without placement

    private func pinAllShards(_ query: ShardQuery, _ completion: @escaping @Sendable (Pinned) -> Void) {
        // Wait for a barrier in every data group, because a lagging replica may not know that a shard has moved away.
        core.groups.barrier(query.consistency == .stale ? [] : core.groups.data, forListing: true) { [self] error in
            completion(error.map { .failure($0) } ?? pinNewestTablets(for: query))
        }
    }

    private func pinNewestTablets(for query: ShardQuery) -> Pinned {
        let wanted = Set(query.shards)
        func rank(_ mark: TabletMark) -> (UInt64, Int) { (mark.epoch.rawValue, mark.flags.contains(.frozen) ? 0 : 1) }
        var newest: [ShardID: PinnedShard<Tablet>] = [:]
        for group in core.groups.data {
            if let error = group.quarantineError { return .failure(error) }
            guard group.stopReason == nil else {
                return .failure(ServiceError(.unavailable, "group \(group.id) stopped on node \(core.settings.node)"))
            }
            for shard in pinShards(of: group) where wanted.contains(shard.shard) {
                if let other = newest[shard.shard], rank(other.mark) > rank(shard.mark) { continue }
                newest[shard.shard] = shard
            }
        }
        // Skip frozen tablets. The shard's new group may have newer writes, and its tablet may not be on this node yet.
        let serving = newest.values.filter { canAnswer(query, from: $0) }.ordered { $0.shard < $1.shard }
        guard serving.count == wanted.count else {
            let text = "node \(core.settings.node) does not hold every shard now, since some are moving; try again"
            return .failure(ServiceError(.moving, text))
        }
        return .success(serving)
    }
}
