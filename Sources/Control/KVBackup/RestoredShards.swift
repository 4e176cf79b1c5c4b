package import KVBase
import KVShard
package import KVStorage

/// The ranges and numbers of a restored cluster's shards.
///
/// A restore point may include one group's split but not an earlier split in another group, which leaves a gap in the
/// shard numbers. A cluster cannot have such gaps, so the later shards get lower numbers.
package struct RestoredShards {
    package static let fault = "the shards do not cover each slot exactly once"

    package let ranges: ShardRanges
    /// The new number of each shard, by its number in the old cluster.
    private let numbers: [UInt32: ShardID]

    /// Takes the slots of each shard; nil unless splitting `initialCount` shards can produce exactly these ranges.
    package init?(initialCount: Int, _ slots: [UInt32: Range<Int>?]) {
        let shards = slots.ordered { $0.key < $1.key }
        let cuts = shards.filter { $0.key >= initialCount }.compactMap { $0.value?.lowerBound }
        guard let ranges = ShardRanges(initialCount: initialCount, cuts: cuts),
            shards.elementsEqual(ranges.shards, by: { $0.value == ranges.slots(of: $1) })
        else { return nil }
        self.ranges = ranges
        numbers = Dictionary(uniqueKeysWithValues: zip(shards.map(\.key), ranges.shards))
    }

    /// The number that a shard of the old cluster gets.
    package func number(of shard: UInt32) -> ShardID { numbers[shard] ?? ShardID(shard) }

    /// The writes that move shard 0's decision rows to the shards' new numbers; nil if no number changes.
    package func renumberingDecisions(in coordinator: Tablet) throws(StorageError) -> WriteBatch? {
        let changed = numbers.filter { $0 != $1.rawValue }.ordered { $0.key < $1.key }
        guard !changed.isEmpty else { return nil }
        var batch = WriteBatch()
        for (old, new) in changed {
            let (from, to) = (RoundRows.decision(for: ShardID(old)), RoundRows.decision(for: new))
            if let row = try coordinator.get(from) { batch.put(to, row) } else { batch.delete(to) }
            if old >= ranges.count { batch.delete(from) }
        }
        return batch
    }
}
