package import KVBase

/// The nodes of each group, and the work of the placement driver.
package struct ClusterPlacement: Sendable, Equatable {
    /// A node and its part of the data; group 0 is not counted.
    package struct Node: Sendable, Equatable {
        /// The node's id.
        package var id: NodeID
        /// Its `node.zone`; empty if it has none.
        package var zone = ""
        /// Whether it answers the driver.
        package var isReachable = true
        /// Whether it is being emptied, or kept empty, because it is drained or removed.
        package var isDraining = false
        /// The size of the groups that it holds.
        package var bytes: UInt64 = 0
        /// The size of its tablets, as it reports them.
        package var usedBytes: UInt64 = 0
        /// Its data plus the free space of its disk, at most `placement.capacity`; 0 if unknown.
        package var capacityBytes: UInt64 = 0
        /// How many groups it holds.
        package var replicas = 0
        /// How many groups it leads.
        package var leaders = 0

        /// A node that holds nothing.
        package init(id: NodeID) { self.id = id }
    }

    /// A group that can own shards.
    package struct Group: Sendable, Equatable {
        /// The group's id.
        package var id: GroupID
        /// Its leader, if known.
        package var leader: NodeID?
        /// The nodes with a replica, including arriving and leaving replicas, ascending.
        package var nodes: [NodeID] = []
        /// Its shards, ascending.
        package var shards: [ShardID] = []
        /// The size of one replica.
        package var bytes: UInt64 = 0
        /// Whether balancing leaves it alone.
        package var isPinned = false

        /// A group without replicas.
        package init(id: GroupID) { self.id = id }
    }

    /// How far a goal is reached.
    package struct Goal: Sendable, Equatable {
        /// The goal.
        package var goal: PlacementGoal
        /// Whether nothing remains to be done for it.
        package var isMet: Bool
        /// Its state in a few words.
        package var text: String

        /// A goal with its state.
        package init(_ goal: PlacementGoal, isMet: Bool, _ text: String) {
            self.goal = goal
            self.isMet = isMet
            self.text = text
        }
    }

    /// Something that the driver does not do, and the reason.
    package struct Wait: Sendable, Equatable {
        /// The goal that has to wait.
        package var goal: PlacementGoal
        /// Whether the wait lasts until an operator acts or the cluster changes.
        package var isBlocked: Bool
        /// The reason, and the remedy if there is one.
        package var text: String

        /// A wait with its reason.
        package init(_ goal: PlacementGoal, isBlocked: Bool, _ text: String) {
            self.goal = goal
            self.isBlocked = isBlocked
            self.text = text
        }
    }

    /// Whether placement is on.
    package var isEnabled = false
    /// Whether the driver begins no new steps.
    package var isPaused = false
    /// Whether no step is under way or due; goals may still be blocked.
    package var isAtRest = false
    /// The desired number of replicas; the number of voters if placement is off.
    package var replicas = 0
    /// The leader of group 0; nil if this is the view of a node that could not ask it.
    package var driver: NodeID?
    /// The nodes that vote in group 0, ascending.
    package var controllers: [NodeID] = []
    /// The members, ascending.
    package var nodes: [Node] = []
    /// The groups except group 0, ascending.
    package var groups: [Group] = []
    /// The goals, most important first.
    package var goals: [Goal] = []
    /// The steps that are under way.
    package var steps: [PlacementStep] = []
    /// The reasons for steps that are not taken.
    package var waiting: [Wait] = []

    /// A cluster without nodes.
    package init() {}
}
