import KVBase
import KVShard
import KVStorage

/// The ranges and numbers of a restored cluster's shards.
///
/// A restore point may have one group's split, and lack another group's earlier one. A cluster's numbers have no gaps,
/// so the later shards then get lower numbers.
struct RestoredShards {
    static let fault = "the shards do not cover each slot exactly once"

    let ranges: ShardRanges
    /// The new number of each shard, by its number in the old cluster.
    private let numbers: [UInt32: ShardID]

    /// Takes the slots of each shard; nil unless splits of `initialCount` shards lead to exactly these.
    init?(initialCount: Int, _ slots: [UInt32: Range<Int>?]) {
        let shards = slots.ordered { $0.key < $1.key }
        let cuts = shards.filter { $0.key >= initialCount }.compactMap { $0.value?.lowerBound }
        guard let ranges = ShardRanges(initialCount: initialCount, cuts: cuts),
            shards.elementsEqual(ranges.shards, by: { $0.value == ranges.slots(of: $1) })
        else { return nil }
        self.ranges = ranges
        numbers = Dictionary(uniqueKeysWithValues: zip(shards.map(\.key), ranges.shards))
    }

    /// The number that a shard of the old cluster gets.
    func number(of shard: UInt32) -> ShardID { numbers[shard] ?? ShardID(shard) }

    /// The writes that file shard 0's decisions under the shards' new numbers; nil if no number changes.
    func renumberingDecisions(in coordinator: Tablet) throws(StorageError) -> WriteBatch? {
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
