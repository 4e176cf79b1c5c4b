import KVBase

/// A step of a placed cluster, reported at the moment when the first node takes it.
enum PlacementEvent {
    /// Group 0 has begun to wait for a host with an empty disk.
    case hostAwaited(NodeID)
    case hostRemoved(NodeID)
    case groupAdded(GroupID)
    case groupRemoved(GroupID)
    /// Group 0 has placed a further replica of an existing group.
    case replicaPlaced(GroupID, on: NodeID)
    case transferBegun(GroupID, from: NodeID, to: NodeID)
    case jointEntered(GroupID, leader: NodeID)
    /// The group has applied a configuration without one of its voters.
    case voterLeft(GroupID, NodeID, leader: NodeID)
    /// Group 0 has forgotten a replica, so its node may delete it.
    case replicaGone(GroupID, from: NodeID)
    case shardMoved(from: GroupID, to: GroupID)
}
