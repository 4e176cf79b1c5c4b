package import KVBase
import KVController
import KVNode
import KVReplication

extension ScriptedCluster {
    /// Plans the split of a shard at its middle slot, without the checks of an operator's order.
    @discardableResult
    package func planSplit(of shard: ShardID) throws -> ShardSplit {
        let split = try waitFor("shard \(shard) can be split", seconds: 10) {
            state.refusalOfSplit(shard) == nil ? state.middleSplit(of: shard) : nil
        }
        let command = ControllerCommand.splitPlanned(shard, cut: split.cut).encoded
        try ask(leader(of: .controller)) { node, done in
            done(node.hostedReplica(of: .controller)?.proposeControl(command))
        }
        return split
    }

    /// Waits until group 0 has recorded a split.
    package func wait(for split: ShardSplit) throws {
        try wait("shard \(split.shard) is split") { state.shardMap?.ranges.origin(of: split.upper) == split }
    }

    /// Splits a shard, and waits until group 0 has recorded that.
    package func splitNow(_ shard: ShardID) throws { try wait(for: planSplit(of: shard)) }
}
