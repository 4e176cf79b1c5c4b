package import KVAdminModel
package import KVRequests
import Synchronization

// `async` wrappers for callers off the hot path (HTTP, administration). Each call costs an allocation or two and
// a hop between a thread and a task, so servers that pipeline requests call `submit` instead.

extension KeyValueService {
    /// Submits a batch and returns all replies, in the order of its items.
    ///
    /// The items' tags must be 0, 1, 2, …. Cancellation is ignored: a submitted request is always answered.
    package func replies(to batch: RequestBatch) async -> [Result<OwnedReply, ServiceError>] {
        guard !batch.items.isEmpty else { return [] }
        // Keep the sink's memory charges until this task resumes.
        var kept: GatheringSink?
        defer { withExtendedLifetime(kept) {} }
        return await withCheckedContinuation { continuation in
            let sink = GatheringSink(count: batch.items.count) { continuation.resume(returning: $0) }
            kept = sink
            submit(batch, to: sink)
        }
    }

    package func scan(_ request: ScanRequest) async throws(ServiceError) -> ScanPage {
        try await withCheckedContinuation { continuation in
            scan(request) { continuation.resume(returning: $0) }
        }.get()
    }

    /// Sends a request to every shard; returns whether all replied `done` rather than `absent`.
    package func submit(_ request: ShardRequest) async throws(ServiceError) -> Bool {
        try await withCheckedContinuation { continuation in
            submit(request) { continuation.resume(returning: $0) }
        }.get()
    }

    package func status() async -> NodeStatus {
        await withCheckedContinuation { continuation in
            status { continuation.resume(returning: $0) }
        }
    }

    /// Counts and hashes this node's own tablets.
    package func digest() async throws(ServiceError) -> [TabletDigest] {
        try await withCheckedContinuation { continuation in
            digest { continuation.resume(returning: $0) }
        }.get()
    }
}

/// Collects the replies to one batch, whose tags count from 0, and delivers them together.
package final class GatheringSink: ReplySink {
    private struct State {
        var replies: [Result<OwnedReply, ServiceError>?]
        var missing: Int
        var charges: [ReplyCharge] = []
    }

    private let state: Mutex<State>
    private let writers: Writers?
    private let completion: @Sendable ([Result<OwnedReply, ServiceError>]) -> Void

    /// Calls `completion` with `count` replies in tag order; `count` must be positive.
    package init(
        count: Int,
        writers: Writers? = nil,
        _ completion: @escaping @Sendable ([Result<OwnedReply, ServiceError>]) -> Void
    ) {
        state = Mutex(State(replies: Array(repeating: nil, count: count), missing: count))
        (self.writers, self.completion) = (writers, completion)
    }

    package func writers(of tag: UInt64) -> Writers? { writers }

    package func demand(for tag: UInt64, bytes: Int) -> ReplyDemand {
        state.withLock { $0.charges.isEmpty ? .ready : .blocked }
    }

    package func keep(_ charge: ReplyCharge, for tag: UInt64) { state.withLock { $0.charges.append(charge) } }

    package func complete(_ tag: UInt64, _ reply: borrowing Reply) {
        let result: Result<OwnedReply, ServiceError>
        if reply.outcome == .failed {
            result = .failure(reply.error ?? ServiceError(.internalError, "a request failed without a reason"))
        } else {
            result = .success(OwnedReply(copying: reply))
        }
        let all = state.withLock { state -> [Result<OwnedReply, ServiceError>]? in
            precondition(tag < UInt64(state.replies.count), "tag \(tag) of \(state.replies.count) requests")
            precondition(state.replies[Int(tag)] == nil, "a second reply for tag \(tag)")
            state.replies[Int(tag)] = result
            state.missing -= 1
            return state.missing == 0 ? state.replies.compactMap { $0 } : nil
        }
        // Call the completion outside the lock, because it can run arbitrary code.
        if let all { completion(all) }
    }
}
