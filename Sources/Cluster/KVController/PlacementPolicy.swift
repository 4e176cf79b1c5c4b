/// The operator's decisions about placement, as group 0 stores them.
package struct PlacementPolicy: Sendable, Equatable {
    /// The feature level that placement requires.
    package static let featureLevel: UInt32 = 3
    /// The range of replication factors that the controller accepts.
    package static let replicasRange = 3...5

    /// The number of voting replicas of each data group, if the cluster has that many nodes.
    package var replicas: Int
    /// Whether the placement driver is paused, so that it starts no new steps.
    package var isPaused = false
    /// Whether the operator allows dividing a group even if it has served multi-slot requests.
    package var mayDivide = false

    package init(replicas: Int) { self.replicas = replicas }

    /// The number of voters that group 0 should have if `count` nodes may vote.
    package func controllerVoters(forNodes count: Int) -> Int {
        min(count, max(replicas, count >= 5 ? 5 : 3))
    }
}
