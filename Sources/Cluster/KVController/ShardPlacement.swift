package import KVBase

/// Balances the number of shards over groups with the fewest possible moves.
package enum ShardPlacement {
    package struct Step: Sendable, Equatable {
        package var shard: ShardID
        package var source: GroupID
        package var target: GroupID

        package init(_ shard: ShardID, from source: GroupID, to target: GroupID) {
            self.shard = shard
            self.source = source
            self.target = target
        }
    }

    /// The moves that spread the shards evenly over `groups`, to within one shard per group.
    ///
    /// If the shards do not divide evenly, the largest groups keep the extra shards, which avoids needless moves. The
    /// result is deterministic. Shards of the `ignored` groups neither move nor count.
    ///
    /// - Complexity: O(shards × groups).
    /// - Precondition: `groups` is not empty and excludes the controller.
    package static func steps(_ map: ShardMap, over groups: Set<GroupID>, ignoring ignored: Set<GroupID> = []) -> [Step]
    {
        precondition(!groups.isEmpty && !groups.contains(.controller), "shards over groups \(groups)")
        var owned = Dictionary(uniqueKeysWithValues: groups.map { ($0, map.shards(of: $0)) })
        let count = map.owners.count { !ignored.contains($0.group) }
        let (least, odd) = count.quotientAndRemainder(dividingBy: groups.count)
        // If the shards do not divide evenly, the largest groups keep one extra shard each.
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
