import KVAccess
import KVBase
import KVRequests

/// Resends an EXEC that was refused because the cluster gained its second group while the EXEC was in flight.
///
/// With one group, a simple EXEC is sent as a *chain*: one transaction for each slot. With several groups, nodes refuse
/// a chain that spans shards, and none of it takes effect. The EXEC is then resent to the leader executor as one
/// request.
struct DividedChains: SessionPart {
    /// The requests of a chain, each with its length before it.
    struct Requests {
        fileprivate var bytes: [UInt8] = []
        fileprivate var isRefused = false

        init(_ batch: borrowing RequestBatch, from first: Int) {
            let items = batch.items[first...]
            bytes.reserveCapacity(items.reduce(0) { $0 + Int($1.length) + 4 })
            for item in items { batch.withRequest(item) { bytes.append(lengthPrefixed: $0) } }
        }
    }

    let session: RedisSession

    private static let overtaken = ServiceError(
        .moving,
        "the cluster was divided into groups during the transaction, so nothing was done; send it again"
    )

    /// Leaves a failed chain unanswered if it can be resent; returns false if the caller should answer it.
    func takes(_ chain: Aggregate) -> Bool {
        guard chain.capture?.chain != nil, chain.writes == 0, chain.errorLine == RequestBatch.dividedError.respLine,
            service.shardLayout.hasCoordinator
        else { return false }
        chain.capture?.chain?.isRefused = true
        session.pipeline.noteRefusedChain()
        session.markDirty()
        return true
    }

    /// Sends or fails the oldest unanswered command if it is a refused chain; returns false if nothing was done.
    ///
    /// The commands before `end` have been submitted.
    func resolveOldest(submittedBefore end: UInt64) -> Bool {
        let sequence = session.replies.head
        guard sequence < end, let capture = session.replies[aggregateOf: sequence]?.capture,
            let requests = capture.chain, requests.isRefused
        else { return false }
        let laterWrites = (sequence + 1..<end).filter { session.replies[$0].access == .write }
            .map { session.replies[aggregateOf: $0]?.capture?.chain }
        // The transaction must not take effect after a later write, so it fails if there is one. Later chains are the
        // exception: they are probably refused too, so wait for their outcome.
        let isOvertaken = laterWrites.contains { $0 == nil }
        guard isOvertaken || laterWrites.allSatisfy({ $0?.isRefused == true }) else { return false }
        let detail = Aggregate(parts: 1, keepsValues: false)
        (detail.capture, capture.chain) = (capture, nil)
        (session.replies[sequence].shape, session.replies[aggregateOf: sequence]) = (.transaction, detail)
        if !isOvertaken, let batch = try? transaction(of: requests, tag: sequence << 20) {
            service.submit(batch, to: session)
        } else {
            session.replies.complete(sequence << 20, .failed(Self.overtaken))
        }
        return true
    }

    private func transaction(of requests: Requests, tag: UInt64) throws -> RequestBatch {
        try requests.bytes.withUnsafeBytes { bytes in
            var (reader, batch) = (ByteReader(bytes), RequestBatch())
            while !reader.isAtEnd {
                let request = try reader.readLengthPrefixed()
                try batch.append(encoded: request, tag: 0, consistency: .linearizable, joinsPrevious: false)
            }
            batch.joinForExecutor(from: 0, tag: tag)
            return batch
        }
    }
}
