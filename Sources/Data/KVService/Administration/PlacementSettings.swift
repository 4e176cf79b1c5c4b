/// The `placement.*` settings of a node.
///
/// `capacityBytes` describes this node. For the other settings, the values on the leader of group 0 apply to the whole
/// cluster.
package struct PlacementSettings: Sendable, Equatable {
    /// How many replicas the groups of a new cluster get.
    package enum Replicas: String, Sendable, CaseIterable {
        /// Three replicas, or five if the cluster starts with at least five nodes.
        case auto
        case three = "3"
        case five = "5"
        /// Placement is off, and every node holds every group.
        case all

        /// Returns the number of replicas per group in a cluster of the given size, or nil if the setting is `.all`.
        package func count(nodes: Int) -> Int? {
            switch self {
            case .auto: nodes >= 5 ? 5 : 3
            case .three: 3
            case .five: 5
            case .all: nil
            }
        }
    }

    /// Whether the placement driver may divide a group's shards between two groups.
    ///
    /// Afterwards, transactions across groups are slower, and a plain MSET is atomic only within each group.
    package enum Divide: String, Sendable, CaseIterable {
        /// A group that served multi-slot requests in the last week is divided only after the operator agrees.
        case ask
        case auto
        case never
    }

    /// The number of replicas per group; this setting is used only when a cluster is created.
    package var replicas = Replicas.all
    /// How long a node may be unreachable before its replicas are rebuilt on other nodes.
    package var repairAfterNanoseconds: UInt64 = 600_000_000_000
    package var divide = Divide.ask
    /// The maximum number of shards per group; with 0, the driver creates only as many groups as balancing needs.
    package var shardsPerGroup = 0
    /// The size above which the driver splits a shard; 0 turns off all automatic splits, whatever their reason.
    package var splitBytes: UInt64 = 8 << 30
    /// How long the balancer waits before it moves the same group again.
    package var restAfterMoveNanoseconds: UInt64 = 600_000_000_000
    /// How many bytes of data this node may hold; 0 means its whole disk.
    package var capacityBytes: UInt64 = 0

    /// The defaults, with placement off.
    package init() {}

    /// How long a node may be down before a change stops waiting for it; long enough for a quick restart.
    package var patienceNanoseconds: UInt64 { min(30_000_000_000, repairAfterNanoseconds) }
}
