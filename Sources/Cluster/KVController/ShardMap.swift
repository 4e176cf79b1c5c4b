package import KVBase

/// The group that owns each shard, and the epoch of that ownership.
///
/// A move gives a shard another group and a higher epoch. A split gives both halves a higher epoch in the same group.
package struct ShardMap: Sendable, Equatable {
    package struct Owner: Sendable, Equatable {
        /// The group that owns the shard; this is never group 0, the controller.
        package var group: GroupID
        /// Starts at 1 and increases with every split and every attempted move.
        package var epoch: Epoch

        package init(group: GroupID, epoch: Epoch) {
            self.group = group
            self.epoch = epoch
        }
    }

    /// The owner of each shard, by the shard's number; never empty.
    package private(set) var owners: [Owner]
    package private(set) var ranges: ShardRanges

    /// Validates the owners and creates a map; `cuts` has the first slot of each shard that a split has created.
    package init(owners: [Owner], cuts: [Int] = []) throws(ShardMapError) {
        guard let ranges = ShardRanges(initialCount: owners.count - cuts.count, cuts: cuts) else {
            throw cuts.isEmpty ? .badShardCount(owners.count) : .badCuts
        }
        self.ranges = ranges
        for (shard, owner) in owners.enumerated() {
            guard owner.group != .controller else { throw .ownedByController(ShardID(UInt32(shard))) }
            guard owner.epoch >= Epoch(1) else { throw .staleEpoch(ShardID(UInt32(shard)), owner.epoch) }
        }
        self.owners = owners
    }

    /// A new cluster's map, in which one group owns every shard under epoch 1.
    package init(shardCount: Int, group: GroupID) throws(ShardMapError) {
        guard (1...ShardMapFormat.shardsMax).contains(shardCount) else { throw .badShardCount(shardCount) }
        try self.init(owners: Array(repeating: Owner(group: group, epoch: Epoch(1)), count: shardCount))
    }

    package var shardCount: Int { owners.count }

    /// Which shard a slot belongs to.
    ///
    /// - Complexity: O(1).
    package func shard(of slot: Slot) -> ShardID { ranges.shard(of: slot) }

    /// The shard of a slot, and that shard's owner.
    ///
    /// Reading a map from a class property retains each of the map's arrays, so a loop over requests should copy the
    /// map to a local variable first.
    package func locate(_ slot: Slot) -> (shard: ShardID, group: GroupID, epoch: Epoch) {
        let shard = shard(of: slot)
        let owner = owner(of: shard)
        return (shard, owner.group, owner.epoch)
    }

    /// The owner of a shard.
    ///
    /// - Precondition: `shard` is below `shardCount`.
    package func owner(of shard: ShardID) -> Owner {
        precondition(shard.rawValue < owners.count, "shard \(shard) of \(owners.count)")
        return owners[Int(shard.rawValue)]
    }

    /// The slots of a shard, as numbers.
    ///
    /// - Precondition: `shard` is below `shardCount`.
    package func slots(of shard: ShardID) -> Range<Int> { ranges.slots(of: shard) }

    /// The shards of a group, ascending.
    ///
    /// - Complexity: O(shards).
    package func shards(of group: GroupID) -> [ShardID] {
        owners.indices.filter { owners[$0].group == group }.map { ShardID(UInt32($0)) }
    }

    /// Starts a new shard at the slot `cut`; returns nil if that is impossible.
    @discardableResult
    package mutating func split(at cut: Int) -> ShardSplit? {
        guard let split = ranges.split(at: cut) else { return nil }
        owners[Int(split.shard.rawValue)].epoch = owner(of: split.shard).epoch.next
        owners.append(owner(of: split.shard))
        return split
    }

    /// Gives a shard to a group.
    ///
    /// - Throws: if the shard is unknown, the group is the controller, or the epoch does not increase.
    package mutating func move(_ shard: ShardID, to group: GroupID, epoch: Epoch) throws(ShardMapError) {
        guard shard.rawValue < owners.count else { throw .unknownShard(shard) }
        guard group != .controller else { throw .ownedByController(shard) }
        guard epoch > owners[Int(shard.rawValue)].epoch else { throw .staleEpoch(shard, epoch) }
        owners[Int(shard.rawValue)] = Owner(group: group, epoch: epoch)
    }
}

package enum ShardMapError: Error, Equatable, Sendable {
    /// The count is not in `1...ShardMapFormat.shardsMax`.
    case badShardCount(Int)
    /// A cut does not divide a shard, or there are too many cuts for the number of owners.
    case badCuts
    /// A shard was assigned to group 0, which cannot own shards.
    case ownedByController(ShardID)
    /// The epoch is zero, or is not greater than the shard's current epoch.
    case staleEpoch(ShardID, Epoch)
    case unknownShard(ShardID)
}
