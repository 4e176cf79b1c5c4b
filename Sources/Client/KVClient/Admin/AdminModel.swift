public import KVAdminModel

// The client shares these types with the server. With the aliases, a program needs to import only KVClient.

/// Whether clients must authenticate, and how many users exist.
public typealias AuthenticationStatus = KVAdminModel.AuthenticationStatus
/// The setting of the change stream, and the extent of its history.
public typealias ChangeStatus = KVAdminModel.ChangeStatus
/// The cluster's members, as one node sees them.
public typealias ClusterMembers = KVAdminModel.ClusterMembers
/// The nodes of each group, and the work of the placement driver.
public typealias ClusterPlacement = KVAdminModel.ClusterPlacement
/// The shards and the groups that own them, as one node knows it.
public typealias ClusterShards = KVAdminModel.ClusterShards
/// The result of compacting one shard on one node.
public typealias CompactedShard = KVAdminModel.CompactedShard
/// The replica from which a group continues after losing its majority.
public typealias GroupRecovery = KVAdminModel.GroupRecovery
/// A snapshot that a node holds for a backup, until it is released or left unread for too long.
public typealias HeldSnapshot = KVAdminModel.HeldSnapshot
/// A new token, whose secret cannot be retrieved again.
public typealias IssuedToken = KVAdminModel.IssuedToken
/// The outcome of an attempt to transfer a group's leadership.
public typealias LeadershipTransfer = KVAdminModel.LeadershipTransfer
/// Applied entries of a group's log.
public typealias LogPiece = KVAdminModel.LogPiece
/// A setting of a running node.
public typealias NodeSetting = KVAdminModel.NodeSetting
/// A node's status, as `GET /status` and `kvctl status` report it.
public typealias NodeStatus = KVAdminModel.NodeStatus
/// The steps that the placement driver expects to take until it is at rest.
public typealias PlacementPlan = KVAdminModel.PlacementPlan
/// The key count and content hash of one shard on one node, for comparing replicas.
public typealias ShardDigest = KVAdminModel.ShardDigest
/// A shard's planned or ongoing move between two groups.
public typealias ShardMove = KVAdminModel.ShardMove
/// An entry in a node's log of slow requests.
public typealias SlowRequest = KVAdminModel.SlowRequest
/// A user as administrators see it.
public typealias UserDescription = KVAdminModel.UserDescription
