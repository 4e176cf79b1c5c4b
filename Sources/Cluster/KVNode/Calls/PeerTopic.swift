import KVBase
import KVRequests

/// The subject of a call between nodes. docs/formats/peer-call.md
///
/// The numbers are sent, so they are never changed or reused.
enum PeerTopic: UInt32 {
    /// The groups that the sender leads.
    case leaders = 1
    /// A scan or a count over some shards.
    case shardQuery = 2
    /// A proven fact for the leader of group 0 to propose.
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
    /// Such a batch on its way through a third node.
    case relayedMessages = 51
    /// A blocked client's order to a leader.
    case wait = 40
    /// The end of such an order.
    case withdraw = 41
    /// A count by database over some shards.
    case census = 60
    /// A read of some shards' changes.
    case changes = 70
    /// A question for the extent of the histories of changes that a node holds.
    case histories = 78
    /// An order to the leader of group 0 to set the retention of changes.
    case retention = 79
    /// A question for a node's health and counters, for the console.
    case summary = 80
    /// An order to fetch and serve a request that is too long for one message.
    case longRequest = 90
    /// A question for a part of such a request, or of such a reply.
    case messagePart = 91
}

extension PeerTopic {
    /// Whether an answer takes time in proportion to the data; the timeout then limits only the receiver's silence.
    var isLengthy: Bool { self == .shardQuery || self == .census || self == .relay || self == .longRequest }
}

/// Takes the answer to a call.
typealias CallCompletion = @Sendable (Result<[UInt8], ServiceError>) -> Void

extension Node {
    /// Passes a question or a notice to the handler of its topic, on the home scheduler.
    ///
    /// The handler of a question calls `reply` once, from any thread, or throws. For a notice, `reply` does nothing.
    func handle(_ topic: PeerTopic, _ payload: [UInt8], from node: NodeID, reply: @escaping CallCompletion) throws {
        switch topic {
        case .leaders: noteClaims(try LeaderClaims(decoding: payload), of: node)
        case .shardQuery, .census: readAvailableShards(try ShardQuery(decoding: payload)) { reply($0.map(\.encoded)) }
        case .changes: readChanges(try ChangeRead(decoding: payload)) { reply($0.map(\.encoded)) }
        case .messages: messageLinks.receive(payload, from: node, reply: reply)
        case .relayedMessages: try MessageRelay(self).receive(payload, from: node, reply: reply)
        case .fact: try proposeFact(payload)
        case .leadership: handOverIfFit(try LeadershipRequest(decoding: payload))
        case .introduction: meet(try Introduction(decoding: payload))
        case .summary: reply(.success(makeSummary(version: payload.first ?? 0).encoded))
        case .report: reply(.success(makeReport().encoded))
        case .placement: describePlacement(reply: reply)
        case .relay: AdminRelay(self).receive(payload, from: node, reply: reply)
        case .histories: reply(.success(historyReport.encoded))
        case .retention: try orderRetention(payload, reply: reply)
        case .wait: takeWait(try WaitOrder(decoding: payload), from: node, reply: reply)
        case .withdraw: try withdrawWait(payload)
        case .longRequest: try LongForwarding(self).serve(payload, from: node, reply: reply)
        case .messagePart: reply(.success(try remote.longMessages.part(askedFor: payload)))
        case .survivingReplica: reply(.success(try describeSurvivor(payload)))
        }
    }
}
