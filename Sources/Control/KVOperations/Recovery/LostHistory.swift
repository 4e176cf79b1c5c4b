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

    /// Fails if no standby replica has a conflict.
    init?(_ surveys: [NodeSurvey]) {
        guard let forkTime = surveys.flatMap(\.conflicts.values).min() else { return nil }
        nodes = surveys.filter { !$0.conflicts.isEmpty }.map(\.node)
        // The clocks of the returned main site may be behind.
        let conflicting = surveys.flatMap { survey in survey.conflicts.keys.compactMap { survey.replicas[$0] } }
        end = conflicting.reduce(max(forkTime, 1) - 1) { max($0, $1.end.milliseconds) }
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
    func newest(of replicas: [LocatedReplica]) -> [LocatedReplica] {
        let intact = replicas.filter(\.survey.isIntact)
        let time = intact.map(\.survey.end.milliseconds).filter { $0 <= end }.max()
        return intact.filter { $0.survey.end.milliseconds == time }
    }

    /// Orders the copies that share a slot; any copy of the lost history is better than one of the later history.
    func isWorse(_ one: TabletCopy, than other: TabletCopy) -> Bool {
        func rank(_ copy: TabletCopy) -> (Int, Epoch, Int, UInt64, TabletCopy.Version) {
            (includes(copy) ? 1 : 0, copy.version.epoch, copy.version.isFrozen ? 0 : 1, copy.loggedTime, copy.version)
        }
        return rank(one) < rank(other)
    }

    /// The cuts that shards need if their only copies are parts into which the later history has split them.
    func cuts(missingFrom ranges: ShardRanges, for copies: [TabletCopy]) -> [Int] {
        let uncovered = ranges.shards.filter { shard in !copies.contains { $0.covers(shard, among: ranges) } }
        let starts = Set(copies.filter { !includes($0) }.compactMap(\.markedSlots?.lowerBound)).ordered()
        return uncovered.flatMap { shard in starts.filter(ranges.slots(of: shard).dropFirst().contains) }
    }
}
