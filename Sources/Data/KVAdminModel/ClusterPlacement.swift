package import KVBase

/// Describes which nodes hold each group, and what the placement driver is doing.
public struct ClusterPlacement: Sendable, Equatable, Codable {
    /// A node and the data that it holds; the figures exclude group 0.
    public struct Node: Sendable, Equatable, Codable {
        /// The node's id.
        public var id: String
        /// The node's `node.zone`; empty if it has none.
        public var zone: String = ""
        /// Whether the placement driver can reach the node.
        public var isReachable: Bool = true
        /// Whether the node must hold no data, because it is drained or being removed.
        public var isDraining: Bool = false
        /// The total size of the node's replicas.
        public var bytes: UInt64 = 0
        /// The size of the node's tablets, as the node reports it.
        public var usedBytes: UInt64 = 0
        /// How much data the node can hold, given its free disk space and `placement.capacity`; 0 if unknown.
        public var capacityBytes: UInt64 = 0
        /// The number of groups that have a replica on the node.
        public var replicas: Int = 0
        /// The number of groups that the node leads.
        public var leaders: Int = 0
        /// Whether the node is in a standby zone.
        public var isStandby: Bool = false

        private enum CodingKeys: String, LenientKey {
            case id, zone
            case isReachable = "reachable"
            case isDraining = "draining"
            case bytes, usedBytes, capacityBytes, replicas, leaders
            case isStandby = "standby"
        }

        package init(id: NodeID) { self.id = id.description }
    }

    /// A group that can own shards.
    public struct Group: Sendable, Equatable, Codable {
        /// The group's number.
        public var id: String
        /// The group's leader, if known.
        public var leader: String?
        /// The nodes with a replica, including arriving and leaving replicas.
        public var nodes: [String] = []
        /// The shards that the group owns.
        public var shards: [String] = []
        /// The size of one replica.
        public var bytes: UInt64 = 0
        /// Whether the balancer is prevented from moving this group.
        public var isPinned: Bool = false
        /// The part of `nodes` whose replicas are standby replicas.
        public var standbyNodes: [String] = []

        private enum CodingKeys: String, LenientKey {
            case id, leader, nodes, shards, bytes
            case isPinned = "pinned"
            case standbyNodes
        }

        package init(id: GroupID) { self.id = id.description }
    }

    /// A goal of the driver.
    public struct Goal: Sendable, Equatable, Codable {
        /// The goal's name: `replicas`, `drain`, `zones`, `standby`, `disks`, `bytes` or `leaders`.
        public var goal: String
        /// Whether the goal is met.
        public var isMet: Bool
        /// The goal's state in a few words.
        public var text: String

        private enum CodingKeys: String, CodingKey {
            case goal
            case isMet = "met"
            case text
        }

        package init(goal: String, isMet: Bool, text: String) {
            self.goal = goal
            self.isMet = isMet
            self.text = text
        }
    }

    /// A step of the driver.
    public struct Step: Sendable, Equatable, Codable {
        /// The kind of step, such as `move`, `add`, `drop`, `divide`, `split` or `lead`.
        public var kind: String
        /// The goal that this step serves, if known.
        public var goal: String?
        /// The group that this step affects.
        public var group: String
        /// The node that loses a replica, a vote or the leadership.
        public var from: String?
        /// The node that gains a replica, a vote or the leadership.
        public var to: String?
        /// The approximate number of bytes that the step copies.
        public var bytes: UInt64 = 0
        /// The number of bytes that the step has copied so far.
        public var arrivedBytes: UInt64 = 0
        /// The step and its reason as one sentence.
        public var text: String = ""

        package init(kind: String, group: GroupID, from: NodeID?, to: NodeID?) {
            self.kind = kind
            self.group = group.description
            self.from = from?.description
            self.to = to?.description
        }
    }

    /// Explains why the placement driver is waiting instead of taking its next step.
    public struct Wait: Sendable, Equatable, Codable {
        /// The placement goal that is delayed.
        public var goal: String
        /// Whether placement cannot continue until an operator acts or the cluster changes.
        public var isBlocked: Bool
        /// The reason, and the remedy if there is one.
        public var text: String

        private enum CodingKeys: String, CodingKey {
            case goal
            case isBlocked = "blocked"
            case text
        }

        package init(goal: String, isBlocked: Bool, text: String) {
            self.goal = goal
            self.isBlocked = isBlocked
            self.text = text
        }
    }

    /// Whether placement is on; otherwise every node holds every group.
    public var isEnabled: Bool = false
    /// Whether the driver is paused, and so starts no new steps.
    public var isPaused: Bool = false
    /// Whether the placement driver has no more steps that it can take.
    ///
    /// Blocked goals may still be unmet.
    public var isAtRest: Bool = false
    /// The desired number of replicas of each group; the number of voters if placement is off.
    public var replicas: Int = 0
    /// The node that runs the driver.
    ///
    /// If nil, the driver was unreachable and the other fields may be stale.
    public var driver: String?
    /// The nodes that vote in group 0.
    public var controllers: [String] = []
    /// The members.
    public var nodes: [Node] = []
    /// All groups except group 0.
    public var groups: [Group] = []
    /// The goals, most important first.
    public var goals: [Goal] = []
    /// The steps that are under way.
    public var steps: [Step] = []
    /// Why the driver is holding back further steps.
    public var waiting: [Wait] = []
    /// The zones whose nodes hold standby replicas instead of voters.
    public var standbyZones: [String] = []
    /// The zones that should hold the leaders; empty if any zone may.
    public var preferredZones: [String] = []

    private enum CodingKeys: String, LenientKey {
        case isEnabled = "enabled"
        case isPaused = "paused"
        case isAtRest = "atRest"
        case replicas, driver, controllers, nodes, groups, goals, steps, waiting, standbyZones, preferredZones
    }

    package init() {}
}

/// The remaining steps that the placement driver expects to take.
public struct PlacementPlan: Sendable, Equatable, Codable {
    /// Whether the request changed anything; for a dry run, whether it would have.
    public var isChanged: Bool = false
    /// The new group, if the request added one.
    public var group: String?
    /// The steps in their order.
    public var steps: [ClusterPlacement.Step] = []
    /// The approximate number of bytes that all steps copy.
    public var bytes: UInt64 = 0
    /// How many node failures every group can survive now.
    public var lossesSurvivedBefore: Int = 0
    /// How many node failures every group can survive after all steps.
    public var lossesSurvivedAfter: Int = 0
    /// Notes and warnings for the operator.
    public var notes: [String] = []
    /// The cluster after all steps.
    public var result: ClusterPlacement = ClusterPlacement()

    private enum CodingKeys: String, CodingKey {
        case isChanged = "changed"
        case group, steps, bytes, lossesSurvivedBefore, lossesSurvivedAfter, notes, result
    }

    package init() {}
}
