package import KVBase
import KVController

// Checks that cleaning has finished and that disks have room before a split, whether the driver or an operator starts
// it.

extension Situation {
    /// Why the replicas of a shard are not ready for a split, with the remedy; nil if they are.
    ///
    /// Nodes that do not answer are ignored. They split and clean when they return. The standby is ignored too.
    package func refusalOfSplit(_ shard: ShardID) -> String? {
        guard let map = state.shardMap, shard.rawValue < map.shardCount else { return nil }
        let nodes = state.mainNodes(of: map.owner(of: shard).group)
        return unfinishedCleaning(of: shard, on: nodes).map { $0 + "; try again when that has finished" }
            ?? lackOfRoom(toClean: shard, on: nodes)
    }

    func unfinishedCleaning(of shard: ShardID, on nodes: [NodeID]) -> String? {
        let left = nodes.map { observations.nodes[$0]?.foreignBytes[shard] ?? 0 }
        guard let most = left.max(), most > 0 else {
            return observations.sizes.isEstimated(shard) ? "shard \(shard) is being measured after its last split" : nil
        }
        let cleaning = zip(nodes, left).filter { $1 > 0 }.map(\.0)
        return "shard \(shard) is still being cleaned after its last split, with \(Words.size(most)) left on"
            + " \(Words.list("node", cleaning))"
    }

    /// Why one of the nodes lacks the disk space to clean a shard after a split; nil if all have room.
    ///
    /// The halves share the old SSTables until both have rewritten them, so cleaning needs room for a copy of the
    /// shard.
    func lackOfRoom(toClean shard: ShardID, on nodes: [NodeID]) -> String? {
        for node in nodes {
            guard let report = observations.nodes[node] else { continue }
            if report.isLogFull { return "the log disk of node \(node) is full. Free up space" }
            let needed = report.foreignBytes.values.reduce(observations.sizes.bytes(of: shard), +)
            let free = report.capacityBytes - min(report.usedBytes, report.capacityBytes)
            guard report.capacityBytes > 0, needed > free else { continue }
            return "node \(node) needs \(Words.size(needed)) of free space for cleaning after the split, but has"
                + " \(Words.size(free)). Free up space or add a node"
        }
        return nil
    }
}
