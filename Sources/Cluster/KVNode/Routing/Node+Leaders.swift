import KVBase
import KVController
import KVReplication

// Finds the leaders of all groups, including those without a replica on this node.
//
// Each node sends its peers the complete list of the groups that it leads: on a change, on a new connection, and every
// second in case a list was lost. Nothing is sent while every node has every group.

extension Node {
    /// The node that leads a group, as far as this node knows; it may be unreachable, or deposed by now.
    func leader(of id: GroupID) -> NodeID? {
        let group = groups[id]
        return group?.isLeader == true ? settings.node : remoteLeader(of: id, group)
    }

    /// The leader of a group whose local replica, if any, does not lead.
    @inline(__always)
    func remoteLeader(of id: GroupID, _ group: GroupReplica?) -> NodeID? {
        guard !remote.leaders.isEmpty else { return group?.leaderNode }
        return remote.leaders.leader(of: id, known: group?.leaderNode, term: group?.term ?? 0)
    }

    /// The leader of a group, if a request can go there now.
    func reachableLeader(of id: GroupID) -> NodeID? {
        groups[id]?.isLeader == true ? settings.node : leader(of: id).flatMap { isConnected($0) ? $0 : nil }
    }

    /// Whether a local replica is neither arriving nor leaving.
    func isComplete(_ group: GroupReplica) -> Bool { remote.holders.isComplete(group.replica, of: group.id) }

    /// Whether a local replica may answer stale reads and scans while placement is on.
    func mayRead(_ group: GroupReplica) -> Bool {
        (isComplete(group) || group.isLeader) && group.stopReason == nil && group.quarantine == nil
            && !group.mayBeReplaced
    }

    /// Another node to ask for a stale read; nil if the read should go to the leader.
    ///
    /// The first attempt goes to the nearest replica. Retries go to the leader or, if there is none, to each replica in turn.
    func staleSource(of id: GroupID, isRetry: Bool) -> NodeID? {
        guard isRetry else { return remote.holders.others(of: id).first(where: isConnected) }
        let holders = remote.holders.others(of: id).filter(isConnected)
        guard reachableLeader(of: id) == nil, !holders.isEmpty else { return nil }
        return holders[Int(ticks.wakeCount % UInt64(holders.count))]
    }

    /// Updates everything that routing derives from group 0's state.
    func placementsChanged() {
        let (state, former) = (controller.state, shardMap)
        shardMap = state.shardMap ?? former
        // A node that joined without group 1 knows that placement is on before it has group 0's state.
        remote.isPlaced = state.placement != nil || groups[GroupID(1)] == nil
        remote.holders = remote.isPlaced ? GroupHolders(state, seenFrom: settings.node) : GroupHolders()
        announceLeaders()
        if shardMap != former { dismissMisplacedWaiters() }
        guard remote.isPlaced, shardMap != former else { return }
        for (old, new) in zip(former.owners, shardMap.owners) where old.group != new.group {
            expectRefusals(from: old.group)
        }
        retryWaiting()
    }

    /// Tells all peers which groups this node leads, if that has changed or `isRepeat` is set.
    func announceLeaders(isRepeat: Bool = false) {
        var claims = LeaderClaims()
        if remote.isScattered { for (group, term) in reigns { claims.terms[group] = term } }
        guard claims != remote.announced || (isRepeat && remote.isScattered) else { return }
        remote.announced = claims
        let payload = claims.encoded
        for node in connected.keys.ordered() { tell(node, .leaders, payload) }
    }

    /// Tells a newly connected peer which groups this node leads.
    func announceLeaders(to node: NodeID) {
        if remote.isScattered { tell(node, .leaders, remote.announced.encoded) }
    }

    func noteClaims(_ claims: LeaderClaims, of node: NodeID) {
        let changed = remote.leaders.replaceClaims(of: node, with: claims)
        if !changed.isEmpty { leadersChanged(of: changed) }
    }

    /// Sends waiting requests to the new leaders of these groups.
    func leadersChanged(of changed: [GroupID]) {
        // A client whose write has just succeeded must not be refused as a subscriber.
        if isCutOff { followContact(clock.monotonicNanoseconds) }
        noteLeadersForTracking(of: changed)
        if remote.isPlaced { sendForwarded() }
        for group in changed { proxies.leaderChanged(of: group, to: leader(of: group)) }
        for client in blockedClients { client.leadersChanged() }
        releaseFollowing()
        retryWaiting()
    }
}
