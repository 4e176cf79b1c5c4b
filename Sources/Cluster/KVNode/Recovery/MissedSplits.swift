import KVBase
import KVController
import KVReplication
import KVShard
import KVStorage

/// Finds the splits that a stopped node's tablets and logs have, but that its log of group 0 lacks.
///
/// A split cannot be undone, so a recovery must add these splits to group 0.
struct MissedSplits {
    /// A half of a split, as a tablet or an entry shows it.
    struct Half {
        let shard: ShardID
        let slots: Range<Int>
        let epoch: Epoch
    }

    let halves: [Half]

    /// The least number of shards that a map must have to describe the halves.
    var shardCountMin: Int { halves.map { Int($0.shard.rawValue) + 1 }.max() ?? 0 }

    /// Applies the missed splits to `state`, and returns the commands to log; nil if more than splits is missing.
    ///
    /// The commands only plan the last split, because its entry may not be committed. The group's leader finishes it.
    func catchUp(_ state: inout ControllerState) -> [ControllerCommand]? {
        var (commands, changed) = ([ControllerCommand](), Set<ShardID>())
        while let ranges = state.shardMap?.ranges, ranges.count < shardCountMin || state.plannedSplit != nil {
            let seen = halves.first { $0.shard.rawValue == ranges.count }?.slots.lowerBound
            guard let split = state.plannedSplit ?? seen.flatMap(ranges.nextSplit(at:)) else { return nil }
            let level = max(state.featureLevel, UInt32(FeatureLevel.splits))
            let steps: [ControllerCommand] = [
                .levelRaised(level), .splitPlanned(split.shard, cut: split.cut), .shardSplit(cut: split.cut),
            ]
            for step in steps {
                let outcome = state.apply(step)
                if case .refused = outcome { return nil }
                if outcome == .applied { commands.append(step) }
            }
            changed.formUnion([split.shard, split.upper])
        }
        for half in halves {
            guard let map = state.shardMap, map.slots(of: half.shard).upperBound <= half.slots.upperBound,
                !changed.contains(half.shard) || half.epoch <= map.owner(of: half.shard).epoch
            else { return nil }
        }
        return commands.dropLast()
    }
}

extension MissedSplits {
    /// Reads the tablets' marks and the unapplied entries of these data groups.
    init(_ groups: [GroupReplica], _ log: NodeLog) throws {
        var halves: [Half] = []
        for group in groups {
            halves += group.tablets.compactMap { hosted in
                hosted.tablet.mark.slots.map { Half(shard: hosted.shard, slots: $0, epoch: hosted.presentEpoch) }
            }
            try log.forEachEntry(group.id, from: max(group.appliedIndex + 1, group.firstIndex)) { entry in
                if let split = entry.split, let epoch = ShardOrderEntry(entry.payload)?.epoch {
                    halves.append(Half(shard: split.upper, slots: split.upperSlots, epoch: epoch))
                }
                return true
            }
        }
        self.init(halves: halves)
    }
}
