package import KVBase

/// The cluster's members, as one node sees them.
public struct ClusterMembers: Sendable, Equatable, Codable {
    /// A node of the cluster.
    public struct Member: Sendable, Equatable, Codable {
        /// The node's id.
        public var id: String
        /// The random id of the node's data directory; nil until the node has connected.
        public var incarnation: String?
        /// The intended role: `voter`, `learner`, or `standby` for a node in a standby zone that is not a learner.
        public var role: String
        /// `steady`, `awaited`, `catching_up` or `leaving`.
        public var state: String
        /// Whether the reporting node is this member or is connected to it.
        public var isReachable: Bool
        /// The member's addresses by protocol, including `peer`.
        public var addresses: [String: String]
        /// The member's replicas, sorted by group.
        public var replicas: [Replica]

        package init(
            id: NodeID,
            incarnation: Incarnation?,
            addresses: [String: String],
            isReachable: Bool,
            isVoter: Bool,
            isStandby: Bool = false,
            state: State,
            replicas: [Replica]
        ) {
            self.id = id.description
            self.incarnation = incarnation?.description
            self.role = !isVoter ? "learner" : isStandby ? "standby" : "voter"
            self.state = state.rawValue
            self.isReachable = isReachable
            self.addresses = addresses
            self.replicas = replicas
        }

        /// Whether no membership change is in progress for this member.
        public var isSteady: Bool { state == State.steady.rawValue }
    }

    package enum State: String, Sendable {
        /// No change is in progress.
        case steady
        /// The node was added, but has not yet been started with `kvnode --join`.
        case awaited
        /// The node is receiving the data that it lacks.
        case catchingUp = "catching_up"
        /// The node is being removed.
        case leaving
    }

    /// A member's replica of one group.
    public struct Replica: Sendable, Equatable, Codable {
        /// The group.
        public var group: String
        /// The replica's id within the group.
        public var replica: String
        /// `voter`, `learner`, `outgoing` (leaving a joint configuration) or `planned`.
        public var role: String
        /// How many log entries the replica is behind its leader, if known.
        public var lag: UInt64?

        private enum CodingKeys: String, LenientKey {
            case group, replica, role, lag
        }

        package init(group: GroupID, replica: ReplicaID, role: String, lag: UInt64?) {
            self.group = group.description
            self.replica = replica.description
            self.role = role
            self.lag = lag
        }

        package var ids: (group: GroupID, replica: ReplicaID) {
            (GroupID(reported: group), ReplicaID(reported: replica))
        }
    }

    /// The cluster.
    public var cluster: String
    /// The leader of group 0, which accepts membership changes; nil if unknown.
    public var leader: String?
    /// The members, sorted by id.
    public var members: [Member]
    /// Warnings for an operator who adds a member.
    public var notes: [String] = []

    private enum CodingKeys: String, LenientKey {
        case cluster, leader, members, notes
    }

    package init(cluster: ClusterID, leader: NodeID?, members: [Member]) {
        self.cluster = cluster.description
        self.leader = leader?.description
        self.members = members
    }
}

// Nodes send `reachable`, but `kvctl --output json` prints `isReachable`. Both names have shipped and cannot change, so
// this type needs different keys for decoding and encoding.
extension ClusterMembers.Member: CustomResponse {
    private enum ResponseKeys: String, LenientKey {
        case id, incarnation, role, state, reachable, addresses, replicas
    }

    /// Decodes a node's response; a missing field gets its empty value.
    public init(from decoder: any Decoder) throws {
        let container = try decoder.container(keyedBy: ResponseKeys.self)
        id = try container.decode(String.self, forKey: .id)
        incarnation = try container.decodeIfPresent(String.self, forKey: .incarnation)
        role = try container.decode(String.self, forKey: .role)
        state = try container.decode(String.self, forKey: .state)
        isReachable = try container.decode(Bool.self, forKey: .reachable)
        addresses = try container.decode([String: String].self, forKey: .addresses)
        replicas = try container.decode([ClusterMembers.Replica].self, forKey: .replicas)
    }

    func adjust(_ fields: inout ResponseFields) {
        fields.insert("reachable", isReachable, after: "state")
        fields.omit("isReachable")
    }
}

/// The outcome of an attempt to transfer a group's leadership.
public struct LeadershipTransfer: Sendable, Equatable, Codable {
    /// The group.
    public var group: String
    /// The node that was asked to lead.
    public var target: String
    /// The current leader, if the previous leader knows it.
    public var leader: String?

    package init(group: GroupID, target: NodeID, leader: NodeID?) {
        self.group = group.description
        self.target = target.description
        self.leader = leader?.description
    }
}
