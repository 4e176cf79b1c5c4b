import KVBase
import KVController
import KVReplication
import KVStorage

extension GroupReplica {
    /// The shards whose tablets hold the slots that `map` gives this group; nil while one of them is moving or
    /// splitting.
    ///
    /// The map may lack splits that the tablets have applied. A tablet that lacks a split of the map is accepted only
    /// if `isStale` is set, because that tablet's rows for the upper half are outdated.
    func shardsToBackUp(by map: ShardMap, isStale: Bool) -> [ShardID]? {
        let owned = map.shards(of: id).map(map.slots(of:))
        var (shards, taken, coveredCount) = ([ShardID](), [Range<Int>](), 0)
        for hosted in tablets where !hosted.isFrozen {
            let initial = ShardRanges.initialSlots(of: hosted.shard, among: map.ranges.initialCount)
            guard let slots = hosted.tablet.mark.slots ?? initial, owned.contains(where: slots.overlaps) else {
                continue
            }
            let shares = owned.map { $0.clamped(to: slots).count }
            // During a split, the two tablets overlap until the lower half has given up the upper half's slots.
            guard !taken.contains(where: slots.overlaps), isStale || shares.contains(slots.count) else { return nil }
            shards.append(hosted.shard)
            taken.append(slots)
            coveredCount += shares.reduce(0, +)
        }
        return !owned.isEmpty && coveredCount == owned.reduce(0) { $0 + $1.count } ? shards : nil
    }
}
