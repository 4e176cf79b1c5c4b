import KVBase
import KVEnvironment

/// The questions that this node has asked and that have no answer yet.
struct OpenCalls {
    struct Call {
        let target: NodeID
        let timeoutNanoseconds: UInt64
        let timeout: any ScheduledJob
        let completion: CallCompletion
    }

    /// The limit is per node, so that one slow peer cannot block calls to the others.
    static let perNodeMax = 4_096

    private var calls: [NodeID: [UInt64: Call]] = [:]
    private var lastID: UInt64

    /// `firstID` is random, so that an answer to an earlier process matches no call.
    init(firstID: UInt64) { lastID = firstID }

    /// The number for another call to a node; nil if too many are open.
    mutating func makeID(for node: NodeID) -> UInt64? {
        guard calls[node]?.count ?? 0 < Self.perNodeMax else { return nil }
        lastID &+= 1
        return lastID
    }

    mutating func add(_ call: Call, id: UInt64) { calls[call.target, default: [:]][id] = call }

    /// Removes a call; nil if it has already ended.
    mutating func take(_ id: UInt64, to node: NodeID) -> Call? { calls[node]?.removeValue(forKey: id) }

    /// The open calls to a node, in a repeatable order.
    func ids(to node: NodeID) -> [UInt64] { calls[node]?.keys.sorted() ?? [] }
}
