import KVBase
package import KVController

extension ControllerState {
    /// How many nodes can vote, and how many voters a group should have; nil if that is enough.
    ///
    /// A small cluster is its operator's choice. A recovery or a standby makes the cluster look safer than it is.
    package var lackOfVoters: (nodes: Int, wanted: Int)? {
        guard !recoveries.isEmpty || !zoneRoles.standby.isEmpty, let wanted = placement?.replicas else { return nil }
        return joinedVoters.count < wanted ? (joinedVoters.count, wanted) : nil
    }

    /// True during a switch of sites, and after a zone with voters has become a standby.
    package var hasVotersInStandby: Bool { standbyNodes.contains(where: hasVote) }

    /// Why no shard may begin to move; nil if shards may move.
    ///
    /// During a switch, neither site keeps a shard until its next copy has arrived, so the loss of one could lose it.
    package var refusalOfShardMoves: String? {
        guard hasVotersInStandby else { return nil }
        return "no shard moves until all voters have left the standby; 'kvctl zone list' shows the progress"
    }
}
