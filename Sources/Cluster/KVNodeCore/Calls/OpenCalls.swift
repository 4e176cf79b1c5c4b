import KVBase
import KVEnvironment

/// Tracks the calls to other nodes that are still waiting for an answer.
struct OpenCalls {
    struct Call {
        let target: NodeID
        /// Whether the call is for a blocked client; such calls are bounded by the connection limits, not by
        /// `perNodeMax`.
        var isWait = false
        let timeoutNanoseconds: UInt64
        let timeout: any ScheduledJob
        let completion: CallCompletion
    }

    /// The maximum number of unanswered calls to one node.
    ///
    /// The limit is per node, so that one slow peer cannot block calls to other peers.
    static let perNodeMax = 4_096

    private var calls: [NodeID: [UInt64: Call]] = [:]
    private var waitCounts: [NodeID: Int] = [:]
    private var lastID: UInt64

    /// Creates an empty table of calls.
    ///
    /// `firstID` must be random, so that a late answer from before a restart cannot match a new call.
    init(firstID: UInt64) { lastID = firstID }

    /// The id for a new call to a node; nil if too many calls are open.
    mutating func makeID(for node: NodeID, isWait: Bool = false) -> UInt64? {
        guard isWait || (calls[node]?.count ?? 0) - waitCounts[node, default: 0] < Self.perNodeMax else { return nil }
        lastID &+= 1
        return lastID
    }

    mutating func add(_ call: Call, id: UInt64) {
        calls[call.target, default: [:]][id] = call
        if call.isWait { waitCounts[call.target, default: 0] += 1 }
    }

    /// Removes a call; nil if it has already ended.
    mutating func take(_ id: UInt64, to node: NodeID) -> Call? {
        let call = calls[node]?.removeValue(forKey: id)
        if call?.isWait == true { waitCounts[node, default: 0] -= 1 }
        return call
    }

    /// The open calls to a node, in a repeatable order.
    func ids(to node: NodeID) -> [UInt64] { calls[node]?.keys.ordered() ?? [] }
}
