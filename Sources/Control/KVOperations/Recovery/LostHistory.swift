import KVBase
import KVRequests

/// Tells the writes that a main site has lost from those that it took afterwards, so that a takeover keeps the former.
///
/// The two histories reuse terms, indexes, epochs and ids. Their logged times differ: the lost history's are earlier,
/// if the clocks are right. Otherwise the replicas' term starts and epochs tell. See docs/design/recovery-point.md.
struct LostHistory {
    /// A replica with a conflict, which has all of the shared history and nothing of the later one.
    private struct Witness {
        let group: GroupID
        let replica: ReplicaSurvey
        /// The replica's tablets were the newest ones until this time.
        let time: UInt64
        /// Its tablets that are not frozen, with that time.
        let served: [TabletCopy]

        init(_ group: GroupID, _ replica: ReplicaSurvey, on survey: NodeSurvey) {
            (self.group, self.replica, time) = (group, replica, max(replica.end.milliseconds, survey.pointTime))
            served = replica.copies(at: time) { !$0.isFrozen && !$0.isReleased }
        }
    }

    /// The nodes with a conflict, in ascending order.
    let nodes: [NodeID]
    /// A write after this logged time is part of the later history.
    private let end: UInt64
    private let witnesses: [Witness]
    private let surveys: [NodeID: NodeSurvey]
    private let initialShardCount: Int
    /// Each group's intact replicas, divided by whether they have later writes.
    private var intact: [GroupID: (lost: [ReplicaSurvey], later: [ReplicaSurvey])] = [:]
    /// Each node's copies that another replica has overtaken, so that they have no write of their own.
    private var outdatedCopies: [NodeID: Set<TabletCopy>] = [:]

    /// Fails if no standby replica has a conflict.
    init?(_ surveys: [NodeSurvey]) {
        guard let forkTime = surveys.flatMap(\.conflicts.values).min() else { return nil }
        nodes = surveys.filter { !$0.conflicts.isEmpty }.map(\.node)
        witnesses = surveys.flatMap { survey in
            survey.replicas.filter { survey.conflicts[$0.key] != nil }.map { Witness($0.key, $0.value, on: survey) }
        }
        // The clocks of the returned main site may be behind.
        end = witnesses.map(\.time).reduce(max(forkTime, 1) - 1, max)
        initialShardCount = Int(min(surveys.map(\.initialShardCount).max() ?? 0, UInt64(ShardRanges.countMax)))
        self.surveys = Dictionary(surveys.map { ($0.node, $0) }) { first, _ in first }
        for survey in surveys {
            for (group, replica) in survey.replicas where replica.isIntact {
                if includes(group, on: survey.node) {
                    intact[group, default: ([], [])].lost.append(replica)
                } else {
                    intact[group, default: ([], [])].later.append(replica)
                }
            }
        }
        let lost = surveys.flatMap { survey in (survey.copies ?? []).filter { includes((survey.node, $0)) } }
        let shared = intact.values.flatMap(\.later).flatMap { $0.copies(at: sharedTime(of: $0)) { _ in true } }
        for survey in surveys { outdatedCopies[survey.node] = findOutdatedCopies(in: survey, lost, shared) }
    }

    // MARK: Later writes

    /// Whether a node's replica has no later writes.
    private func includes(_ group: GroupID, on node: NodeID) -> Bool {
        surveys[node]?.replicas[group].map { $0.end.milliseconds <= end && !isBackdated(group, on: node) } == true
    }

    /// Whether a copy has no later writes.
    func includes(_ located: LocatedCopy) -> Bool {
        guard let survey = surveys[located.node], located.copy.loggedTime <= end else { return false }
        let holders = survey.replicas.filter { $0.value.holds(located.copy) }.keys
        if holders.contains(where: { survey.conflicts[$0] != nil }) { return true }
        return !isBackdated(located.copy) && !holders.contains { isBackdated($0, on: located.node) }
    }

    /// Whether a replica has later writes, although its times say otherwise because the clocks were behind.
    private func isBackdated(_ group: GroupID, on node: NodeID) -> Bool {
        guard let survey = surveys[node], let replica = survey.replicas[group], survey.conflicts[group] == nil else {
            return false
        }
        return witnesses.contains { $0.group == group && $0.replica.kinship(with: replica) == .diverged }
            || replica.copies(at: replica.end.milliseconds) { _ in true }.contains(where: isBackdated)
    }

    /// Whether a copy's slots were moved or split at a time when a witness still served them unchanged.
    private func isBackdated(_ copy: TabletCopy) -> Bool {
        witnesses.lazy.flatMap(\.served).contains {
            copy.loggedTime < $0.loggedTime && $0.version.epoch < copy.version.epoch
                && slots(of: $0).overlaps(slots(of: copy))
        }
    }

    private func slots(of copy: TabletCopy) -> Range<Int> { copy.slots(initialCount: initialShardCount) }

    // MARK: Outdated replicas

    /// `lost` are the copies without later writes, and `shared` the later replicas' tablets with their `sharedTime`.
    private func findOutdatedCopies(
        in survey: NodeSurvey,
        _ lost: [TabletCopy],
        _ shared: [TabletCopy]
    ) -> Set<TabletCopy> {
        let overtaken = Set(survey.replicas.keys.filter { isOvertaken($0, on: survey.node) })
        let current = Set(survey.replicas.keys.filter { survey.conflicts[$0] != nil || !includes($0, on: survey.node) })
        return Set(
            (survey.copies ?? []).filter { copy in
                if let holder = survey.replicas.filter({ $0.value.holds(copy) }).keys.min() {
                    if overtaken.contains(holder) { return true }
                    if current.contains(holder) { return false }
                }
                // The shard may have moved on, and its former group may be idle or removed.
                let (own, stage) = (slots(of: copy), copy.version.stage)
                return lost.contains { $0.version.stage > stage && own.clamped(to: slots(of: $0)) == own }
                    || shared.contains {
                        $0.version.stage >= stage && $0.loggedTime >= copy.loggedTime && slots(of: $0).overlaps(own)
                    }
            }
        )
    }

    /// Whether another replica has all writes of a node's replica and more, or has more of the lost or shared history.
    private func isOvertaken(_ group: GroupID, on node: NodeID) -> Bool {
        guard let survey = surveys[node], let replica = survey.replicas[group] else { return false }
        let (lost, later) = intact[group] ?? ([], [])
        return lost.contains { replica.end.milliseconds < $0.end.milliseconds }
            || later.contains { other in
                switch replica.kinship(with: other) {
                // The later history of group 0 may have removed the nodes with the lost writes.
                case .behind where group != .controller: true
                case .diverged where survey.conflicts[group] != nil: false
                case .behind, .diverged, .other: replica.end.milliseconds < sharedTime(of: other)
                }
            }
    }

    /// The time through which a replica with later writes is known to have the shared history.
    private func sharedTime(of replica: ReplicaSurvey) -> UInt64 {
        // The later history begins with a new term.
        replica.termStarts.previousTimes.filter { $0 <= end }.max() ?? 0
    }

    // MARK: Choosing

    /// Whether a copy has writes of the later history, or a node has reached a point in it.
    func isMixed(_ standby: SettledStandby?) -> Bool {
        surveys.contains { node, survey in survey.copies?.allSatisfy { includes((node, $0)) } == false }
            || standby?.point?.milliseconds ?? 0 > standby.flatMap(point) ?? 0
    }

    /// The newest recovery point that a node has reached in the lost history, in milliseconds since 1970.
    func point(of standby: SettledStandby) -> UInt64? {
        standby.ownPoints.filter { nodes.contains($0.key) || $0.value.milliseconds <= end }.map(\.value.milliseconds)
            .max()
    }

    /// Those of a group's replicas that have most of the lost history, and no later writes.
    ///
    /// Terms do not help, because an election in the later history gives a replica a new term without a write.
    /// The result is empty if a replica with later writes has overtaken the others.
    func newest(of group: GroupID, among replicas: [LocatedReplica]) -> [LocatedReplica] {
        replicas.filter { $0.survey.isIntact && includes(group, on: $0.node) && !isOvertaken(group, on: $0.node) }
    }

    private func isOutdated(_ located: LocatedCopy) -> Bool {
        outdatedCopies[located.node]?.contains(located.copy) == true
    }

    /// Orders the copies that share a slot: outdated copies, then those of the later history, then those of the lost one.
    func isWorse(_ one: LocatedCopy, than other: LocatedCopy) -> Bool {
        func rank(_ located: LocatedCopy) -> (Int, ShardStage, UInt64, TabletCopy.Version) {
            let (copy, version) = (located.copy, located.copy.version)
            let history = isOutdated(located) ? 0 : includes(located) ? 2 : 1
            return (history, version.stage, copy.loggedTime, version)
        }
        return rank(one) < rank(other)
    }

    /// The cuts that shards need if their only copies are parts into which the later history has split them.
    func cuts(missingFrom ranges: ShardRanges, for located: [LocatedCopy]) -> [Int] {
        let copies = located.filter { !isOutdated($0) }
        let uncovered = ranges.shards.filter { shard in !copies.contains { $0.copy.covers(shard, among: ranges) } }
        let starts = Set(copies.filter { !includes($0) }.compactMap(\.copy.markedSlots?.lowerBound)).ordered()
        return uncovered.flatMap { shard in starts.filter(ranges.slots(of: shard).dropFirst().contains) }
    }
}

extension ReplicaSurvey {
    /// Describes some tablets as copies with the given time.
    fileprivate func copies(at time: UInt64, where matches: (Tablet) -> Bool) -> [TabletCopy] {
        tablets.filter { matches($0.value) }.map { shard, tablet in
            let version = TabletCopy.Version(epoch: tablet.epoch, isFrozen: tablet.isFrozen)
            return TabletCopy(shard: shard, version: version, markedSlots: tablet.slots, loggedTime: time)
        }
    }
}
