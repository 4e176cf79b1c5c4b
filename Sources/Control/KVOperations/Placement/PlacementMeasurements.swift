package import KVService

/// The work of the placement driver while this node led group 0.
package struct PlacementMeasurements: Sendable {
    /// The number of steps started for each goal.
    package var steps: [PlacementGoal: UInt64] = [:]
    /// The total size of the groups whose transfer was started.
    package var movedBytes: UInt64 = 0
    /// The steps that have not finished.
    package var stepsUnderWay = 0
    /// The number of groups that have too few working replicas.
    package var underReplicatedGroups = 0
    /// For each unmet goal, the time since the driver last started a step towards it.
    package var unmetNanoseconds: [PlacementGoal: UInt64] = [:]
}
