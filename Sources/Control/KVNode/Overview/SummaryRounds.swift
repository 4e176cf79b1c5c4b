import KVBase
import KVService

/// Decides which peers to ask for their node summary, and caches the answers.
///
/// Concurrent callers share one round of requests, and each round asks a limited number of peers. Traffic therefore
/// does not grow with the number of open consoles or with the cluster's size.
struct SummaryRounds {
    typealias Waiter = @Sendable () -> Void

    /// The outcome of asking a peer for its summary.
    enum Answer {
        case summary(NodeSummary)
        case timedOut
        /// The connection was lost, or the peer runs an older version.
        case refused
    }

    /// The outcome of the last question to a peer.
    struct Known {
        var summary: NodeSummary?
        var isSilent = false
        var askedAt: UInt64
    }

    static let askedMax = 32
    static let waitersMax = 256
    /// The minimum time between the starts of two rounds.
    static let pauseNanoseconds: UInt64 = 500_000_000

    private(set) var known: [NodeID: Known] = [:]
    /// The size of this node's data, cached because computing it visits every tablet.
    var ownSize: (bytes: UInt64, validUntil: UInt64) = (0, 0)
    private var begunAt: UInt64?
    private var missingCount = 0
    private var waiters: [Waiter] = []

    /// Starts a round if it is time, and returns the peers to ask, least recently asked first.
    mutating func begin(among peers: [NodeID], now: UInt64) -> [NodeID] {
        guard missingCount == 0, begunAt.map({ now >= $0 + Self.pauseNanoseconds }) ?? true else { return [] }
        let ranked = peers.map { (known[$0]?.askedAt ?? 0, $0) }.ordered { $0 < $1 }
        let asked = ranked.prefix(Self.askedMax).map(\.1)
        for peer in asked { known[peer, default: Known(askedAt: now)].askedAt = now }
        (begunAt, missingCount) = (now, asked.count)
        return asked
    }

    /// Queues a caller until the round ends; returns false if no round is running or the queue is full.
    mutating func hold(_ waiter: @escaping Waiter) -> Bool {
        guard missingCount > 0, waiters.count < Self.waitersMax else { return false }
        waiters.append(waiter)
        return true
    }

    /// Records a peer's answer; if it was the last answer of the round, returns the waiting callers.
    mutating func take(_ answer: Answer, from peer: NodeID) -> [Waiter] {
        switch answer {
        case .summary(let summary):
            known[peer]?.summary = summary
            known[peer]?.isSilent = false
        case .timedOut: known[peer]?.isSilent = true
        case .refused: known[peer] = known[peer].map { Known(askedAt: $0.askedAt) }
        }
        missingCount -= 1
        guard missingCount == 0 else { return [] }
        defer { waiters = [] }
        return waiters
    }

    /// Forgets the nodes that have left the cluster.
    mutating func keep(where isMember: (NodeID) -> Bool) {
        for peer in known.keys where !isMember(peer) { known[peer] = nil }
    }
}
