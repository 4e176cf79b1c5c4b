import KVBase
import KVRequests
import KVShard
import KVStorage

/// Runs a batch of plain writes in a round, because some of them may wake blocked clients.
///
/// Each write is a job of its own, after which the blocked clients are served. Joined writes form one job.
struct WakingWrites {
    private static let replyBytesMax = 1 << 20

    /// The results of the writes that ran, which are a prefix of the batch.
    private(set) var answers: [Result<OwnedReply, ServiceError>] = []
    /// The trial's writes that each job has made, with the position of the job's first request.
    private(set) var writes: [(range: Range<Int>, position: Int)] = []
    /// Whether the next write cannot run in a round, and must be logged as it is.
    private(set) var isNextDeclined = false

    /// Runs the first job, and further ones while `mayContinue` returns true.
    init(
        _ batch: Proposals.Filling,
        with job: ExecutorJob<Tablet>,
        on trial: GroupTrial<Tablet>,
        mayContinue: () -> Bool
    ) {
        batch.entry.payload.withUnsafeBytes { payload in
            var (rest, replyBytes) = (batch.requests(in: payload)[...], 0)
            repeat {
                let count = 1 + rest.dropFirst().prefix { $0.item.joinsPrevious }.count
                let (joined, start) = (rest.prefix(count).map { ($0.bytes, $0.shard, $0.epoch) }, trial.writes.count)
                guard let results = job.run(joinedWrites: joined) else {
                    isNextDeclined = true
                    return
                }
                writes.append((start..<trial.writes.count, answers.count))
                job.serveBlockedClients()
                for case .success(let reply) in results { replyBytes += reply.value?.count ?? 0 }
                answers += results
                rest = rest.dropFirst(count)
            } while !rest.isEmpty && replyBytes < Self.replyBytesMax && mayContinue()
        }
    }
}

extension Proposals {
    /// Takes back what a round has left of a lent batch that may wake blocked clients.
    ///
    /// A declined write gets an entry of its own, together with the writes up to the next one that may wake a client.
    mutating func recallLent(after run: WakingWrites, _ clients: (any WaitingClients)?) {
        guard let batch = dropLent(), run.answers.count < batch.items.count else { return }
        batch.entry.payload.withUnsafeBytes { payload in
            let requests = batch.requests(in: payload)
            func isWaking(_ position: Int) -> Bool { clients?.mayBeWoken(by: requests[position].bytes) == true }
            let start = run.answers.count
            var end = start
            if run.isNextDeclined {
                end = (start + 1..<requests.count).first(where: isWaking) ?? requests.count
                while end < requests.count, requests[end].item.joinsPrevious { end += 1 }
            }
            var parts: [Filling] = []
            for range in [start..<end, end..<requests.count] where !range.isEmpty {
                var part = Filling(mayOverflow: batch.mayOverflow)
                for position in range { part.add(requests[position], origin: batch.origins[position]) }
                part.wakesClients = range.lowerBound == end && range.contains(where: isWaking)
                parts.append(part)
            }
            putBack(parts)
        }
    }
}
