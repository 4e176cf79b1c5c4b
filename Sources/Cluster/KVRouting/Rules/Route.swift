import KVBase

/// The action that a node takes for one request.
enum Route: Equatable {
    /// Submit the request to the local replica, which leads.
    case submit
    /// Submit a linearizable read to the local follower, which asks the leader only for its commit index.
    case readAtFollower
    /// Read from the local replica, whatever its role.
    case readStale
    /// Read the next part of an open answer at the node that has it, whichever node leads.
    case continueAnswer
    /// Forward the request to the leader or, for a stale read, to any replica, and relay the answer.
    case forward(to: NodeID)
    /// Tell the client which node leads.
    case redirect(to: NodeID)
    /// Return the request to the node that forwarded it, so that requests never travel in circles.
    case sendBack
    /// Wait until a leader is known and connected, and the cluster has reached the floor of the feature levels.
    case awaitLeader
    /// Queue behind the requests that already wait for a leader.
    case awaitTurn
    /// Delay the retry of a write until the former leader has answered the client's other writes.
    case awaitFormerLeader
    /// Hold a new write until a former leader has answered the same client's earlier writes.
    case followEarlierWrites
    /// Wait until the group has been opened on this node.
    case awaitGroup
    /// Wait until the shard's move has ended.
    case awaitShard
    /// Refuse the request, because this node has stopped serving.
    case refuseRetired
    /// Refuse the request, because the group has no replica on this node.
    case refuseNoReplica

    enum Replica {
        case open, opening, absent
        /// Placement is on, and this node has no replica that could serve the request.
        case elsewhere
    }

    enum Leader {
        case here
        case connected(NodeID)
        case disconnected(NodeID)
        case unknown
    }

    /// The inputs of the routing decision; they are plain values so that they can stay in registers.
    struct Facts {
        var isRetired = false
        /// Whether the feature level is too low for this node to serve its clients.
        var isBelowFloor = false
        var replica = Replica.open
        var leader = Leader.unknown
        var isStaleRead = false
        var continuesAnswer = false
        /// A node that can answer a stale read if this node has no replica of the group.
        var staleSource: NodeID?
        var isForwarded = false
        /// Whether the request has already waited in a queue and is now being retried.
        var isRetry = false
        var wantsRedirect = false
        /// Whether this node leads the group but cannot serve the shard, because the shard is leaving or arriving.
        var isShardFrozen = false
        /// Whether earlier writes wait for the same shard.
        var hasShardQueue = false
        /// Whether earlier requests are waiting for a leader; with placement on, only the same group's requests count.
        var hasLeaderQueue = false
        /// Whether this is a write from a client whose earlier writes still await answers from a former leader.
        var wouldOvertakeWrites = false
        /// Whether this is a linearizable read that the local follower can serve.
        var suitsFollower = false
    }

    /// Chooses the route of a request.
    ///
    /// The rules must be checked in this sequence, or a client's writes could be reordered.
    @inline(__always)
    static func decide(_ facts: Facts) -> Route {
        if facts.isRetired { return .refuseRetired }
        if facts.continuesAnswer { return .continueAnswer }
        if facts.isBelowFloor, !facts.isForwarded { return .awaitLeader }
        switch facts.replica {
        case .opening: return .awaitGroup
        case .absent: return .refuseNoReplica
        case .open: if facts.isStaleRead { return .readStale }
        case .elsewhere: if let source = facts.staleSource, !facts.isForwarded { return .forward(to: source) }
        }
        if facts.isForwarded, !facts.isShardFrozen {
            guard case .here = facts.leader else { return .sendBack }
        }
        if facts.isShardFrozen || (facts.hasShardQueue && !facts.isRetry) { return .awaitShard }
        if facts.wouldOvertakeWrites { return facts.isRetry ? .awaitFormerLeader : .followEarlierWrites }
        if facts.hasLeaderQueue, !facts.isRetry { return .awaitTurn }
        switch facts.leader {
        case .here: return .submit
        case .connected(let node) where facts.wantsRedirect: return .redirect(to: node)
        // A retry may be a read that the follower has given up.
        case .connected(let node): return facts.suitsFollower && !facts.isRetry ? .readAtFollower : .forward(to: node)
        case .disconnected(let node): return facts.wantsRedirect ? .redirect(to: node) : .awaitLeader
        case .unknown: return .awaitLeader
        }
    }
}
