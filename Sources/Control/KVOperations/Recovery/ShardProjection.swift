import KVBase
import KVController
import KVRequests
import KVShard

/// Predicts the tablets that one replica of each group will have after its log, and where each log must end.
///
/// Every surviving log is a different prefix of the past, so a step of a move may lack the step that it relies on.
/// A log ends before an *adopt* whose frozen tablet will never be on the same node. It also ends before a *release*
/// that would delete the last copy of a shard.
struct ShardProjection {
    private struct Copy: Hashable {
        let group: GroupID
        let shard: ShardID
        let epoch: Epoch
    }

    private(set) var tablets: [GroupID: [ShardID: ReplicaSurvey.Tablet]]
    private(set) var ends: [GroupID: LogEnd] = [:]
    /// The shards that a group has yet to adopt.
    private var adopted: Set<ShardID> = []
    /// Every frozen tablet so far; a release waits until the local replica of the new group has adopted the tablet.
    private var frozen: [Copy: ReplicaSurvey.Tablet] = [:]
    /// The upper halves that a group will cut from an old tablet, when it repeats a split.
    private var repeated: Set<Copy> = []
    private let replicas: [GroupID: LocatedReplica]
    private let guardsLastCopies: Bool

    /// `guardsLastCopies` must be false if `replicas` lacks groups that survive elsewhere.
    init(_ replicas: [GroupID: LocatedReplica], guardsLastCopies: Bool = true) {
        (self.replicas, self.guardsLastCopies) = (replicas, guardsLastCopies)
        tablets = replicas.mapValues(\.survey.tablets)
        for (group, own) in tablets {
            for (shard, tablet) in own where tablet.isFrozen && !tablet.isReleased {
                frozen[Copy(group: group, shard: shard, epoch: tablet.epoch)] = tablet
            }
        }
        var pending = replicas.mapValues { $0.survey.orders[...] }
        var hasAdvanced = true
        while exchange(&hasAdvanced, with: false) {
            for group in pending.keys.ordered() {
                while let order = pending[group]?.first, play(order.entry, in: group) {
                    pending[group]?.removeFirst()
                    hasAdvanced = true
                }
            }
        }
        for (group, replica) in replicas { ends[group] = pending[group]?.first?.before ?? replica.survey.end }
    }

    /// Follows the rules of `ShardStateMachine.obey`; returns false if the order must wait for another group.
    private mutating func play(_ entry: ShardOrderEntry, in group: GroupID) -> Bool {
        let (shard, epoch) = (entry.shard, entry.epoch)
        if case .adopt(let source, _, _) = entry.order, tablets[group]?[shard]?.epoch ?? Epoch(0) < epoch {
            guard replicas[source]?.node == replicas[group]?.node,
                let copy = frozen[Copy(group: source, shard: shard, epoch: epoch)]
            else { return false }
            tablets[group]?[shard] = ReplicaSurvey.Tablet(epoch: epoch, slots: copy.slots)
            adopted.insert(shard)
        }
        guard var tablet = tablets[group]?[shard], !tablet.isReleased else { return true }
        switch entry.order {
        case .freeze where !tablet.isFrozen && epoch > tablet.epoch:
            (tablet.epoch, tablet.isFrozen) = (epoch, true)
            frozen[Copy(group: group, shard: shard, epoch: epoch)] = tablet
        case .resume(let since) where epoch > tablet.epoch && tablet.epoch >= since:
            (tablet.epoch, tablet.isFrozen) = (epoch, false)
        case .release where tablet.isFrozen && epoch == tablet.epoch:
            guard !guardsLastCopies || holder(of: shard)?.group != group else { return false }
            tablet.isReleased = true
        case .split(let split, let isRepeat) where epoch > tablet.epoch && (isRepeat || !tablet.isFrozen):
            divide(split, in: group, under: epoch)
            return true
        default: break
        }
        tablets[group]?[shard] = tablet
        return true
    }

    private mutating func divide(_ split: ShardSplit, in group: GroupID, under epoch: Epoch) {
        tablets[group]?[split.shard] = ReplicaSurvey.Tablet(epoch: epoch, slots: split.lowerSlots)
        guard tablets[group]?[split.upper] == nil else { return }
        tablets[group]?[split.upper] = ReplicaSurvey.Tablet(epoch: epoch, slots: split.upperSlots)
    }

    /// The group with the newest data of a shard.
    ///
    /// At equal epochs, the half of a repeated split is the oldest, and the adopted tablet is newer than the frozen one.
    private func holder(of shard: ShardID) -> (group: GroupID, tablet: ReplicaSurvey.Tablet)? {
        func rank(_ group: GroupID, _ tablet: ReplicaSurvey.Tablet) -> (Epoch, Int, GroupID) {
            let isRepeated = repeated.contains(Copy(group: group, shard: shard, epoch: tablet.epoch))
            return (tablet.epoch, isRepeated ? 0 : tablet.isFrozen ? 1 : 2, group)
        }
        return tablets.compactMap { group, own in
            own[shard].flatMap { $0.isReleased ? nil : (group: group, tablet: $0) }
        }
        .max { rank($0.group, $0.tablet) < rank($1.group, $1.tablet) }
    }

    /// The slots of each tablet that a split has narrowed.
    var halves: [(shard: ShardID, slots: Range<Int>)] {
        tablets.values.flatMap { own in own.compactMap { shard, tablet in tablet.slots.map { (shard, $0) } } }
    }

    /// The newest version of a shard's slots that a log leads to; it may be in a tablet from before a split.
    func version(of shard: ShardID, among ranges: ShardRanges) -> TabletCopy.Version? {
        tablets.flatMap { group, own in
            own.filter { !$0.value.isReleased }.map { held, tablet in
                let version = TabletCopy.Version(
                    epoch: tablet.epoch,
                    isFrozen: tablet.isFrozen,
                    term: ends[group]?.term ?? 0,
                    index: ends[group]?.index ?? 0
                )
                return TabletCopy(shard: held, version: version, markedSlots: tablet.slots)
            }
        }.filter { $0.covers(shard, among: ranges) }.map(\.version).max()
    }

    /// The highest epoch of any tablet of a shard, released or not.
    func epoch(of shard: ShardID) -> Epoch { tablets.values.compactMap { $0[shard]?.epoch }.max() ?? Epoch(0) }

    /// Adds to `layout` what makes the shard map of `state` agree with the tablets, and returns the shards that no
    /// group can serve.
    ///
    /// `state` must have no moves, and must know all splits.
    func assignShards(of state: ControllerState, in layout: inout RecoveredLayout) -> [ShardID] {
        guard let map = state.shardMap else { return [] }
        var repaired = self
        for split in map.ranges.splits { repaired.repeatIfMissed(split, of: state, in: &layout) }
        var missing: [ShardID] = []
        for shard in map.ranges.shards {
            guard let (group, tablet) = repaired.holder(of: shard), map.ranges.matches(tablet.slots, of: shard) else {
                missing.append(shard)
                continue
            }
            let (owner, heldEpoch) = (map.owner(of: shard), tablets[group]?[shard]?.epoch)
            // A released tablet counts too, because its group would never adopt the shard under a lower epoch.
            let isAhead = repaired.epoch(of: shard) > owner.epoch || (tablet.isFrozen && tablet.epoch == owner.epoch)
            let arrival = state.arrivals[shard]?.epoch ?? Epoch(0)
            let lacksArrival = arrival > heldEpoch ?? Epoch(0)
            // The shard has left and returned in moves that group 0 lacks; only an arrival lets the copy be released.
            let hasStrayCopy = repaired.repeated.union(frozen.keys).contains {
                $0.shard == shard && $0.group != group && $0.epoch > arrival
            }
            // A new arrival also keeps the source from releasing a shard before the owner has adopted it.
            guard group != owner.group || isAhead || lacksArrival || hasStrayCopy || adopted.contains(shard) else {
                continue
            }
            let next = max(epoch(of: shard), owner.epoch).next
            layout.owners[shard] = RecoveredLayout.Owner(group, epoch: next, heldEpoch: heldEpoch)
        }
        return missing
    }

    /// Follows `ControllerState.course`, by which a group repeats a split that group 0 records for it.
    private mutating func repeatIfMissed(
        _ split: ShardSplit,
        of state: ControllerState,
        in layout: inout RecoveredLayout
    ) {
        guard let first = state.firstOwner(of: split.upper), let (group, tablet) = holder(of: split.shard) else {
            return
        }
        if tablet.epoch < first.epoch {
            if group != first.group { layout.repeatedSplits[split.upper] = group }
            divide(split, in: group, under: first.epoch)
            repeated.insert(Copy(group: group, shard: split.upper, epoch: first.epoch))
        } else if let old = tablets[first.group]?[split.shard], !old.isReleased, old.epoch < first.epoch {
            // The lower half has moved on, and its former group still has the whole shard.
            let arrival = state.arrivals[split.shard]?.epoch ?? Epoch(0)
            if arrival <= old.epoch || arrival >= first.epoch { divide(split, in: first.group, under: first.epoch) }
        }
    }
}
