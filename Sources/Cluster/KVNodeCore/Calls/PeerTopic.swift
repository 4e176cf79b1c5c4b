package import KVRequests

/// Identifies the kind of a call between nodes (see docs/formats/peer-call.md).
///
/// The raw values are part of the wire format, so they must never be changed or reused.
package enum PeerTopic: UInt32 {
    /// The groups that the sender leads.
    case leaders = 1
    /// A scan or a count over some shards.
    case shardQuery = 2
    /// Asks the leader of group 0 to propose a command that records a completed step.
    case fact = 10
    /// A request to hand over the leadership of a group.
    case leadership = 11
    /// Tells a peer which nodes are the voters of group 0.
    case introduction = 12
    /// A `SilenceNotice` from the leader of group 0.
    case silence = 13
    /// Asks a node to report on its disk and on the groups that it leads.
    case report = 20
    /// Asks the leader of group 0 for the placement status.
    case placement = 21
    /// An administrator's HTTP request, forwarded by the node that received it.
    case relay = 26
    /// The state of a replica, for the recovery of its group.
    case survivingReplica = 30
    /// Asks for a node's replicas, for the recovery of the cluster.
    case recoverySurvey = 31
    /// A `RecoveryOrder` for a survivor.
    case recoveryOrder = 32
    /// A batch of published messages, changed keys and subscriptions.
    case messages = 50
    /// A batch of pub/sub messages that is relayed through a third node.
    case relayedMessages = 51
    /// A blocked client's `WaitOrder` for a leader.
    case wait = 40
    /// Cancels a blocked client's `WaitOrder`.
    case withdraw = 41
    /// Asks for the number of keys in each database, over the given shards.
    case census = 60
    /// Asks a node to read the change history of some shards.
    case changes = 70
    /// A request for a node's `HistoryReport`.
    case histories = 78
    /// Asks the leader of group 0 to set the change stream's retention.
    case retention = 79
    /// Asks for a node's health and counters, which the console shows.
    case summary = 80
    /// A `SizeReport` for the leader of group 0.
    case sizes = 81
    /// Asks the leader of group 0 to change the eviction rules.
    case evictionRules = 82
    /// Asks the leader of group 0 to apply ACL SETUSER or DELUSER.
    case userChange = 84
    /// Asks a node to answer once it has applied group 0's log up to an index.
    case usersApplied = 85
    /// A `SentinelNotice`, sent only to nodes that announce the address `resp_sentinel`.
    case sentinel = 87
    /// Tells the receiver to fetch and run a request that is too long for one message.
    case longRequest = 90
    /// A request for one part of a long request or reply.
    case messagePart = 91
    /// Asks the leader of group 0 to change a record.
    case record = 92
    /// A question for a named service, which a part of the server has registered with `ClusterService`.
    case service = 93
    /// A `ProgressNotice` from one standby node to another.
    case standbyProgress = 94
    /// A `StandbyPoll`, which asks for the terms and commit indexes of a node's replicas.
    case standbyPoll = 95
    /// Asks a standby node where a recovery would cut its logs.
    case standbyCut = 96
    /// An `AnswerNotice`, which renews or releases answers that the receiver keeps open for the sender.
    case openAnswers = 97
    /// An empty notice: the sender keeps replies that peers have yet to fetch, so its removal should wait.
    case keptReplies = 98
    /// A `HistoryCheck`, which asks a leader whether its log continues that of a standby replica.
    case standbyHistory = 99
}

extension PeerTopic {
    /// Whether the time to answer grows with the amount of data.
    ///
    /// Such a call times out only if the receiver stops reporting that it is still working.
    var isLengthy: Bool { [.shardQuery, .census, .relay, .longRequest, .service, .recoverySurvey].contains(self) }
}

package typealias CallCompletion = @Sendable (Result<[UInt8], ServiceError>) -> Void
