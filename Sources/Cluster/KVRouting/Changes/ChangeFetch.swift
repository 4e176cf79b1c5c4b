import KVBase
import KVNodeCore
import KVRequests

/// Runs a `ChangeRead` on replicas of its shards, wherever they are, until every shard has answered.
///
/// Any replica can answer, because all have the same history. Each poll asks one node for each group. If one of
/// the shards is split before it has answered, the fetch fails with `shardsChanged`.
///
/// SENDABLE: touched on the home scheduler only.
final class ChangeFetch: @unchecked Sendable {
    typealias Completion = @Sendable (Result<[ShardID: ShardChanges], ServiceError>) -> Void

    private static let retryNanoseconds: UInt64 = 20_000_000
    /// How long a peer may take to answer, not counting the time that it may spend waiting for a leader or for changes.
    private static let answerNanosecondsMax: UInt64 = 1_000_000_000

    private let changeReader: ChangeReader
    private var read: ChangeRead
    private let completion: Completion
    private var found: [ShardID: ShardChanges] = [:]
    private var openAnswers = 0
    private var failure: ServiceError?
    /// The time at which to stop retrying; set after the first poll.
    private var deadline: UInt64?

    /// Starts a fetch on the home scheduler; `completion` runs there, and never before this call returns.
    static func run(_ read: ChangeRead, at changeReader: ChangeReader, _ completion: @escaping Completion) {
        ChangeFetch(read, at: changeReader, completion).beginPoll()
    }

    private init(_ read: ChangeRead, at changeReader: ChangeReader, _ completion: @escaping Completion) {
        (self.read, self.changeReader, self.completion) = (read, changeReader, completion)
    }

    /// Whether a remaining shard is missing from this node's shard map, or was split after the read was created.
    private var isOutdated: Bool {
        let ranges = changeReader.core.cluster.shardMap.ranges
        return read.starts.contains {
            $0.shard.rawValue >= ranges.count || read.predatesSplit(of: $0.shard, in: ranges)
        }
    }

    private func beginPoll() {
        guard !isOutdated else {
            return changeReader.core.home.execute { [self] in completion(.failure(.shardsChanged)) }
        }
        let groups = Dictionary(grouping: read.starts) { changeReader.core.cluster.shardMap.owner(of: $0.shard).group }
        openAnswers = groups.count
        for (group, starts) in groups.ordered(by: { $0.key < $1.key }) {
            var part = read
            (part.starts, part.bytesMax) = (starts, max(1, read.bytesMax / groups.count))
            let (source, shards) = (changeReader.chooseSource(of: group), part.shards)
            ask(source, group, part) { [self] result in
                changeReader.core.home.execute { [self] in note(result, for: shards, of: group, from: source) }
            }
        }
    }

    private func ask(
        _ source: NodeID?,
        _ group: GroupID,
        _ part: ChangeRead,
        _ reply: @escaping ChangeReader.ChangesReply
    ) {
        if let retirement = changeReader.core.lifecycle.retirement { return reply(.failure(retirement)) }
        guard let source else { return reply(.failure(changeReader.core.leaders.noLeaderError(of: group))) }
        guard source != changeReader.core.settings.node else { return changeReader.readChanges(part, reply) }
        let patience =
            changeReader.core.settings.leaderWaitNanoseconds + part.holdMilliseconds * 1_000_000
            + Self.answerNanosecondsMax
        changeReader.core.calls.call(source, .changes, part.encoded, timeoutNanoseconds: patience) {
            [changeReader] result in
            if case .failure(let error) = result { return reply(.failure(error)) }
            changeReader.core.environment.scanners.submit {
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
        if let source, failure?.code != .changesOff, !isOutdated {
            let hasFailed = shards.contains { found[$0] == nil }
            changeReader.noteSource(source, of: group, hasFailed: hasFailed)
        }
        openAnswers -= 1
        if openAnswers == 0 { endPoll() }
    }

    private func endPoll() {
        read.starts.removeAll { found[$0.shard] != nil }
        guard let shard = read.starts.first?.shard else { return completion(.success(found)) }
        guard !isOutdated else { return completion(.failure(.shardsChanged)) }
        let now = changeReader.core.clock.monotonicNanoseconds
        let deadline = deadline ?? now + changeReader.core.settings.shardWaitNanoseconds
        self.deadline = deadline
        guard now < deadline, failure?.code != .changesOff, changeReader.core.lifecycle.retirement == nil else {
            return completion(.failure(changeReader.core.lifecycle.retirement ?? failure ?? .shardIsMoving(shard)))
        }
        // Retries must not wait for new changes, because that would delay the results already found.
        read.holdMilliseconds = 0
        _ = changeReader.core.home.schedule(afterNanoseconds: Self.retryNanoseconds) { [self] in beginPoll() }
    }
}
