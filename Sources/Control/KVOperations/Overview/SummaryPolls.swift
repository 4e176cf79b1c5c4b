import KVBase
import KVNodeCore
import KVService

/// Decides which peers to ask for their node summary, and caches the answers.
///
/// Concurrent callers share one poll of requests, and each poll asks a limited number of peers. Traffic therefore
/// does not grow with the number of open consoles or with the cluster's size.
struct SummaryPolls {
    typealias Waiter = @Sendable () -> Void

    /// The outcome of the last question to a peer.
    struct Known {
        var summary: NodeSummary?
        var isSilent = false
        var askedAt: UInt64
    }

    static let askedMax = 32
    static let waitersMax = 256
    /// The minimum time between the starts of two polls.
    static let pauseNanoseconds: UInt64 = 500_000_000

    private(set) var known: [NodeID: Known] = [:]
    /// The size of this node's data, cached because computing it visits every tablet.
    var ownSize: (bytes: UInt64, validUntil: UInt64) = (0, 0)
    private var begunAt: UInt64?
    private var isAsking = false
    private var waiters: [Waiter] = []

    /// Starts a poll if it is time, and returns the peers to ask, least recently asked first.
    mutating func begin(among peers: [NodeID], now: UInt64) -> [NodeID] {
        guard !isAsking, begunAt.map({ now >= $0 + Self.pauseNanoseconds }) ?? true else { return [] }
        let ranked = peers.map { (known[$0]?.askedAt ?? 0, $0) }.ordered { $0 < $1 }
        let asked = ranked.prefix(Self.askedMax).map(\.1)
        for peer in asked { known[peer, default: Known(askedAt: now)].askedAt = now }
        (begunAt, isAsking) = (now, !asked.isEmpty)
        return asked
    }

    /// Queues a caller until the poll ends; returns false if no poll is running or the queue is full.
    mutating func hold(_ waiter: @escaping Waiter) -> Bool {
        guard isAsking, waiters.count < Self.waitersMax else { return false }
        waiters.append(waiter)
        return true
    }

    /// Records the peers' answers, and returns the waiting callers.
    mutating func end(with answers: PeerAnswers) -> [Waiter] {
        note(answers)
        isAsking = false
        defer { waiters = [] }
        return waiters
    }

    /// Records answers without ending the poll.
    mutating func note(_ answers: PeerAnswers) {
        for (peer, answer) in answers {
            if case .failure(let error) = answer, error.code == .timeout {
                known[peer]?.isSilent = true
            } else {
                // There is no summary if the connection was lost.
                known[peer]?.summary = try? NodeSummary(decoding: answer.get())
                known[peer]?.isSilent = false
            }
        }
    }

    /// Forgets the nodes that have left the cluster.
    mutating func keep(where isMember: (NodeID) -> Bool) {
        for peer in known.keys where !isMember(peer) { known[peer] = nil }
    }
}
