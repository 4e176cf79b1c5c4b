/// The operations on groups and shards.
///
/// The leader of group 0 answers a change once it is committed, and carries it out even if the caller disconnects.
package struct ShardOperations: Sendable {
    /// Lists the groups and the owner of each shard, as the node sees them.
    package let list = AdminOperation<Void, ClusterShards>(.get, "shards")
    package let move = AdminOperation<ShardMoveBody, ShardMoveReceipt>(.post, "shards/moves", status: 202) {
        switch $0["change"] {
        case "move": "asked to move shard \($0["shard"]) to group \($0["group"])"
        case "join": "asked to move shards into group \($0["group"])"
        case "leave": "asked to move all shards out of group \($0["group"])"
        default: "asked to rebalance the shards"
        }
    }
    /// Splits a shard at its middle slot; if the shard is already being split, the response describes that split.
    package let split = AdminOperation<ShardSplitBody, ShardHalves>(.post, "shards/splits", status: 202) {
        "asked to split shard \($0["shard"])"
    }
    /// Adds an empty group with a replica on every node.
    package let addGroup = AdminOperation<NewGroupBody, String>(.post, "groups", status: 202, wrappedIn: "group") { _ in
        "added a group"
    }
    /// Lets a group that has permanently lost its majority continue from its best surviving replica.
    package let recoverGroup = AdminOperation<GroupRecoveryBody, GroupRecovery>(.post, "groups/recovery", status: 202) {
        "recovered group \($0["group"])"
    }
}

package struct ShardMoveBody: AdminBody {
    /// `move`, `join`, `leave` or `rebalance`.
    package var change: String?
    @TextOrNumber package var shard: String?
    @TextOrNumber package var group: String?
    @TextOrBool package var dryRun: Bool?

    package init(_ change: String, shard: String? = nil, group: String? = nil) {
        (self.change, self.shard, self.group) = (change, shard, group)
    }
}

package struct ShardMoveReceipt: Codable, Sendable {
    package let changed: Bool?
    package let moves: [ShardMove]

    package init(_ moves: [ShardMove], isDryRun: Bool) { (changed, self.moves) = (!isDryRun && !moves.isEmpty, moves) }
}

package struct ShardSplitBody: AdminBody {
    @TextOrNumber package var shard: String?
    /// The cut that a dry run returned, which makes a retry safe: a shard that was split there is not split again.
    @TextOrNumber package var cut: String?
    @TextOrBool package var dryRun: Bool?

    package init(shard: String, cut: String? = nil, dryRun: Bool? = nil) {
        (self.shard, self.cut, self.dryRun) = (shard, cut, dryRun)
    }
}

package struct NewGroupBody: AdminBody {
    /// The next unused number, which makes a retry safe: if that group exists, nothing is added.
    @TextOrNumber package var group: String?

    package init(group: String) { self.group = group }
}

package struct GroupRecoveryBody: AdminBody {
    @TextOrNumber package var group: String?
    /// Unless this is true, the request is a dry run.
    @TextOrBool package var acceptDataLoss: Bool?

    package init(group: String, acceptDataLoss: Bool) { (self.group, self.acceptDataLoss) = (group, acceptDataLoss) }
}
