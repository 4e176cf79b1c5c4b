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
}
