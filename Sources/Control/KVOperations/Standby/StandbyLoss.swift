import KVBase

/// The replicas and nodes that have left the standby since a node reached its recovery point.
struct StandbyLoss: Sendable, Equatable {
    enum Verdict {
        /// The rest of the standby has the point.
        case harmless
        /// A node that could have the missing data has not been heard yet, as after a restart.
        case unknown
        case harmful
    }

    /// The groups that have lost a replica.
    var groups: Set<GroupID> = []
    /// Whether the only copy of a moved shard may have left with a node, among its kept tablets.
    var mayIncludeTablets = false

    func verdict(on point: RecoveryPoint, _ roster: StandbyRoster, _ progress: StandbyProgress) -> Verdict {
        func isHeard(_ group: GroupID) -> Bool {
            roster.groups[group]?.allSatisfy { progress.hasHeard(of: $0, in: group) } != false
        }
        let behind = groups.filter { !progress.has(point.indexes[$0] ?? 0, of: $0) }
        let lacksShard = mayIncludeTablets && progress.missingShard() != nil
        if behind.contains(where: isHeard) || (lacksShard && roster.groups.keys.allSatisfy(isHeard)) { return .harmful }
        return behind.isEmpty && !lacksShard ? .harmless : .unknown
    }
}
