import KVBase
import KVNodeCore
import KVRequests

/// Runs a scan or a count on the nodes that hold its shards, and combines their findings.
///
/// Each poll asks all needed nodes in parallel. An answer names the shards that it covers, and the next poll asks for
/// the rest. So each shard is read exactly once, and the query finishes even if some shard is moving at every moment.
///
/// SENDABLE: touched on the home scheduler only.
final class ScatteredQuery: @unchecked Sendable {
    static let retryNanoseconds: UInt64 = 10_000_000
    /// How long to wait for any response from a node before retrying the request.
    ///
    /// A node that is still working on the request sends a keepalive every second.
    private static let silenceNanosecondsMax: UInt64 = 2_500_000_000

    private let scans: Scans
    private let query: ShardQuery
    private let completion: Scans.FindingsCompletion
    private let isShortened: Bool
    private var missing: Set<ShardID>
    private var parts: [ShardFindings] = []
    private var openAnswers = 0
    private var failure: ServiceError?
    /// The time at which to stop retrying; set only after the first poll, which has no time limit.
    private var deadline: UInt64?

    init(
        _ query: ShardQuery,
        at scans: Scans,
        isShortened: Bool = true,
        _ completion: @escaping Scans.FindingsCompletion
    ) {
        self.scans = scans
        self.query = query
        self.isShortened = isShortened
        self.completion = completion
        missing = Set(query.shards)
    }

    /// Asks for the shards that have not been read yet.
    func beginPoll() {
        if let retirement = scans.core.lifecycle.retirement { return completion(.failure(retirement)) }
        var assigned: [NodeID: [ShardID]] = [:]
        for shard in missing.ordered() {
            if let source = source(of: shard) { assigned[source, default: []].append(shard) }
        }
        guard !assigned.isEmpty else { return endPoll() }
        openAnswers = assigned.count
        for (source, shards) in assigned.ordered(by: { $0.key < $1.key }) {
            ask(source, query.part(shards, isShortened: isShortened)) { [self] result in
                scans.core.home.perform { [self] in note(result) }
            }
        }
    }

    /// The node to ask for a shard; the first attempt prefers this node, and retries prefer the leader.
    private func source(of shard: ShardID) -> NodeID? {
        let group = scans.core.cluster.shardMap.owner(of: shard).group
        let (leader, isRetry) = (scans.core.leaders.reachableLeader(of: group), deadline != nil)
        if let leader, isRetry { return leader }
        guard leader != nil || query.consistency == .stale else { return nil }
        if scans.core.groups[group].map(scans.core.cluster.mayRead) == true { return scans.core.settings.node }
        return query.consistency == .stale
            ? scans.core.leaders.staleSource(of: group, isRetry: isRetry) ?? leader : leader
    }

    private func ask(_ source: NodeID, _ part: ShardQuery, _ answered: @escaping Scans.FindingsCompletion) {
        guard source != scans.core.settings.node else { return scans.readAvailableShards(part, answered) }
        let topic: PeerTopic = part.censusPrefix == nil ? .shardQuery : .census
        scans.core.calls.call(source, topic, part.encoded, timeoutNanoseconds: Self.silenceNanosecondsMax) {
            [self] result in
            scans.compute {
                let findings: Result<ShardFindings, ServiceError> = result.flatMap { payload in
                    guard let findings = try? ShardFindings(decoding: payload),
                        Set(part.shards).isSuperset(of: findings.shards)
                    else { return .failure(ServiceError(.internalError, "node \(source) sent an invalid scan result")) }
                    return .success(findings)
                }
                answered(findings)
            }
        }
    }

    private func note(_ result: Result<ShardFindings, ServiceError>) {
        switch result {
        case .success(let findings):
            missing.subtract(findings.shards)
            if !findings.shards.isEmpty { parts.append(findings) }
        case .failure(let error): failure = error
        }
        openAnswers -= 1
        if openAnswers == 0 { endPoll() }
    }

    private func endPoll() {
        guard let shard = missing.min() else { return finish() }
        guard missing.allSatisfy({ scans.core.cluster.shardMap.ranges.matches(query.markedSlots[$0], of: $0) }) else {
            return completion(.failure(.shardIsMoving(shard)))
        }
        let now = scans.core.clock.monotonicNanoseconds
        let deadline = deadline ?? now + scans.core.settings.shardWaitNanoseconds
        self.deadline = deadline
        guard now < deadline, failure?.code != .overloaded else {
            let group = scans.core.cluster.shardMap.owner(of: shard).group
            let hasLeader = scans.core.leaders.reachableLeader(of: group) != nil
            return completion(
                .failure(hasLeader ? failure ?? .shardIsMoving(shard) : scans.core.leaders.noLeaderError(of: group))
            )
        }
        _ = scans.core.home.schedule(afterNanoseconds: Self.retryNanoseconds) { [self] in beginPoll() }
    }

    private func finish() {
        if parts.count == 1 { return completion(.success(parts[0])) }
        scans.compute { [self, parts] in
            let (findings, isCutShort) = query.merge(parts)
            guard isCutShort, isShortened else { return completion(.success(findings)) }
            // Retry with the full row limit, because the keys are spread unevenly (for example, they share a hash tag).
            scans.core.home.perform { [self] in
                ScatteredQuery(query, at: scans, isShortened: false, completion).beginPoll()
            }
        }
    }
}
