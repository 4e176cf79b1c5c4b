import KVRequests

/// The subject of a call between nodes. docs/formats/peer-call.md
///
/// The numbers are sent, so they are never changed or reused.
enum PeerTopic: UInt32 {
    /// The groups that the sender leads.
    case leaders = 1
    /// A scan or a count over some shards.
    case shardQuery = 2
    /// A command that reports a completed step, for the leader of group 0 to propose.
    case fact = 10
    /// A request to hand over the leadership of a group.
    case leadership = 11
    /// The voters of group 0.
    case introduction = 12
    /// A question for a node's report about its disk and the groups that it leads.
    case report = 20
    /// A question to the leader of group 0 for the status of placement.
    case placement = 21
    /// An administrator's HTTP request that another node has accepted.
    case relay = 26
    /// The state of a replica, for the recovery of its group.
    case survivingReplica = 30
    /// A batch of published messages, changed keys and subscriptions.
    case messages = 50
    /// A batch of `messages` that is relayed through a third node.
    case relayedMessages = 51
    /// A blocked client's `WaitOrder` for a leader.
    case wait = 40
    /// The cancellation of a `wait`.
    case withdraw = 41
    /// A count by database over some shards.
    case census = 60
    /// A read of some shards' changes.
    case changes = 70
    /// A request for a node's `HistoryReport`.
    case histories = 78
    /// An order to the leader of group 0 to set the retention of changes.
    case retention = 79
    /// A question for a node's health and counters, for the console.
    case summary = 80
    /// An order to fetch and serve a request that is too long for one message.
    case longRequest = 90
    /// A request for one part of a long request or reply.
    case messagePart = 91
}

extension PeerTopic {
    /// Whether an answer takes time in proportion to the data; the timeout then limits only the receiver's silence.
    var isLengthy: Bool { self == .shardQuery || self == .census || self == .relay || self == .longRequest }
}

typealias CallCompletion = @Sendable (Result<[UInt8], ServiceError>) -> Void
