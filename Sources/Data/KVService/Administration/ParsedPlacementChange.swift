package import KVBase

/// An administrator's request to change placement, with parsed ids.
package enum ParsedPlacementChange: Sendable, Equatable {
    /// Turns placement on, or changes the replica count; nil keeps the current count, capped at 5.
    case turnOn(replicas: Int?)
    case pause
    case resume
    /// Allows the placement driver to divide groups even if they have served multi-slot requests.
    ///
    /// Such requests may fail after the division.
    case agreeToDivide
    /// Moves one replica, and pins the group so that balancing does not move it back.
    case move(GroupID, from: NodeID, to: NodeID)
    case pin(GroupID)
    case unpin(GroupID)
    /// Adds an empty group on the same nodes as another group.
    case addGroup(like: GroupID)
    /// Removes a group that owns no shard.
    case removeGroup(GroupID)
    /// Moves all data off a node, which stays a member.
    case drain(NodeID)
    case cancelDrain(NodeID)
    case zones(ZoneChange)
}

/// An administrator's request to change the roles of zones.
package enum ZoneChange: Sendable, Equatable {
    /// Adds zones to the standby.
    case standby(Set<String>)
    /// Returns zones from the standby to the main site.
    case cancelStandby(Set<String>)
    /// Makes these zones the main site, and all other zones the standby.
    case switchSites(to: Set<String>, acceptsFewerReplicas: Bool)
    /// Replaces the zones that should hold the leaders.
    case prefer(Set<String>)
}

/// The goals of the placement driver, most important first; a later goal never undoes an earlier one.
package enum PlacementGoal: String, Sendable, CaseIterable {
    /// Every group should have the desired number of replicas on live nodes.
    case replicas
    /// Drained or removed nodes should hold no data.
    case drain
    /// The replicas of a group should be in different zones, with one voter in a preferred zone and none in the standby.
    case zones
    /// Every data group should have one standby replica, and these replicas should be spread over the standby.
    case standby
    /// No node's disk should be nearly full.
    case disks
    /// The data should be balanced across the nodes.
    case bytes
    /// Leadership of the groups should be balanced across the nodes.
    case leaders
}

/// A step that the placement driver has decided on.
///
/// The `report` property converts it to the form that operators see.
package struct PlacementStep: Sendable, Equatable {
    package enum Kind: String, Sendable, CaseIterable {
        /// A replica on `target` replaces the one on `source`.
        case move
        /// `target` gets an additional replica.
        case add
        /// `source` loses a surplus replica.
        case drop
        /// The move to `target` is abandoned.
        case cancel
        /// Shards go to another group on the same nodes.
        case divide
        /// A shard's slots are cut in two, and both halves stay in the group.
        case split
        /// The replica on the target node becomes a voter, or the replica on the source node stops being one.
        case vote
        /// `target` takes the leadership over from `source`.
        case lead
    }

    package var kind: Kind
    /// The goal that the step serves.
    ///
    /// Nil if an operator requested the step, or if a previous leader of group 0 started it.
    package var goal: PlacementGoal?
    /// The group that this step affects.
    package var group: GroupID
    /// The shard that a `split` step splits; reports show it only as part of `text`.
    package var shard: ShardID?
    /// The node that loses a replica, a vote or the leadership.
    package var source: NodeID?
    /// The node that gains a replica, a vote or the leadership.
    package var target: NodeID?
    /// About how many bytes the step sends.
    package var bytes: UInt64 = 0
    /// The number of bytes that the step has copied so far.
    package var arrivedBytes: UInt64 = 0
    /// The step and its reason as one sentence.
    package var text = ""

    package init(_ kind: Kind, _ group: GroupID, from source: NodeID? = nil, to target: NodeID? = nil) {
        self.kind = kind
        self.group = group
        self.source = source
        self.target = target
    }
}
