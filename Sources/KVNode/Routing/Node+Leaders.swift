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
        guard let group = groups[id] else { return remote.leaders[id]?.node }
        return group.isLeader ? settings.node : remoteLeader(of: group)
    }

    /// The leader of a group whose local replica does not lead.
    @inline(__always)
    func remoteLeader(of group: GroupReplica) -> NodeID? {
        guard !remote.leaders.isEmpty else { return group.leaderNode }
        return remote.leaders.leader(of: group.id, known: group.leaderNode, term: group.term)
    }

    /// Updates what routing derives from group 0's state.
    func placementsChanged() {
        let state = controller.state
        remote.isScattered = state.featureLevel >= 3
        announceLeaders()
    }

    /// Tells all peers which groups this node leads, if that has changed or `isRepeat` is set.
    func announceLeaders(isRepeat: Bool = false) {
        var claims = LeaderClaims()
        if remote.isScattered { for (group, term) in reigns { claims.terms[group] = term } }
        guard claims != remote.announced || (isRepeat && remote.isScattered) else { return }
        remote.announced = claims
        let payload = claims.encoded
        for node in connected.keys.sorted() { tell(node, .leaders, payload) }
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
        for group in changed { proxies.leaderChanged(of: group, to: leader(of: group)) }
        releaseFollowing()
        retryWaiting()
    }
}
