import KVBase

/// A placement change, reported as soon as it happens on any node.
enum PlacementEvent {
    /// Group 0 has begun to wait for a host with an empty disk.
    case hostAwaited(NodeID)
    case hostRemoved(NodeID)
    case groupAdded(GroupID)
    case groupRemoved(GroupID)
    /// Group 0 has assigned a new replica of an existing group to a node.
    case replicaPlaced(GroupID, on: NodeID)
    case transferBegun(GroupID, from: NodeID, to: NodeID)
    case jointEntered(GroupID, leader: NodeID)
    /// The group has applied a configuration that removes one of its voters.
    case voterLeft(GroupID, NodeID, leader: NodeID)
    /// Group 0 has dropped its record of a replica, so the hosting node may delete the replica.
    case replicaGone(GroupID, from: NodeID)
    case shardMoved(from: GroupID, to: GroupID)
}
