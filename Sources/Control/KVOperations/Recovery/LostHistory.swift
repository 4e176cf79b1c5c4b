import KVBase
import KVRequests

/// Tells the writes that a main site has lost from those that it took afterwards, so that a takeover keeps the former.
///
/// The two histories reuse terms, indexes, epochs and ids. Only their logged times differ: all of the lost history's
/// are earlier. See docs/design/recovery-point.md.
struct LostHistory {
    /// The nodes with a conflict, in ascending order.
    let nodes: [NodeID]
    /// The oldest recovery point of these nodes, in milliseconds since 1970; nil if none has one.
    let point: UInt64?
    /// Whether a copy has writes of the later history, or other nodes have gone on to a much later point.
    let isMixed: Bool
    /// A write after this logged time counts as part of the later history.
    private let end: UInt64

    /// Fails if no standby replica has a conflict.
    init?(_ survivors: Survivors, _ standby: SettledStandby?) {
        nodes = survivors.nodes { !$0.conflicts.isEmpty }
        guard !nodes.isEmpty else { return nil }
        point = nodes.compactMap { standby?.ownPoints[$0]?.milliseconds }.min()
        let bound = point.map { $0 + StandbyBoard.usualLagMillisecondsMax } ?? 0
        let conflicting = survivors.surveys.flatMap { survey in survey.conflicts.compactMap { survey.replicas[$0] } }
        // A replica that no leader has checked may be of the lost history too. It has stopped at the horizon.
        let end = conflicting.reduce(min(standby?.horizon ?? 0, bound)) { max($0, $1.end.milliseconds) }
        self.end = end
        isMixed =
            survivors.surveys.contains { $0.copies?.contains { $0.loggedTime > end } == true }
            || (point != nil && standby?.point?.milliseconds ?? 0 > bound)
    }

    func includes(_ copy: TabletCopy) -> Bool { copy.loggedTime <= end }

    /// The replicas from which a group may continue: those with a conflict, or else those without later writes.
    func candidates(of group: GroupID, among replicas: [LocatedReplica], _ survivors: Survivors) -> [LocatedReplica] {
        let holders = survivors.nodes { $0.conflicts.contains(group) }
        return replicas.filter { holders.isEmpty ? $0.survey.end.milliseconds <= end : holders.contains($0.node) }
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
