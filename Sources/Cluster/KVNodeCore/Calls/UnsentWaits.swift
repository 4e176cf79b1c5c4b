import DequeModule
import KVBase
import KVTransport

/// Holds blocked clients' messages that did not fit into a peer's send queue, so that they can be resent in order.
///
/// Other calls do not need this, because they time out within seconds and are then retried. A blocked client's call
/// stays open for a minute.
struct UnsentWaits {
    /// The maximum number of bytes queued for one peer.
    ///
    /// Messages beyond the limit are dropped, and the affected clients wait until their calls time out.
    static let bytesMax = 64 << 20
    private static let overheadBytes = 64

    private var queues: [NodeID: (calls: Deque<PeerCall>, byteCount: Int)] = [:]

    static func concerns(_ call: PeerCall) -> Bool {
        call.topic == PeerTopic.wait.rawValue || call.topic == PeerTopic.withdraw.rawValue
    }

    var isEmpty: Bool { queues.isEmpty }
    /// The peers with unsent messages, in a deterministic order.
    var nodes: [NodeID] { queues.keys.ordered() }

    func first(for node: NodeID) -> PeerCall? { queues[node]?.calls.first }

    mutating func append(_ call: PeerCall, for node: NodeID) {
        let size = call.payload.count + Self.overheadBytes
        guard (queues[node]?.byteCount ?? 0) + size <= Self.bytesMax else { return }
        queues[node, default: ([], 0)].calls.append(call)
        queues[node]?.byteCount += size
    }

    mutating func removeFirst(for node: NodeID) {
        guard let call = queues[node]?.calls.popFirst() else { return }
        queues[node]?.byteCount -= call.payload.count + Self.overheadBytes
        if first(for: node) == nil { forget(node) }
    }

    mutating func forget(_ node: NodeID) { queues[node] = nil }
}
