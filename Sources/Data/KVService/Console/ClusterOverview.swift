package import KVAdminModel
package import KVBase

/// Provides an overview of the whole cluster; cheap enough to poll every second.
package protocol OverviewService: AnyObject, Sendable {
    /// Polls the peers and returns an overview within a second, even if the cluster has no majority.
    ///
    /// If `knownLayout` matches the current layout's tag, the caller already has the layout, so the overview omits it.
    /// Thread-safe.
    func overview(knownLayout: String?, completion: @escaping @Sendable (ClusterOverview) -> Void)

    var clusterID: String { get }
    var timelineService: any TimelineService { get }
}

/// The cluster as one node sees it.
package struct ClusterOverview: Sendable, Equatable {
    /// Whether a member is reachable from the node that produced this overview.
    package enum Contact: String, Sendable {
        case up
        /// Connected, but the last poll timed out.
        case silent
        case down
    }

    package struct Member: Sendable, Equatable {
        package var id: NodeID
        package var contact: Contact
        package var zone = ""
        /// The advertised address of the member's HTTP listener; empty if unknown.
        package var httpAddress = ""
        /// The member's ongoing change: "awaited", "leaving" or "draining", or an empty string if there is none.
        package var change = ""
        /// The groups that this member leads, in ascending order.
        package var leads: [GroupID] = []
        /// The member's health and counters; nil if it is unreachable, has not been polled yet, or runs an older
        /// version.
        package var summary: NodeSummary?

        package init(id: NodeID, contact: Contact) {
            self.id = id
            self.contact = contact
        }
    }

    /// The nodes that host one group; each list is sorted by node id.
    package struct Group: Sendable, Equatable {
        package var id: GroupID
        /// All nodes with a replica.
        package var nodes: [NodeID] = []
        /// The nodes that count for the majority.
        package var voters: [NodeID] = []
        package var arriving: [NodeID] = []
        package var leaving: [NodeID] = []

        package init(id: GroupID) { self.id = id }
    }

    /// The placement of groups and shards, kept separate because it is large and rarely changes.
    package struct Layout: Sendable, Equatable {
        package var groups: [Group]
        /// The group of each shard.
        package var owners: [GroupID]
        package var moves: [ShardReassignment]

        package init(groups: [Group], owners: [GroupID], moves: [ShardReassignment]) {
            self.groups = groups
            self.owners = owners
            self.moves = moves
        }
    }

    /// The node that produced this overview.
    package var node: NodeID
    package var clusterName = ""
    /// The cluster's members, sorted by id.
    package var members: [Member] = []
    /// A tag that changes whenever the layout changes.
    package var layoutTag = ""
    package var layout: Layout?
    /// Nil if the cluster has no standby.
    package var standby: NodeStatus.Standby?

    package init(node: NodeID) { self.node = node }
}
