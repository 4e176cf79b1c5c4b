import KVBase

/// The state that a node needs to work with groups on other nodes.
struct RemoteGroups {
    var calls: OpenCalls
    var leaders = LeaderTable()
    /// The claims that this node last sent to all peers.
    var announced = LeaderClaims()
    /// Whether placement is on and some node lacks a complete replica of some group.
    var isScattered = false
    /// How many atomic requests over several slots each group has served while this process led it.
    var multiSlotRequests: [GroupID: UInt64] = [:]
}
