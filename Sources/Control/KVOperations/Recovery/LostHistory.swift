import KVBase
import KVRequests

/// Tells the writes that a main site has lost from those that it took afterwards, so that a takeover keeps the former.
///
/// The two histories reuse terms, indexes, epochs and ids. Only their logged times differ: all of the lost history's
/// are earlier. See docs/design/recovery-point.md.
struct LostHistory {
    /// The nodes with a conflict, in ascending order.
    let nodes: [NodeID]
    /// A write after this logged time is part of the later history.
    private let end: UInt64
    /// For each group, the time through which a replica of the later history is known to have all earlier writes too.
    private var sharedTimes: [GroupID: UInt64] = [:]
    /// Each node's copies that stopped before the two histories parted, and so have no lost write.
    private var outdatedCopies: [NodeID: Set<TabletCopy>] = [:]

    /// Fails if no standby replica has a conflict.
    init?(_ surveys: [NodeSurvey]) {
        guard let forkTime = surveys.flatMap(\.conflicts.values).min() else { return nil }
        nodes = surveys.filter { !$0.conflicts.isEmpty }.map(\.node)
        // The clocks of the returned main site may be behind.
        let conflicting = surveys.flatMap { survey in survey.conflicts.keys.compactMap { survey.replicas[$0] } }
        end = conflicting.reduce(max(forkTime, 1) - 1) { max($0, $1.end.milliseconds) }
        for survey in surveys {
            for (group, replica) in survey.replicas where replica.isIntact && replica.end.milliseconds > end {
                // The later history begins with a new term.
                let times = survey.termEnds[group, default: []].filter { $0 <= end }
                sharedTimes[group] = times.reduce(sharedTimes[group] ?? 0, max)
            }
        }
        for survey in surveys { outdatedCopies[survey.node] = findOutdatedCopies(in: survey) }
    }

    private func findOutdatedCopies(in survey: NodeSurvey) -> Set<TabletCopy> {
        let behind = survey.replicas.filter { $0.value.end.milliseconds < sharedTimes[$0.key] ?? 0 }
        let time = behind.keys.compactMap { sharedTimes[$0] }.max() ?? 0
        let current = Set(survey.replicas.filter { behind[$0.key] == nil }.values.flatMap(\.tablets.keys))
        return Set((survey.copies ?? []).filter { $0.loggedTime < time && !current.contains($0.shard) })
    }

    func includes(_ copy: TabletCopy) -> Bool { copy.loggedTime <= end }

    /// Whether a copy has writes of the later history, or a node has reached a point in it.
    func isMixed(in surveys: [NodeSurvey], _ standby: SettledStandby?) -> Bool {
        surveys.contains { $0.copies?.allSatisfy(includes) == false }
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
        let intact = replicas.filter(\.survey.isIntact)
        let time = intact.map(\.survey.end.milliseconds).filter { $0 <= end }.reduce(sharedTimes[group] ?? 0, max)
        return intact.filter { $0.survey.end.milliseconds == time }
    }

    private func isOutdated(_ located: LocatedCopy) -> Bool {
        outdatedCopies[located.node]?.contains(located.copy) == true
    }

    /// Orders the copies that share a slot: outdated copies, then those of the later history, then those of the lost one.
    func isWorse(_ one: LocatedCopy, than other: LocatedCopy) -> Bool {
        func rank(_ located: LocatedCopy) -> (Int, Epoch, Int, UInt64, TabletCopy.Version) {
            let (copy, version) = (located.copy, located.copy.version)
            let history = isOutdated(located) ? 0 : includes(copy) ? 2 : 1
            return (history, version.epoch, version.isFrozen ? 0 : 1, copy.loggedTime, version)
        }
        return rank(one) < rank(other)
    }

    /// The cuts that shards need if their only copies are parts into which the later history has split them.
    func cuts(missingFrom ranges: ShardRanges, for located: [LocatedCopy]) -> [Int] {
        let copies = located.filter { !isOutdated($0) }.map(\.copy)
        let uncovered = ranges.shards.filter { shard in !copies.contains { $0.covers(shard, among: ranges) } }
        let starts = Set(copies.filter { !includes($0) }.compactMap(\.markedSlots?.lowerBound)).ordered()
        return uncovered.flatMap { shard in starts.filter(ranges.slots(of: shard).dropFirst().contains) }
    }
}
