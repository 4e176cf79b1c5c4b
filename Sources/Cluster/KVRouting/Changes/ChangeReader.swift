import KVBase
import KVEnvironment
import KVNodeCore
package import KVReplication
package import KVRequests
import KVShard
import KVStorage

/// Reads changes from the local replicas, and chooses the node to ask for other groups.
///
/// SENDABLE: touched on the home scheduler only.
package final class ChangeReader: @unchecked Sendable {
    /// Called on any thread with the changes that were read; shards that this node cannot serve now are omitted.
    package typealias ChangesReply = @Sendable (Result<[ShardChanges], ServiceError>) -> Void
    private struct ServedShard {
        let start: ChangeRead.Start
        let group: GroupReplica
        let history: ShardHistory
    }
    /// A long-polling read that found no new changes, and waits until the local replica applies an entry.
    private struct HeldRead {
        let group: GroupID
        let timer: any ScheduledJob
        let resume: () -> Void
    }

    let core: NodeCore

    /// The long-polling reads that are waiting for changes.
    ///
    /// A peer has one such read per group, and briefly a second one after a shard has moved.
    private var heldReads: [UInt64: HeldRead] = [:]
    private var changeSources = ChangeSources()
    private var lastID: UInt64 = 0

    init(_ core: NodeCore) {
        self.core = core
    }

    package func readChanges(_ read: ChangeRead, _ reply: @escaping ChangesReply) {
        assert(core.home.isCurrentOrIdle)
        if let retirement = core.lifecycle.retirement { return reply(.failure(retirement)) }
        let known = read.shards.filter { $0.rawValue < core.cluster.shardMap.shardCount }
        let owners = Set(known.map { core.cluster.shardMap.owner(of: $0).group }).ordered().compactMap {
            core.groups[$0]
        }.filter(
            core.cluster.mayRead
        )
        // A lagging replica could wrongly report that the position is invalid or the stream is off, so let it catch up
        // first. The replica may also not have applied a split that the caller already knows.
        let shards = served(read, by: owners)
        let isBehind =
            shards.contains { !$0.history.isOn || $0.history.revision < $0.start.reached }
            || (read.shardCount != nil && shards.count < known.count)
        guard read.isLinearizable || isBehind else { return holdWhileQuiet(read, at: owners, reply) }
        ParallelBarriers.wait(for: owners, nanoseconds: core.settings.leaderWaitNanoseconds, on: core.home) {
            [self] passed, failure in
            if let failure, passed.isEmpty { reply(.failure(failure)) } else { holdWhileQuiet(read, at: passed, reply) }
        }
    }

    package func historyChanged(_ group: GroupReplica) {
        assert(core.home.isCurrentOrIdle)
        guard !heldReads.isEmpty else { return }
        for id in heldReads.filter({ $0.value.group == group.id }).keys.ordered() { resumeHeldRead(id) }
    }

    private func resumeHeldRead(_ id: UInt64) {
        guard let held = heldReads.removeValue(forKey: id) else { return }
        held.timer.cancel()
        held.resume()
    }

    /// The requested shards that these replicas can serve.
    ///
    /// A frozen tablet is left out, because the shard's new group may have later changes.
    private func served(_ read: ChangeRead, by replicas: [GroupReplica]) -> [ServedShard] {
        read.starts.compactMap { start in
            guard start.shard.rawValue < core.cluster.shardMap.shardCount,
                let group = replicas.first(where: { $0.id == core.cluster.shardMap.owner(of: start.shard).group }),
                core.cluster.mayRead(group),
                let history = group.history(of: start.shard), !history.isFrozen, hasSlots(meantBy: read, history)
            else { return nil }
            return ServedShard(start: start, group: group, history: history)
        }
    }

    /// Whether a tablet has exactly the slots that the caller's map gives its shard.
    ///
    /// If the tablet has fewer slots, the caller's position would skip the changes of the split's upper half. If it has
    /// more slots, the caller would get those changes twice.
    private func hasSlots(meantBy read: ChangeRead, _ history: ShardHistory) -> Bool {
        if core.settings.plantedBugs.contains(.readsHistoryByOldRange) { return true }
        let ranges = core.cluster.shardMap.ranges
        if let count = read.shardCount, count > ranges.count {
            // The caller may have seen the planned split before group 0 has recorded it.
            guard let planned = core.controller.state.plannedSplit, count == Int(planned.upper.rawValue) + 1,
                planned.shard != history.shard
            else { return false }
        }
        return ranges.matches(history.slots, of: history.shard) && !read.predatesSplit(of: history.shard, in: ranges)
    }

    /// Catches up with group 0, and reports the highest shard count that a valid position can have.
    ///
    /// Reports nil if group 0 does not answer.
    func readShardCountMax(_ completion: @escaping @Sendable (Int?) -> Void) {
        assert(core.home.isCurrentOrIdle)
        guard let control = core.groups[.controller] else { return completion(nil) }
        ParallelBarriers.wait(for: [control], nanoseconds: core.settings.leaderWaitNanoseconds, on: core.home) {
            [self] passed, _ in
            guard !passed.isEmpty, let map = core.controller.state.shardMap else { return completion(nil) }
            completion(map.shardCount + (core.controller.state.plannedSplit == nil ? 0 : 1))
        }
    }

    /// Delays the answer until a shard changes or the hold time ends.
    private func holdWhileQuiet(_ read: ChangeRead, at replicas: [GroupReplica], _ reply: @escaping ChangesReply) {
        let quiet = served(read, by: replicas).count { $0.history.isOn && $0.history.revision == $0.start.after }
        guard read.holdMilliseconds > 0, replicas.count == 1, quiet == read.starts.count else {
            return readHistories(read, from: replicas, reply)
        }
        let id = makeID()
        let timer = core.home.schedule(afterNanoseconds: read.holdMilliseconds * 1_000_000) { [weak self] in
            self?.resumeHeldRead(id)
        }
        heldReads[id] = HeldRead(group: replicas[0].id, timer: timer) { [weak self] in
            self?.readHistories(read, from: replicas, reply)
        }
    }

    private func readHistories(_ read: ChangeRead, from replicas: [GroupReplica], _ reply: @escaping ChangesReply) {
        let all = served(read, by: replicas)
        // Omit shards that have not started recording changes yet. The caller will ask for them again.
        let shards = all.filter(\.history.isOn)
        guard shards.count == all.count || core.controller.state.retention.isOn else {
            return reply(.failure(.changesOff))
        }
        let ends = shards.map {
            ShardChanges(
                shard: $0.start.shard,
                floor: $0.history.oldest,
                newest: $0.history.revision,
                through: $0.start.after
            )
        }
        let jobs = shards.enumerated().compactMap { index, shard -> HistoryJob? in
            guard read.eventsMax > 0, shard.start.after < shard.history.revision,
                let pinned = shard.group.pinHistory(of: shard.start.shard)
            else { return nil }
            return HistoryJob(
                index: index,
                pinned: pinned,
                slots: ClosedRange(core.cluster.shardMap.slots(of: shard.start.shard))
            )
        }
        guard !jobs.isEmpty else { return reply(.success(ends)) }
        core.environment.scanners.submit {
            var (parts, budget) = (ends, HistoryBudget(events: 0, bytes: read.bytesMax))
            do {
                for job in jobs { try job.run(read, into: &parts[job.index], budget: &budget) }
                reply(.success(parts))
            } catch {
                reply(.failure(ServiceError(.corruption, "the changes of a tablet cannot be read: \(error)")))
            }
        }
    }

    /// Chooses the node to read from: preferably this node, then the leader, then another replica.
    ///
    /// Another replica may reach the leader even if this node does not.
    func chooseSource(of group: GroupID) -> NodeID? {
        assert(core.home.isCurrentOrIdle)
        let own = core.groups[group].map(core.cluster.mayRead) == true ? [core.settings.node] : []
        let leader = core.leaders.reachableLeader(of: group).map { [$0] } ?? []
        let others =
            core.cluster.routesByPlacement
            ? core.cluster.holders.others(of: group) : core.cluster.connected.keys.ordered()
        let candidates = own + (leader + others).filter(core.cluster.isReachable)
        return changeSources.choose(from: candidates, for: group, now: core.clock.monotonicNanoseconds)
    }

    func noteSource(_ source: NodeID, of group: GroupID, hasFailed: Bool) {
        assert(core.home.isCurrentOrIdle)
        changeSources.note(source, of: group, hasFailed: hasFailed, now: core.clock.monotonicNanoseconds)
    }

    func resumeHeldReads() { for id in heldReads.keys.ordered() { resumeHeldRead(id) } }

    func makeID() -> UInt64 {
        assert(core.home.isCurrentOrIdle)
        lastID += 1
        return lastID
    }
}

/// Reads one shard's history on a worker.
private struct HistoryJob: Sendable {
    /// The index of this shard's result in the answer.
    let index: Int
    let pinned: PinnedHistory<Tablet>
    let slots: ClosedRange<Int>

    func run(_ read: ChangeRead, into part: inout ShardChanges, budget: inout HistoryBudget) throws {
        budget.events = read.eventsMax
        let found = try pinned.changes(
            after: part.through,
            matching: read.filter,
            wantsValues: read.wantsValues,
            slots: slots,
            budget: &budget
        )
        switch found {
        case .events(let events, let through, _): (part.events, part.through) = (events, through)
        case .compacted: part.isCompacted = true
        case .notApplied: break
        }
    }
}
