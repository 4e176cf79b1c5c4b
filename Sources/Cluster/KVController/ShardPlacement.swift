package import KVBase

/// Which shards go where so that groups own equally many, with as few moves as there can be.
package enum ShardPlacement {
    /// A shard and where it is to go.
    package struct Step: Sendable, Equatable {
        /// The shard.
        package var shard: ShardID
        /// The group that owns it.
        package var source: GroupID
        /// The group that is to own it.
        package var target: GroupID

        /// A step with these parts.
        package init(_ shard: ShardID, from source: GroupID, to target: GroupID) {
            self.shard = shard
            self.source = source
            self.target = target
        }
    }

    /// The moves after which `groups`, and no others, own the shards, the largest at most one more than the smallest.
    ///
    /// Groups that own most may keep the odd ones, so that no shard moves that need not. The same for equal arguments.
    ///
    /// The shards of the groups in `ignored` stay where they are and do not count.
    ///
    /// - Complexity: O(shards × groups).
    /// - Precondition: `groups` is not empty and has no controller.
    package static func steps(_ map: ShardMap, over groups: Set<GroupID>, ignoring ignored: Set<GroupID> = []) -> [Step]
    {
        precondition(!groups.isEmpty && !groups.contains(.controller), "shards over groups \(groups)")
        var owned = Dictionary(uniqueKeysWithValues: groups.map { ($0, map.shards(of: $0)) })
        let count = map.owners.count { !ignored.contains($0.group) }
        let (least, odd) = count.quotientAndRemainder(dividingBy: groups.count)
        // The odd shards stay with those that own most.
        let bySize = groups.ordered { ((owned[$1]?.count ?? 0), $0) < ((owned[$0]?.count ?? 0), $1) }
        var room: [GroupID: Int] = [:]
        for (index, group) in bySize.enumerated() { room[group] = least + (index < odd ? 1 : 0) }
        var homeless: [(shard: ShardID, source: GroupID)] = []
        for number in 0..<map.shardCount {
            let shard = ShardID(UInt32(number))
            let source = map.owner(of: shard).group
            if !groups.contains(source), !ignored.contains(source) { homeless.append((shard, source)) }
        }
        for group in groups.ordered() {
            while let shards = owned[group], shards.count > room[group] ?? 0, let last = shards.last {
                homeless.append((last, group))
                owned[group]?.removeLast()
            }
        }
        homeless.sort { $0.shard < $1.shard }
        var steps: [Step] = []
        for (shard, source) in homeless {
            guard let target = groups.ordered().first(where: { (owned[$0]?.count ?? 0) < room[$0] ?? 0 }) else { break }
            owned[target]?.append(shard)
            steps.append(Step(shard, from: source, to: target))
        }
        return steps
    }
}
