package import KVBase

/// The commands that remove expired rows, split into entries that are quick to apply.
///
/// A *cost* estimates the work of applying, in bytes of ordinary commands.
package struct Removals: Sendable {
    /// A hash whose expired fields are purged.
    package struct Hash: Sendable {
        package let shard: ShardID
        let rowKey: [UInt8]
        let version: UInt64
        /// Whether the previous purge of this hash changed nothing.
        package let isStuck: Bool
    }

    package struct Batch: Sendable {
        package var entry = EntryBuilder()
        package var hashes: [Hash] = []
        package var cost = 0
    }

    package static let batchCostMax = 32 << 10
    /// How many units of removal cost count as one lookup in the budget of the search for expired rows.
    ///
    /// Long keys cost more to remove, so they use up that budget sooner.
    static let costPerWork = 64
    static let purgeCost = 128
    /// The number of purge commands to log together for a hash that still has expired fields after a purge.
    static let purgesMax = 8

    package private(set) var batches: [Batch] = []
    package private(set) var cost = 0

    package init() {}

    mutating func add(_ hash: Hash? = nil, extraCost: Int = 0, _ append: (inout EntryBuilder) -> Void) {
        if batches.last?.cost ?? .max >= Self.batchCostMax { batches.append(Batch()) }
        let last = batches.count - 1
        let before = batches[last].entry.size
        append(&batches[last].entry)
        if let hash { batches[last].hashes.append(hash) }
        let added = batches[last].entry.size - before + extraCost
        batches[last].cost += added
        cost += added
    }
}
