public import KVAdminModel

// The client shares these types with the server. With the aliases, a program needs to import only KVClient.

/// Whether clients must prove who they are.
public typealias AuthenticationStatus = KVAdminModel.AuthenticationStatus
/// The setting of the change stream, and the extent of its history.
public typealias ChangeStatus = KVAdminModel.ChangeStatus
/// Who belongs to the cluster, as one node knows it.
public typealias ClusterMembers = KVAdminModel.ClusterMembers
/// The nodes of each group, and the work of the placement driver.
public typealias ClusterPlacement = KVAdminModel.ClusterPlacement
/// The shards and the groups that own them, as one node knows it.
public typealias ClusterShards = KVAdminModel.ClusterShards
/// What a compaction did to a node's tablet of a shard.
public typealias CompactedShard = KVAdminModel.CompactedShard
/// The replica from which a group continues after losing its majority.
public typealias GroupRecovery = KVAdminModel.GroupRecovery
/// A snapshot that a node holds until it is ended or not read for long.
public typealias HeldSnapshot = KVAdminModel.HeldSnapshot
/// A token as it is shown once.
public typealias IssuedToken = KVAdminModel.IssuedToken
/// A group's leadership that was handed over, or was to be.
public typealias LeadershipTransfer = KVAdminModel.LeadershipTransfer
/// Applied entries of a group's log.
public typealias LogPiece = KVAdminModel.LogPiece
/// A setting of a running node.
public typealias NodeSetting = KVAdminModel.NodeSetting
/// How a node stands, as its `/status` says.
public typealias NodeStatus = KVAdminModel.NodeStatus
/// The steps that the placement driver expects to take until it is at rest.
public typealias PlacementPlan = KVAdminModel.PlacementPlan
/// What one tablet of a node holds, for comparing replicas.
public typealias ShardDigest = KVAdminModel.ShardDigest
/// A shard that goes, or would go, from one group to another.
public typealias ShardMove = KVAdminModel.ShardMove
/// A request that was slow, as the node that answered it kept it.
public typealias SlowRequest = KVAdminModel.SlowRequest
/// A user as administrators see it.
public typealias UserDescription = KVAdminModel.UserDescription
