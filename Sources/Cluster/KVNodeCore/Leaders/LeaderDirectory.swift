package import KVBase
package import KVReplication
package import KVRequests

/// Finds the leaders of all groups, including those without a replica on this node.
///
/// Each node sends its peers the complete list of the groups that it leads: on a change, on a new connection, and every
/// second in case a list was lost. Nothing is sent while every node has every group.
///
/// SENDABLE: touched on the home scheduler only.
package final class LeaderDirectory: @unchecked Sendable {
    private let settings: NodeSettings
    private let controller: ControllerStateMachine
    private let groups: HostedGroups
    private let lifecycle: Lifecycle
    private let cluster: ClusterDirectory
    private let calls: PeerCalls

    private var leaderTable = LeaderTable()
    /// The groups that this node led at its last announcement to all peers.
    private var announcedClaims = LeaderClaims()
    private var staleRotation: UInt64 = 0

    init(
        _ context: NodeContext,
        _ controller: ControllerStateMachine,
        _ groups: HostedGroups,
        _ lifecycle: Lifecycle,
        _ cluster: ClusterDirectory,
        _ calls: PeerCalls
    ) {
        settings = context.settings
        self.controller = controller
        self.groups = groups
        self.lifecycle = lifecycle
        self.cluster = cluster
        self.calls = calls
    }

    /// The node that leads a group, as far as this node knows; it may be unreachable, or deposed by now.
    package func leader(of id: GroupID) -> NodeID? {
        assert(calls.home.isCurrentOrIdle)
        let group = groups[id]
        return group?.isLeader == true ? settings.node : remoteLeader(of: id, group)
    }

    /// Looks up a group's leader; the caller must already know that this node is not the leader.
    ///
    /// The next leader is hidden while the replica steps down, or a new write would overtake those that it holds.
    @inline(__always)
    package func remoteLeader(of id: GroupID, _ group: GroupReplica?) -> NodeID? {
        assert(calls.home.isCurrentOrIdle)
        if group?.isSteppingDown == true { return nil }
        guard !leaderTable.isEmpty else { return group?.leaderNode }
        return leaderTable.leader(of: id, known: group?.leaderNode, term: group?.term ?? 0)
    }

    /// The leader of a group, if a request can go there now.
    package func reachableLeader(of id: GroupID) -> NodeID? {
        groups[id]?.isLeader == true ? settings.node : leader(of: id).flatMap { cluster.isConnected($0) ? $0 : nil }
    }

    /// Another node to ask for a stale read; nil if the read should go to the leader.
    ///
    /// The first attempt goes to the nearest replica. Retries go to the leader or, if there is none, to each replica in
    /// turn. The main site asks the standby only if no other replica is connected.
    package func staleSource(of id: GroupID, isRetry: Bool) -> NodeID? {
        assert(calls.home.isCurrentOrIdle)
        guard isRetry else { return cluster.holders.others(of: id).first(where: cluster.isConnected) }
        let connected = cluster.holders.others(of: id).filter(cluster.isConnected)
        let candidates = connected.contains(where: cluster.mayDepend) ? connected.filter(cluster.mayDepend) : connected
        guard reachableLeader(of: id) == nil, !candidates.isEmpty else { return nil }
        return candidates[Int(staleRotation % UInt64(candidates.count))]
    }

    /// Tells all peers which groups this node leads, if that has changed or `isRepeat` is set.
    package func announceLeaders(isRepeat: Bool = false) {
        assert(calls.home.isCurrentOrIdle)
        var claims = LeaderClaims()
        if cluster.isScattered {
            for group in groups.sorted where group.isLeader { claims.terms[group.id] = group.term }
        }
        guard claims != announcedClaims || (isRepeat && cluster.isScattered) else { return }
        announcedClaims = claims
        let payload = claims.encoded
        for node in cluster.connected.keys.ordered() { calls.tell(node, .leaders, payload) }
    }

    /// Tells a newly connected peer which groups this node leads.
    package func announceLeaders(to node: NodeID) {
        assert(calls.home.isCurrentOrIdle)
        if cluster.isScattered { calls.tell(node, .leaders, announcedClaims.encoded) }
    }

    /// Records which groups a peer now leads, and returns the groups whose leader or term changed.
    package func replaceClaims(of node: NodeID, with claims: LeaderClaims) -> [GroupID] {
        leaderTable.replaceClaims(of: node, with: claims)
    }

    /// The highest term in which a peer claims to lead a group; 0 if none does.
    package func claimedTerm(of group: GroupID) -> Term { leaderTable[group]?.term ?? 0 }

    /// Selects the next replica as the target for stale reads, so that a retry asks a different node.
    package func rotateStaleSources() { staleRotation += 1 }

    /// Why a new or restored cluster has no leader yet; nil once it has formed, when a majority is enough.
    var foundingError: ServiceError? {
        if !lifecycle.isFormed {
            return ServiceError(.noLeader, "the cluster has not formed yet; \(cluster.unformedText)")
        }
        // This node has met all founders, but the others vote only once they have met each other too.
        guard groups[.controller]?.term == 0, settings.join == nil, cluster.unmetFounders.isEmpty else {
            return nil
        }
        let text = "the cluster has not formed yet; every founder must connect to every other: see 'kvctl status'"
        return ServiceError(.noLeader, text)
    }

    package var noLeaderError: ServiceError { noLeaderError(of: .controller) }

    package func noLeaderError(of group: GroupID) -> ServiceError {
        assert(calls.home.isCurrentOrIdle)
        if let foundingError { return foundingError }
        let placed = cluster.isScattered ? controller.state.voterNodes(of: group) : []
        let (voters, name) = placed.isEmpty ? (cluster.voterNodes, "members") : (placed, "voters of group \(group)")
        let disk = groups[.controller]?.diskProblem.map { "; \($0)" } ?? ""
        return ServiceError(
            .noLeader,
            "no leader was found in time; this node reaches \(voters.count(where: cluster.isReachable)) of \(voters.count) \(name),"
                + " a majority is \(voters.count / 2 + 1)\(disk): see 'kvctl status'"
        )
    }

    /// The error for a request whose time ran out while it waited to be routed again; it has had no effect.
    package func unservedError(of group: GroupID) -> ServiceError {
        assert(calls.home.isCurrentOrIdle)
        guard let leader = reachableLeader(of: group) else { return noLeaderError(of: group) }
        if let error = cluster.floorError { return error }
        let text = "no leader served the request in time, although node \(leader) now leads group \(group)"
        return ServiceError(.noLeader, "\(text); try again, and see the alarms in 'kvctl status'")
    }

    package func notLeaderError(of group: GroupID) -> ServiceError {
        ServiceError(.notLeader, "node \(settings.node) is not the leader", leader: leader(of: group))
    }
}
