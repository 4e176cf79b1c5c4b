import KVBase
import KVRaft

/// Finds elections in a run without faults: only a transfer or a new group may cause one.
struct CalmLeadership {
    /// The groups that have had a leader.
    private var led: Set<GroupID> = []
    /// The groups whose leader has begun a transfer, and the term of that leader.
    private var transferred: [GroupID: Term] = [:]

    /// Takes an outgoing message, and describes it if it begins an election without a cause.
    mutating func flaw(in message: Message, of group: GroupID, from node: NodeID) -> String? {
        switch message.payload {
        case .timeoutNow: transferred[group] = message.term
        case .append, .heartbeat:
            led.insert(group)
            if let term = transferred[group], message.term > term { transferred[group] = nil }
        case .vote(let request) where !request.isTransfer && led.contains(group) && transferred[group] == nil:
            return "node \(node) stands for term \(message.term) of group \(group)"
        default: break
        }
        return nil
    }
}
