import KVBase
import KVEnvironment
import KVNodeCore
import KVRaft
import KVReplication
import KVStorage
import Logging

/// Lets a standby node's replicas apply an entry only after the standby has applied the entry's causes.
///
/// It also keeps the replicas from following a leader that has lost entries, and from discarding the only copy of a shard.
///
/// Invariants:
/// 1. A wait is given up only under a doubt; see `StandbyLedger`.
/// 2. A replica announces only a prefix that it would apply again after a crash, and that prefix never shrinks.
/// 3. A replica waits only at the last entry that it has examined.
///
/// SENDABLE: touched on the home scheduler only.
final class CauseGate: ApplyGate, @unchecked Sendable {
    /// The state of one local standby replica.
    private final class Track {
        let replica: ReplicaID
        var prefix = SyncedPrefix()
        /// The entries through this index were applied before the node started, or before the replica lost its vote.
        let replayEnd: LogIndex
        /// The replica may have announced the entries through this index before the node started.
        let startCommitIndex: LogIndex
        /// The last entry whose causes were looked up.
        var examined: LogIndex = 0
        /// A prefix that ends before this index must be read anew from the replica's state.
        var changedAt: LogIndex
        var wait: Wait?
        /// The replica's commit index when it was last observed.
        var commitIndex: LogIndex = 0
        /// The entries through this index do not wait, because an earlier wait was given up.
        var excusedEnd: LogIndex = 0
        var storedIndex: LogIndex = 0

        init(_ group: GroupReplica) {
            (replica, replayEnd, startCommitIndex) = (group.replica, group.heldIndex, group.syncedCommitIndex)
            changedAt = replayEnd
        }
    }

    /// An entry's wait for its causes.
    private struct Wait {
        let index: LogIndex
        let since: UInt64
        var causes: [Cause]
        /// See `StandbyProgress.obstacle`.
        var bound: (group: GroupID, index: LogIndex)?
        var hopelessSince: UInt64?
    }

    /// After this time, a wait is reported to the other nodes, and the leader serves the replica's reads.
    private static let longNanoseconds: UInt64 = 1_000_000_000
    /// How long a wait must look hopeless; this outlasts the interval between complete notices.
    private static let hopelessNanoseconds: UInt64 = 1_500_000_000
    /// The same after a wait was given up: a backlog can hold many such waits, and no consistency is left to protect.
    private static let catchUpNanoseconds: UInt64 = 200_000_000

    var progress = StandbyProgress()
    /// Whether a wait was given up since the present doubt arose.
    private(set) var hasGivenUp = false
    /// The last entries that the plan of a recovery keeps.
    var ends: [GroupID: LogIndex] = [:]

    let cut: CommonCut
    let trust: LeaderTrust

    private let store: LedgerStore
    private let kept: KeptTablets
    private let controller: ControllerStateMachine
    private let node: NodeID
    private let bugs: PlantedBugs
    private let clock: any Clock
    private let turnEnd: TurnEnd
    private let log: Logger
    private var tracks: [GroupID: Track] = [:]
    /// The groups for which nothing waits; empty unless a doubt is durable.
    private var excused: Set<GroupID> = []
    /// Whether `progress` had a conflict at the last tick; every message asks for that.
    private var hasHeardOfConflict = false

    init(_ core: NodeCore, _ store: LedgerStore, _ kept: KeptTablets) {
        (cut, trust, self.kept) = (CommonCut(core, store), LeaderTrust(core, store), kept)
        progress.horizon = cut.durableHorizon
        (self.store, controller, node, bugs) = (store, core.controller, core.settings.node, core.settings.plantedBugs)
        (clock, turnEnd, log) = (core.clock, core.turnEnd, core.log)
    }

    private func track(_ group: GroupReplica) -> Track {
        if let known = tracks[group.id], known.replica == group.replica { return known }
        let new = Track(group)
        // Before a restart, the replica may have applied and announced any committed entry without waiting.
        if store.record.doubt != nil {
            new.excusedEnd = group.syncedCommitIndex
            store.ledger.renewDoubt(at: clock.monotonicNanoseconds)
        }
        tracks[group.id] = new
        return new
    }

    /// Forgets a replica that has been deleted, or has begun to vote.
    func forget(_ group: GroupID) {
        tracks[group] = nil
        trust.forget(group)
    }

    // MARK: Applying

    func admits(_ entry: Entry, of group: GroupReplica) -> Bool {
        guard ends.isEmpty || entry.index <= ends[group.id] ?? .max else { return false }
        let track = track(group)
        if entry.index != track.examined { examine(entry, of: group.id, track) }
        assert(track.wait?.index ?? entry.index == entry.index, "invariant 3")
        while let cause = track.wait?.causes.last {
            guard isMet(cause) || progress.hasApplied(entry.index, of: group.id) || skips(cause) else { return false }
            track.wait?.causes.removeLast()
        }
        track.wait = nil
        return true
    }

    private func examine(_ entry: Entry, of group: GroupID, _ track: Track) {
        let causes =
            group == .controller
            ? EntryCauses(entry, after: controller.state) : EntryCauses(entry, of: group, bugs: bugs)
        if causes.mayBeCause || entry.index != track.examined + 1 {
            track.changedAt = max(track.changedAt, entry.index)
        }
        (track.examined, track.wait) = (entry.index, nil)
        // A replayed entry must not wait again, because its first wait may have been given up.
        let unchecked = max(track.replayEnd, track.excusedEnd, store.record.point?.indexes[group] ?? 0)
        // Group 0 does not wait for the horizon, because it creates the replicas that the horizon needs.
        let isEarly = entry.time > progress.horizon && group != .controller && store.needsHorizon
        guard isEarly || !causes.all.isEmpty, entry.index > unchecked else { return }
        let all = causes.all + (isEarly ? [.time(entry.time)] : [])
        track.wait = Wait(index: entry.index, since: clock.monotonicNanoseconds, causes: all)
    }

    /// The horizon stops moving once only one data group is left, so a wait for it must end then.
    private func isMet(_ cause: Cause) -> Bool {
        if case .time = cause, !store.needsHorizon { return true }
        return progress.has(cause)
    }

    private func skips(_ cause: Cause) -> Bool {
        guard progress.source(of: cause, store.record.roster).map(excused.contains) ?? cut.isWaived else {
            return false
        }
        store.ledger.renewDoubt(at: clock.monotonicNanoseconds)
        return true
    }

    func holdsBack(_ group: GroupID) -> Bool {
        tracks[group]?.wait.map { clock.monotonicNanoseconds >= $0.since + Self.longNanoseconds } == true
    }

    /// Whether a local replica waits for the horizon.
    var awaitsHorizon: Bool { tracks.keys.contains { if case .time = missingCause(of: $0) { true } else { false } } }

    // MARK: Following

    func admits(_ message: Message, from node: NodeID, to group: GroupReplica) -> Bool {
        // Raft answers a deposed leader with the newer term.
        guard [.append, .heartbeat, .snapshot].contains(message.payload.kind), message.term >= group.term else {
            return true
        }
        return trust.trusts(node, toLead: group) && !isFrozen
    }

    func noteOtherHistory(of node: NodeID, in group: GroupReplica) { trust.noteOtherHistory(of: node, in: group) }

    /// Whether the main site has lost committed entries, so that no group may follow it.
    var isFrozen: Bool { hasHeardOfConflict || !store.record.conflicts.isEmpty }

    /// The fork time of each local replica with a conflict.
    var conflicts: [GroupID: UInt64] { store.record.conflicts.mapValues(\.forkTime) }

    /// The node's recovery point, in milliseconds since 1970; 0 if it has none.
    var pointTime: UInt64 { store.record.point?.milliseconds ?? 0 }

    /// A frozen standby takes only a roster without the conflicting nodes, which the operator has then given up.
    func mayFollow(_ roster: StandbyRoster) -> Bool {
        !isFrozen || (store.record.conflicts.isEmpty && progress.conflictingNodes.isDisjoint(with: roster.nodes))
    }

    // MARK: Discarding

    func mayRelease(_ tablet: HostedTablet, of group: GroupReplica) -> Bool {
        kept.hasKept(onlyCopies(among: [tablet], of: group))
    }

    func mayDelete(_ group: GroupReplica) -> Bool {
        trust.isContinued(group) && !isReplaying(group) && kept.hasKept(onlyCopies(of: group))
    }

    /// Whether a restart has left writes only in the replica's log; a kept tablet would lack them.
    private func isReplaying(_ group: GroupReplica) -> Bool {
        let end = min(tracks[group.id]?.startCommitIndex ?? group.syncedCommitIndex, ends[group.id] ?? .max)
        return group.isReplaying(through: end) && !controller.state.hasGivenUp(group.replica, of: group.id)
    }

    /// Whether this node may have the standby's only copy of a shard; `groups` are its data replicas.
    ///
    /// A replica that the roster still lists counts, because the main site may have emptied its group meanwhile.
    func mayHaveOnlyCopy(among groups: [GroupReplica]) -> Bool {
        // After a conflict no tablet is ever released, and the operator gives the node up by replacing it.
        guard !isFrozen else { return false }
        return kept.count > 0
            || groups.contains { group in
                guard !group.configuration.isVoter(group.replica) else { return false }
                let isListed = store.record.roster.counts(group.replica, of: group.id, on: node)
                return !(isListed ? group.usable(group.tablets) : onlyCopies(of: group)).isEmpty
            }
            || progress.missingShard() != nil
    }

    func prepareForSnapshot(
        of group: GroupReplica,
        dropping dropped: [HostedTablet],
        completion: @escaping @Sendable (Bool) -> Void
    ) {
        // Until the replay ends, the tablets' epochs are too old to tell whether another replica has newer copies.
        guard group.usable(dropped).isEmpty || !isReplaying(group) else {
            log.info("refusing a snapshot until the replica has replayed its log", metadata: ["group": "\(group.id)"])
            // The snapshot would skip the causes too, and they may depend on it.
            doubt("group \(group.id) on node \(node) needs a snapshot") { [self, id = group.id] in
                excuseBacklog(of: id)
            }
            return completion(false)
        }
        kept.keep(onlyCopies(among: dropped, of: group)) { [self, id = group.id] isKept in
            guard isKept, !bugs.contains(.consistentAfterSnapshot) else { return completion(isKept) }
            store.doubt("group \(id) on node \(node) has installed a snapshot") { completion(true) }
        }
    }

    /// The tablets that must outlast a replica.
    private func onlyCopies(of group: GroupReplica) -> [HostedTablet] {
        let hasSuccessor = progress.index(of: group.id, besides: group.replica) >= group.heldIndex
        return onlyCopies(among: group.tablets, of: group, hasSuccessor: hasSuccessor)
    }

    /// Those of a replica's tablets that have data, unless the standby certainly has newer copies of all of them.
    ///
    /// An equally new copy does not count, because its replica might rely on this one. `hasSuccessor` lifts that rule.
    private func onlyCopies(
        among tablets: [HostedTablet],
        of group: GroupReplica,
        hasSuccessor: Bool = false
    )
        -> [HostedTablet]
    {
        let full = group.usable(tablets)
        var needs: [ShardID: ShardStage] = [:]
        for hosted in full {
            needs[hosted.shard] = ShardStage(hosted.presentEpoch, hosted.isFrozen || hasSuccessor ? .settled : .planned)
        }
        return full.isEmpty || progress.missingShard(discarding: needs, from: group.replica, of: group.id) == nil
            ? [] : full
    }

    // MARK: Announcing

    /// Notes what a replica has applied, and has its commit index synced; returns whether there is more to announce.
    func observe(_ group: GroupReplica) -> Bool {
        let (track, applied) = (track(group), group.appliedIndex)
        track.commitIndex = group.commitIndex
        if track.wait?.index ?? .max <= applied { track.wait = nil }
        if applied > track.prefix.newest.index, group.hasSoundData,
            let prefix = prefix(of: group, track)
        {
            track.prefix.add(prefix)
        }
        let hasGrown = track.prefix.advance(syncedCommit: group.syncedCommitIndex)
        assert(track.prefix.announced.index <= group.syncedCommitIndex, "invariant 2")
        let stored = exchange(&track.storedIndex, with: group.syncedCommitIndex)
        if !track.prefix.isSynced || track.storedIndex < group.commitIndex { group.logCommit() }
        return hasGrown || track.storedIndex > stored
    }

    private func prefix(of group: GroupReplica, _ track: Track) -> AppliedPrefix? {
        var prefix = track.prefix.newest
        let applied = group.appliedIndex
        if prefix.index >= track.changedAt, applied <= track.examined {
            prefix.index = applied
            return prefix
        }
        // The tablets are ahead of the applied index during a replay, and in the middle of an entry.
        guard group.heldIndex == applied else { return nil }
        guard group.id != .controller else { return AppliedPrefix(through: applied, of: controller.state) }
        do { return try AppliedPrefix(through: applied, of: group.tablets) } catch {
            group.quarantine("the newest round of shard 0 cannot be read: \(error)")
            return nil
        }
    }

    func news(of group: GroupReplica) -> ProgressNotice.Replica {
        let track = track(group)
        let cause = holdsBack(group.id) && track.prefix.isSynced ? missingCause(of: group.id) : nil
        return ProgressNotice.Replica(
            group: group.id,
            id: group.replica,
            prefix: track.prefix.announced,
            awaited: cause.flatMap { progress.source(of: $0, store.record.roster) },
            storedIndex: track.storedIndex,
            hasConflict: store.record.conflicts[group.id] != nil
        )
    }

    /// The cause that keeps the group's replica from applying its next entry.
    func missingCause(of group: GroupID) -> Cause? {
        guard let wait = tracks[group]?.wait, !progress.hasApplied(wait.index, of: group) else { return nil }
        return wait.causes.last { !isMet($0) }
    }

    // MARK: Giving up

    func hasGivenUp(on group: GroupID) -> Bool {
        // The entry of group 0 that creates a group may be waiting for the replica that asks.
        excused.contains(group) || (hasGivenUp && group >= controller.state.nextGroup)
    }

    /// Moves the horizon and the recovery point forward, and ends the node's doubt if it may.
    func advance() {
        store.ledger.advance(progress, bugs: bugs)
        cut.advance()
        hasHeardOfConflict = !progress.conflictingNodes.isEmpty
        guard store.record.doubt == nil else { return }
        (excused, hasGivenUp) = ([], false)
        if let askedAt = store.ledger.pointAskedAt { kept.remove(neededBefore: askedAt) }
    }

    /// Takes commit indexes that were confirmed by a poll that began at `askedAt`.
    func note(_ indexes: [GroupID: LogIndex], askedAt: UInt64) {
        for (group, track) in tracks {
            guard let wait = track.wait, wait.since < askedAt, let cause = missingCause(of: group),
                let source = progress.source(of: cause, store.record.roster)
            else { continue }
            if wait.bound?.group != source, let index = indexes[source] { track.wait?.bound = (source, index) }
        }
    }

    /// Gives up the waits that cannot end.
    ///
    /// - Parameters:
    ///   - confirmedAt: When the latest poll began in which group 0 had a leader; nil if that is not recent. Without the
    ///     main site, the standby could never become consistent again, so no wait is given up.
    ///   - isLogFull: Whether waiting entries fill the disk, so that their causes may find no room.
    ///   - isLogLong: Whether the log has reached `log.retained_max`.
    ///   - refusesLeader: Whether a group's leader seems to be on a node that only a waiting entry of group 0 adds.
    ///   - isUp: Whether a standby node answers.
    func review(confirmedAt: UInt64?, isLogFull: Bool, isLogLong: Bool, refusesLeader: Bool, isUp: (NodeID) -> Bool) {
        let (now, roster) = (clock.monotonicNanoseconds, store.record.roster)
        func obstacle(_ waiter: GroupID, _ source: GroupID, _ bound: LogIndex?) -> StandbyProgress.Obstacle {
            let found = progress.obstacle(of: waiter, awaiting: source, bound: bound, roster, isUp: isUp)
            if case .silentNode(let node) = found, isReplaced(node, in: roster) { return .noReplica }
            if found == .slowReplica, waiter == .controller, refusesLeader { return .lostCause }
            return found == .slowReplica && isLogFull ? .noReplica : found
        }
        excused = excused.filter { obstacle($0, $0, nil) == .noReplica }
        // The entry of group 0 that creates a missing replica may wait for an entry that waits for the horizon.
        let absent = roster.groups.keys.filter {
            progress.best(of: $0, on: isUp) == nil && obstacle($0, $0, nil) == .noReplica
        }
        let obstacleToHorizon =
            isLogFull || isLogLong
            ? "its log has reached \(isLogFull ? "the end of the disk" : "log.retained_max")"
            : absent.min().map { "group \($0) has no standby replica" }
        let patience = hasGivenUp ? Self.catchUpNanoseconds : Self.hopelessNanoseconds
        for (group, track) in tracks.filter({ $0.value.wait != nil }).ordered(by: { $0.key < $1.key }) {
            guard let wait = track.wait, let cause = missingCause(of: group) else { continue }
            let source = progress.source(of: cause, roster)
            let found = source.map { source in
                obstacle(group, source, wait.bound.flatMap { $0.group == source ? $0.index : nil })
            }
            let isHopeless = found.map { $0 == .noReplica || $0 == .lostCause } ?? (obstacleToHorizon != nil)
            let since = isHopeless && confirmedAt ?? 0 > wait.since ? wait.hopelessSince ?? now : nil
            track.wait?.hopelessSince = since
            guard let since, confirmedAt ?? 0 >= since + patience else { continue }
            track.wait?.hopelessSince = nil
            hasGivenUp = true
            if let source {
                giveUp(wait.index, of: group, awaiting: source, excusesSource: found == .noReplica)
            } else if let obstacleToHorizon {
                cut.giveUp(because: obstacleToHorizon)
            }
        }
    }

    /// Whether an entry that still waits replaces a node; until then, this node refuses the successor's connection.
    private func isReplaced(_ node: NodeID, in roster: StandbyRoster) -> Bool {
        guard roster.index > controller.appliedIndex,
            let known = controller.state.replica(of: .controller, on: node)?.id
        else {
            return false
        }
        // The predecessor stays listed until the successor has caught up, which may depend on this node.
        let hasSuccessor = roster.groups[.controller]?.contains { $0.node == node && $0.replica > known } == true
        return hasSuccessor || !roster.counts(known, of: .controller, on: node)
    }

    private func giveUp(_ index: LogIndex, of group: GroupID, awaiting source: GroupID, excusesSource: Bool) {
        let reason = "group \(group) on node \(node) has stopped waiting for entries of group \(source)"
        log.warning("the standby is not consistent until it has caught up", metadata: ["reason": "\(reason)"])
        doubt(reason) { [self] in
            if excusesSource {
                excused.insert(source)
            } else if tracks[group]?.wait?.index == index {
                // The whole backlog may have lost its causes, and giving up entry by entry would never catch up.
                excuseBacklog(of: group)
            }
        }
    }

    /// Lets a replica apply all its committed entries without their causes.
    private func excuseBacklog(of group: GroupID) {
        guard let track = tracks[group] else { return }
        (track.wait, track.excusedEnd) = (nil, max(track.commitIndex, track.startCommitIndex))
        store.ledger.renewDoubt(at: clock.monotonicNanoseconds)
    }

    /// Records a doubt, and ends some waits once it is durable, unless it has passed by then.
    private func doubt(_ reason: String, thenExcuse excuse: @escaping @Sendable () -> Void) {
        store.ledger.doubt(reason, at: clock.monotonicNanoseconds)
        store.save { [self, doubtedSince = store.ledger.doubtedSince] in
            guard store.record.doubt != nil, store.ledger.doubtedSince == doubtedSince else { return }
            excuse()
            turnEnd.ask()
        }
    }
}
