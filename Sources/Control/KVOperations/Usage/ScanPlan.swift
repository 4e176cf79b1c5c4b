import KVBase
import KVShard

/// Decides which node reads which shard next, in a scan for big keys.
///
/// Each node reads one shard at a time. Followers come first, because leaders serve the clients. If a replica fails,
/// another continues at the same cursor.
struct ScanPlan {
    struct Replicas {
        var nodes: [NodeID]
        var leader: NodeID?
    }

    struct Assignment: Equatable {
        let shard: ShardID
        let node: NodeID
        let cursor: SpaceCursor
    }

    private struct Unfinished {
        var cursor = SpaceCursor()
        var reader: NodeID?
        var refusals: [NodeID: String] = [:]
        /// How often all replicas have failed since the last successful step.
        var failedRounds = 0
        var notBefore: UInt64 = 0
    }

    /// The maximum number of rounds in which all replicas of a shard are tried.
    ///
    /// Together with the pauses between them, the rounds last longer than an election or a shard move.
    private static let roundsMax = 5
    private static let pauseNanoseconds: UInt64 = 1_000_000_000

    /// The shard ranges of this plan; a step counts only if it covered exactly the slots that they give its shard.
    private(set) var ranges: ShardRanges
    /// The shards that were given up, with the reasons.
    private(set) var missing: [ShardID: String] = [:]
    private var unfinished: [ShardID: Unfinished]

    init(_ ranges: ShardRanges) {
        self.ranges = ranges
        unfinished = Dictionary(uniqueKeysWithValues: ranges.shards.map { ($0, Unfinished()) })
    }

    var shardCount: Int { ranges.count }
    var isFinished: Bool { unfinished.isEmpty }
    var finishedCount: Int { shardCount - unfinished.count - missing.count }

    /// Adopts the splits of a newer map; both halves continue at the cursor of the shard that was split.
    ///
    /// If a shard has a step in progress, its split waits for a later call, because that step may cover both halves.
    mutating func follow(_ newer: ShardRanges) {
        for split in newer.splits.dropFirst(ranges.splits.count) {
            guard unfinished[split.shard]?.reader == nil else { return }
            ranges.split(at: split.cut)
            let rest = unfinished[split.shard].map { Unfinished(cursor: $0.cursor) }
            (unfinished[split.shard], unfinished[split.upper]) = (rest, rest)
            missing[split.upper] = missing[split.shard]
        }
    }

    /// Returns the steps to start now; each must be reported as `stepped` or `failed`.
    mutating func assign(at now: UInt64, replicas: (ShardID) -> Replicas) -> [Assignment] {
        var busy = Set(unfinished.values.compactMap(\.reader))
        var assignments: [Assignment] = []
        for (shard, state) in unfinished.ordered(by: { $0.key < $1.key })
        where state.reader == nil && state.notBefore <= now {
            let replicas = replicas(shard)
            let untried = replicas.nodes.filter { state.refusals[$0] == nil }
            let followers = untried.filter { $0 != replicas.leader }
            if untried.isEmpty {
                endRound(of: shard, state, at: now)
            } else if let node = (followers.isEmpty ? untried : followers).first(where: { !busy.contains($0) }) {
                busy.insert(node)
                unfinished[shard]?.reader = node
                assignments.append(Assignment(shard: shard, node: node, cursor: state.cursor))
            }
        }
        return assignments
    }

    /// Records a successful step; `next` is nil at the end of the shard.
    mutating func stepped(_ shard: ShardID, to next: SpaceCursor?) {
        unfinished[shard] = next.map { Unfinished(cursor: $0, refusals: unfinished[shard]?.refusals ?? [:]) }
    }

    mutating func failed(_ step: Assignment, because reason: String) {
        unfinished[step.shard]?.reader = nil
        unfinished[step.shard]?.refusals[step.node] = reason
    }

    private mutating func endRound(of shard: ShardID, _ state: Unfinished, at now: UInt64) {
        let rounds = state.failedRounds + 1
        guard rounds == Self.roundsMax else {
            let retry = Unfinished(cursor: state.cursor, failedRounds: rounds, notBefore: now + Self.pauseNanoseconds)
            unfinished[shard] = retry
            return
        }
        let reasons = state.refusals.ordered { $0.key < $1.key }.map { "node \($0.key): \($0.value)" }
        missing[shard] = reasons.isEmpty ? "no replica is known" : reasons.joined(separator: ". ")
        unfinished[shard] = nil
    }
}
