import KVBase
import KVRequests

/// Tells the writes that a main site has lost from those that it took afterwards, so that a takeover keeps the former.
///
/// The two histories reuse terms, indexes, epochs and ids. Only their logged times differ: the lost history's are
/// earlier, if the clocks are right. See docs/design/recovery-point.md.
struct LostHistory {
    /// The nodes with a conflict, in ascending order.
    let nodes: [NodeID]
    /// A write after this logged time is part of the later history.
    private let end: UInt64
    private let conflicting: [ReplicaSurvey]
    private let surveys: [NodeID: NodeSurvey]
    /// For each group, the time through which a replica of the later history is known to have all earlier writes too.
    private var sharedTimes: [GroupID: UInt64] = [:]
    /// Each node's copies that another replica of their group has overtaken, so that they have no write of their own.
    private var outdatedCopies: [NodeID: Set<TabletCopy>] = [:]

    /// Fails if no standby replica has a conflict.
    init?(_ surveys: [NodeSurvey]) {
        guard let forkTime = surveys.flatMap(\.conflicts.values).min() else { return nil }
        nodes = surveys.filter { !$0.conflicts.isEmpty }.map(\.node)
        conflicting = surveys.flatMap { survey in survey.conflicts.keys.compactMap { survey.replicas[$0] } }
        // The clocks of the returned main site may be behind.
        end = conflicting.reduce(max(forkTime, 1) - 1) { max($0, $1.end.milliseconds) }
        self.surveys = Dictionary(surveys.map { ($0.node, $0) }) { first, _ in first }
        for survey in surveys {
            for (group, replica) in survey.replicas where replica.isIntact && !includes(group, on: survey.node) {
                // The later history begins with a new term.
                let times = survey.termEnds[group, default: []].filter { $0 <= end }
                sharedTimes[group] = times.reduce(sharedTimes[group] ?? 0, max)
            }
        }
        sharedTimes.merge(inheritedTimes(in: surveys), uniquingKeysWith: max)
        for survey in surveys { outdatedCopies[survey.node] = findOutdatedCopies(in: survey) }
    }

    /// A group with only one replica may have been removed, so it takes the shared time of the groups that have its shards.
    private func inheritedTimes(in surveys: [NodeSurvey]) -> [GroupID: UInt64] {
        let replicas = surveys.flatMap(\.replicas)
        let conflicts = Set(surveys.flatMap(\.conflicts.keys))
        var times: [GroupID: UInt64] = [:]
        for (group, lone) in replicas
        where !conflicts.contains(group) && replicas.count(where: { $0.key == group }) == 1 {
            let heirs = replicas.filter { _, heir in
                lone.tablets.contains { heir.tablets[$0.key]?.epoch ?? Epoch(0) > $0.value.epoch }
            }
            times[group] = heirs.compactMap { sharedTimes[$0.key] }.max()
        }
        return times
    }

    private func findOutdatedCopies(in survey: NodeSurvey) -> Set<TabletCopy> {
        let behind = survey.replicas.filter { $0.value.end.milliseconds < sharedTimes[$0.key] ?? 0 }
        let time = behind.keys.compactMap { sharedTimes[$0] }.max() ?? 0
        // The replica that is ahead may have passed a shard on to another group.
        let overtaken = survey.replicas.filter {
            behind[$0.key] != nil || $0.value.end.milliseconds < lostTime(of: $0.key)
        }
        let current = Set(survey.replicas.filter { overtaken[$0.key] == nil }.values.flatMap(\.tablets.keys))
        return Set(
            (survey.copies ?? []).filter { copy in
                !current.contains(copy.shard)
                    && (copy.loggedTime < time || overtaken.values.contains { $0.holds(copy) })
            }
        )
    }

    /// The time of a group's last write in any intact replica without later writes.
    private func lostTime(of group: GroupID) -> UInt64 {
        surveys.values.reduce(0) { time, survey in
            guard let replica = survey.replicas[group], replica.isIntact, includes(group, on: survey.node) else {
                return time
            }
            return max(time, replica.end.milliseconds)
        }
    }

    /// Whether a node's replica has no later writes.
    private func includes(_ group: GroupID, on node: NodeID) -> Bool {
        surveys[node]?.replicas[group].map { $0.end.milliseconds <= end && !isBackdated($0) } == true
    }

    /// Whether a copy has no later writes.
    func includes(_ located: LocatedCopy) -> Bool {
        located.copy.loggedTime <= end
            && surveys[located.node]?.replicas.values.contains { $0.holds(located.copy) && isBackdated($0) } != true
    }

    /// Whether a replica has moved or split a shard at a time when the lost history still served that shard unchanged.
    ///
    /// That happens only in a later history whose clocks are behind.
    private func isBackdated(_ replica: ReplicaSurvey) -> Bool {
        conflicting.contains { lost in
            replica.end.milliseconds < lost.end.milliseconds
                && lost.tablets.contains { shard, tablet in
                    !tablet.isFrozen && !tablet.isReleased && replica.tablets[shard]?.epoch ?? Epoch(0) > tablet.epoch
                }
        }
    }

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
    /// The result is empty if a replica with later writes has all that the others have.
    func newest(of group: GroupID, among replicas: [LocatedReplica]) -> [LocatedReplica] {
        let time = max(lostTime(of: group), sharedTimes[group] ?? 0)
        return replicas.filter {
            $0.survey.isIntact && includes(group, on: $0.node) && $0.survey.end.milliseconds == time
        }
    }

    private func isOutdated(_ located: LocatedCopy) -> Bool {
        outdatedCopies[located.node]?.contains(located.copy) == true
    }

    /// Orders the copies that share a slot: outdated copies, then those of the later history, then those of the lost one.
    func isWorse(_ one: LocatedCopy, than other: LocatedCopy) -> Bool {
        func rank(_ located: LocatedCopy) -> (Int, Epoch, Int, UInt64, TabletCopy.Version) {
            let (copy, version) = (located.copy, located.copy.version)
            let history = isOutdated(located) ? 0 : includes(located) ? 2 : 1
            return (history, version.epoch, version.isFrozen ? 0 : 1, copy.loggedTime, version)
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
