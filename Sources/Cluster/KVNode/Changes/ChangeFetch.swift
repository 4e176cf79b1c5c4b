import KVBase
import KVRequests

/// Runs a `ChangeRead` on replicas of its shards, wherever they are, until every shard has answered.
///
/// Any replica can answer, because all have the same history. Each round asks one node for each group.
///
/// SENDABLE: touched on the home scheduler only.
final class ChangeFetch: @unchecked Sendable {
    typealias Completion = @Sendable (Result<[ShardID: ShardChanges], ServiceError>) -> Void

    private static let retryNanoseconds: UInt64 = 20_000_000
    /// How long a peer may take beyond its wait for a leader and its hold.
    private static let answerNanosecondsMax: UInt64 = 1_000_000_000

    private let node: Node
    private var read: ChangeRead
    private let completion: Completion
    private var found: [ShardID: ShardChanges] = [:]
    private var openAnswers = 0
    private var failure: ServiceError?
    /// When retries end; set after the first round.
    private var deadline: UInt64?

    /// Starts a fetch on the home scheduler; `completion` runs there, and never before this call returns.
    static func run(_ read: ChangeRead, at node: Node, _ completion: @escaping Completion) {
        ChangeFetch(read, at: node, completion).beginRound()
    }

    private init(_ read: ChangeRead, at node: Node, _ completion: @escaping Completion) {
        (self.read, self.node, self.completion) = (read, node, completion)
    }

    private func beginRound() {
        let groups = Dictionary(grouping: read.starts) { node.shardMap.owner(of: $0.shard).group }
        openAnswers = groups.count
        for (group, starts) in groups.ordered(by: { $0.key < $1.key }) {
            var part = read
            (part.starts, part.bytesMax) = (starts, max(1, read.bytesMax / groups.count))
            let (source, shards) = (source(of: group), part.shards)
            ask(source, group, part) { [self] result in
                node.home.execute { [self] in note(result, for: shards, of: group, from: source) }
            }
        }
    }

    /// This node comes first, then the leader, then the other replicas; one of those may still reach the leader.
    private func source(of group: GroupID) -> NodeID? {
        let own = node.groups[group].map(node.mayRead) == true ? [node.settings.node] : []
        let leader = node.reachableLeader(of: group).map { [$0] } ?? []
        let others = node.remote.isPlaced ? node.remote.holders.others(of: group) : node.connected.keys.ordered()
        let candidates = own + (leader + others).filter(node.canCall)
        return node.changeFeed.sources.choose(from: candidates, for: group, now: node.clock.monotonicNanoseconds)
    }

    private func ask(_ source: NodeID?, _ group: GroupID, _ part: ChangeRead, _ reply: @escaping Node.ChangesReply) {
        if let retirement = node.retirement { return reply(.failure(retirement)) }
        guard let source else { return reply(.failure(node.noLeaderError(of: group))) }
        guard source != node.settings.node else { return node.readChanges(part, reply) }
        let patience =
            node.settings.leaderWaitNanoseconds + part.holdMilliseconds * 1_000_000 + Self.answerNanosecondsMax
        node.call(source, .changes, part.encoded, timeoutNanoseconds: patience) { [node] result in
            // The stream cannot be on while a member is too old to know the topic.
            if case .failure(let error) = result {
                return reply(.failure(error.code == .badRequest ? .changesOff : error))
            }
            node.environment.scanners.submit {
                guard let parts = try? [ShardChanges](decoding: result.get()) else {
                    return reply(.failure(ServiceError(.internalError, "node \(source) sent invalid changes")))
                }
                reply(.success(parts))
            }
        }
    }

    private func note(
        _ result: Result<[ShardChanges], ServiceError>,
        for shards: [ShardID],
        of group: GroupID,
        from source: NodeID?
    ) {
        switch result {
        case .success(let parts): for part in parts { found[part.shard] = part }
        case .failure(let error): if failure?.code != .changesOff { failure = error }
        }
        if let source, failure?.code != .changesOff {
            let hasFailed = shards.contains { found[$0] == nil }
            node.changeFeed.sources.note(source, of: group, hasFailed: hasFailed, now: node.clock.monotonicNanoseconds)
        }
        openAnswers -= 1
        if openAnswers == 0 { endRound() }
    }

    private func endRound() {
        read.starts.removeAll { found[$0.shard] != nil }
        guard let shard = read.starts.first?.shard else { return completion(.success(found)) }
        let now = node.clock.monotonicNanoseconds
        let deadline = deadline ?? now + node.shardWaitNanoseconds
        self.deadline = deadline
        guard now < deadline, failure?.code != .changesOff, node.retirement == nil else {
            return completion(.failure(node.retirement ?? failure ?? node.movingError(shard)))
        }
        // The shards that have answered must not wait for a hold.
        read.holdMilliseconds = 0
        _ = node.home.schedule(afterNanoseconds: Self.retryNanoseconds) { [self] in beginRound() }
    }
}
