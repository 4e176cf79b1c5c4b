package import KVBase

/// The commands that remove expired rows or evict keys, split into entries that are quick to apply.
///
/// A removal's *cost* estimates the work needed to apply it. The cost is expressed as the number of bytes of ordinary
/// commands that would take the same work.
package struct Removals: Sendable {
    /// A hash whose expired fields are purged.
    package struct Hash: Sendable {
        package let shard: ShardID
        /// The shard's epoch when the hash was found.
        ///
        /// If the epoch has changed, the hash is not rechecked, because a split may have given it to the other half.
        /// The new expiry searches find it again.
        let epoch: Epoch
        let rowKey: [UInt8]
        let version: UInt64
        /// Whether the previous purge of this hash changed nothing.
        package let isStuck: Bool
    }

    package struct Batch: Sendable {
        package var entry = EntryBuilder()
        package var hashes: [Hash] = []
        package var cost = 0
        /// The size of the evicted keys.
        package var freedBytes: UInt64 = 0
    }

    package static let batchCostMax = 32 << 10
    /// The divisor that converts the cost of removals into the units of the expiry search's work budget.
    ///
    /// One unit of that budget corresponds to one lookup. Long keys cost more to remove, so they use up the budget
    /// sooner.
    static let costPerWork = 64
    static let purgeCost = 128
    /// The number of purge commands to log in one go if a single purge did not remove all of a hash's expired fields.
    static let purgesMax = 8

    package private(set) var batches: [Batch] = []
    package private(set) var cost = 0
    package private(set) var freedBytes: UInt64 = 0

    package init() {}

    mutating func add(
        _ hash: Hash? = nil,
        extraCost: Int = 0,
        freeing bytes: UInt64 = 0,
        _ append: (inout EntryBuilder) -> Void
    ) {
        if batches.last?.cost ?? .max >= Self.batchCostMax { batches.append(Batch()) }
        let last = batches.count - 1
        let before = batches[last].entry.size
        append(&batches[last].entry)
        if let hash { batches[last].hashes.append(hash) }
        let added = batches[last].entry.size - before + extraCost
        batches[last].cost += added
        batches[last].freedBytes += bytes
        cost += added
        freedBytes += bytes
    }
}
