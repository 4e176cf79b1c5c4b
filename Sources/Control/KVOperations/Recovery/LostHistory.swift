import KVBase
import KVRequests

/// Tells the writes that a main site has lost from those that it took afterwards, so that a takeover keeps the former.
///
/// The two histories reuse terms, indexes, epochs and ids. Only their logged times differ: the lost history's are
/// earlier, if the clocks are right. See docs/design/recovery-point.md.
struct LostHistory {
    /// The nodes with a conflict, in ascending order.
    let nodes: [NodeID]
    /// A write after this logged time is part of the later history, unless it is in a replica with a conflict.
    private let end: UInt64
    private let surveys: [NodeID: NodeSurvey]
    /// For each group, the time through which a replica of the later history is known to have all earlier writes too.
    private var sharedTimes: [GroupID: UInt64] = [:]
    /// Each node's copies that stopped before the two histories parted, and so have no lost write.
    private var outdatedCopies: [NodeID: Set<TabletCopy>] = [:]

    /// Fails if no standby replica has a conflict.
    init?(_ surveys: [NodeSurvey]) {
        guard let forkTime = surveys.flatMap(\.conflicts.values).min() else { return nil }
        nodes = surveys.filter { !$0.conflicts.isEmpty }.map(\.node)
        end = max(forkTime, 1) - 1
        self.surveys = Dictionary(surveys.map { ($0.node, $0) }) { first, _ in first }
        for survey in surveys {
            for (group, replica) in survey.replicas where replica.isIntact && !includes(group, on: survey.node) {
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

    /// Whether a node's replica has no later writes.
    private func includes(_ group: GroupID, on node: NodeID) -> Bool {
        guard let survey = surveys[node], let replica = survey.replicas[group] else { return false }
        return replica.end.milliseconds <= end || survey.conflicts[group] != nil
    }

    /// Whether a copy has no later writes.
    func includes(_ located: LocatedCopy) -> Bool {
        let (node, copy) = located
        guard copy.loggedTime > end, let survey = surveys[node] else { return true }
        return survey.conflicts.keys.compactMap { survey.replicas[$0] }.contains {
            $0.tablets[copy.shard]?.epoch == copy.version.epoch && copy.loggedTime <= $0.end.milliseconds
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
        let lost = replicas.filter { $0.survey.isIntact && includes(group, on: $0.node) }
        let time = lost.map(\.survey.end.milliseconds).reduce(sharedTimes[group] ?? 0, max)
        return lost.filter { $0.survey.end.milliseconds == time }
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
