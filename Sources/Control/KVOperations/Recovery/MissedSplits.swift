import KVBase
import KVController
import KVReplication
import KVShard
import KVStorage

/// Finds the splits that the survivors' tablets and logs have, but that their log of group 0 lacks.
///
/// A split cannot be undone, so a recovery must add these splits to group 0.
struct MissedSplits {
    /// The slots of each shard that a tablet or an entry shows as a half of a split.
    private var halves: [(shard: ShardID, slots: Range<Int>)] = []
    /// The highest epoch that a tablet or an entry gives each shard.
    private var epochs: [ShardID: Epoch] = [:]

    init(halves: [(shard: ShardID, slots: Range<Int>)]) { self.halves = halves }

    /// Reads the tablets' marks and the unapplied entries of these data groups.
    init(_ groups: [GroupReplica], _ log: NodeLog) throws {
        for group in groups {
            for hosted in group.tablets {
                note(hosted.presentEpoch, of: hosted.shard)
                if let slots = hosted.tablet.mark.slots { halves.append((hosted.shard, slots)) }
            }
            try log.forEachEntry(group.id, from: max(group.appliedIndex + 1, group.firstIndex)) { entry in
                guard entry.kind == .commands, let order = ShardOrderEntry(entry.payload) else { return true }
                note(order.epoch, of: order.shard)
                if let split = entry.split { halves.append((split.upper, split.upperSlots)) }
                return true
            }
        }
    }

    private mutating func note(_ epoch: Epoch, of shard: ShardID) { epochs[shard] = max(epochs[shard] ?? epoch, epoch) }

    /// The minimum number of shards that a map needs in order to include every shard in `halves`.
    var shardCountMin: Int { halves.map { Int($0.shard.rawValue) + 1 }.max() ?? 0 }

    /// The split that follows those of `ranges`; nil if it is not planned and no tablet shows it.
    private func split(after ranges: ShardRanges, planned: ShardSplit?) -> ShardSplit? {
        planned
            ?? halves.first { $0.shard.rawValue == ranges.count }.flatMap { ranges.nextSplit(at: $0.slots.lowerBound) }
    }

    /// A split that stands in for an unknown one, so that the later halves keep their numbers.
    ///
    /// No survivor has the unknown split's upper half, so any cut will do. The best one is the end of a narrowed tablet.
    /// The next best is in the middle of a shard that no survivor has split.
    private func substitute(after ranges: ShardRanges) -> ShardSplit? {
        let later = halves.filter { $0.shard.rawValue > ranges.count }.map(\.slots.lowerBound)
        let unsplit = ranges.shards.map(ranges.slots).filter { whole in
            !halves.contains { $0.slots.overlaps(whole) && $0.slots.clamped(to: whole) != whole }
        }
        let middles = unsplit.ordered { $0.count > $1.count }.map { $0.lowerBound + $0.count / 2 }
        let cuts = halves.map(\.slots.upperBound).ordered() + middles + (1..<Slot.count)
        return cuts.first { !later.contains($0) && ranges.nextSplit(at: $0) != nil }.flatMap(ranges.nextSplit)
    }

    /// The oldest split that `ranges` lacks, and of which only the lower half survives.
    private func splitOfLowerHalf(after ranges: ShardRanges) -> ShardSplit? {
        let narrowed = halves.filter { shard, slots in
            let whole = ranges.slots(of: shard)
            return slots.lowerBound == whole.lowerBound && slots.upperBound < whole.upperBound
        }
        return narrowed.map(\.slots.upperBound).max().flatMap(ranges.nextSplit)
    }

    /// The cuts that `state` lacks, oldest first; nil if one of them is unknown, and may not be substituted.
    func cuts(missingFrom state: ControllerState, maySubstitute: Bool) -> [Int]? {
        guard var ranges = state.shardMap?.ranges else { return nil }
        var cuts: [Int] = []
        while ranges.count < shardCountMin {
            let known = split(after: ranges, planned: cuts.isEmpty ? state.plannedSplit : nil)
            guard let next = known ?? (maySubstitute ? substitute(after: ranges) : nil) else { return nil }
            _ = ranges.split(at: next.cut)
            cuts.append(next.cut)
        }
        while maySubstitute, let next = splitOfLowerHalf(after: ranges) {
            _ = ranges.split(at: next.cut)
            cuts.append(next.cut)
        }
        return cuts
    }

    /// Applies the missed splits to `state`, and returns the commands to log; nil if `state` lacks more than splits.
    ///
    /// The commands plan the last split but do not finish it, because its entry in the data group may not be committed.
    /// That group's leader finishes the split.
    func catchUp(_ state: inout ControllerState) -> [ControllerCommand]? {
        var (commands, changed) = ([ControllerCommand](), Set<ShardID>())
        while let ranges = state.shardMap?.ranges, ranges.count < shardCountMin || state.plannedSplit != nil {
            guard let split = split(after: ranges, planned: state.plannedSplit) else { return nil }
            let steps: [ControllerCommand] = [
                .levelRaised(FeatureLevel.floor), .splitPlanned(split.shard, cut: split.cut),
                .shardSplit(cut: split.cut),
            ]
            for step in steps {
                let outcome = state.apply(step)
                if case .refused = outcome { return nil }
                if outcome == .applied { commands.append(step) }
            }
            changed.formUnion([split.shard, split.upper])
        }
        guard let map = state.shardMap else { return halves.isEmpty ? [] : nil }
        let hasAllSplits = halves.allSatisfy { map.slots(of: $0.shard).upperBound <= $0.slots.upperBound }
        let lacksMove = changed.contains { epochs[$0, default: Epoch(0)] > map.owner(of: $0).epoch }
        return hasAllSplits && !lacksMove ? commands.dropLast() : nil
    }
}
