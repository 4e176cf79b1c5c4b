package import KVBase

/// The changes that each survivor makes to its replicas before it enters the recovered cluster.
///
/// See docs/design/recovery.md.
package struct RecoveryPlan: Sendable, Equatable {
    /// The change to one replica; a replica without a step stays as it is.
    package struct Step: Sendable, Equatable {
        /// Whether the replica becomes its group's only voter; otherwise it forgets its configuration.
        package var standsAlone: Bool
        /// The replica keeps its log through this index, and drops the rest.
        package var end: LogIndex

        package init(standsAlone: Bool, end: LogIndex) { (self.standsAlone, self.end) = (standsAlone, end) }
    }

    /// The id of the recovered cluster.
    package var cluster: ClusterID
    /// The ballot of the fence under which the plan was made.
    package var ballot: UInt64 = 0
    /// The term in which the groups resume; 0 if each group keeps its term.
    package var term: Term = 0
    /// The data groups that stand alone ignore replicas with lower ids; 0 if placement is off.
    package var firstNewReplica: UInt64 = 0
    /// The commands that the survivor of group 0 appends to its log.
    package var commands: [[UInt8]] = []
    package var steps: [NodeID: [GroupID: Step]]

    package init(cluster: ClusterID, steps: [NodeID: [GroupID: Step]]) { (self.cluster, self.steps) = (cluster, steps) }

    /// The nodes that enter the recovered cluster, in ascending order.
    package var survivors: [NodeID] { steps.keys.ordered() }

    /// The index of the last of `commands` in the log of group 0.
    package var lastCommandIndex: LogIndex {
        (steps.values.compactMap { $0[.controller] }.first(where: \.standsAlone)?.end ?? 0) &+ LogIndex(commands.count)
    }
}
