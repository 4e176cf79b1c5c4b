package import KVBase
import Synchronization

/// A request that concerns shards, not keys.
///
/// If the shard has been split, the reply's integer is the exclusive upper bound of the shard's slots.
package enum ShardRequest: Sendable, Equatable {
    /// Opens a session, whose id the caller chooses at random.
    case openSession(UInt64, lifeMilliseconds: UInt64)
    /// Keeps a session from expiring; if the shard does not know the session, the outcome is `absent`.
    case keepSession(UInt64)
    case endSession(UInt64)
    /// Removes all keys, including the keys in `Database.system`.
    case clear
    /// Removes all keys of some databases.
    case clearDatabases(DatabaseSet)

    /// Whether the request removes keys.
    package var clears: Bool { if case .clearDatabases = self { true } else { self == .clear } }

    /// Adds this request to `batch`, addressed to the shard that owns `slot`.
    package func add(to batch: inout RequestBatch, _ slot: Slot, tag: UInt64) {
        switch self {
        case .openSession(let session, let life):
            batch.openSession(session, lifeMilliseconds: life, slot, tag: tag)
        case .keepSession(let session): batch.keepSession(session, slot, tag: tag)
        case .endSession(let session): batch.endSession(session, slot, tag: tag)
        case .clear: batch.clear(slot, tag: tag)
        case .clearDatabases(let databases): batch.clear(databases, slot, tag: tag)
        }
    }
}

extension Operation {
    /// Whether this is the operation of a `ShardRequest`.
    package var isForWholeShard: Bool {
        switch self {
        case .openSession, .keepSession, .endSession, .clear, .clearDatabases: true
        default: false
        }
    }
}

/// Waits for the replies of all shards to one `ShardRequest`.
package final class ShardReplies: ReplySink {
    private struct State {
        var missing: Int
        var isDone = true
        var error: ServiceError?
    }

    private let state: Mutex<State>
    private let completion: @Sendable (Result<Bool, ServiceError>) -> Void

    /// Calls `completion` after `count` replies; `count` must be positive.
    package init(count: Int, _ completion: @escaping @Sendable (Result<Bool, ServiceError>) -> Void) {
        precondition(count > 0, "no replies to wait for")
        state = Mutex(State(missing: count))
        self.completion = completion
    }

    /// Increases the number of expected replies by one; call it only while a reply is still outstanding.
    package func expectAnother() { state.withLock { $0.missing += 1 } }

    package func complete(_ tag: UInt64, _ reply: borrowing Reply) {
        let (outcome, error) = (reply.outcome, reply.error)
        let result = state.withLock { state -> Result<Bool, ServiceError>? in
            state.missing -= 1
            if outcome == .absent { state.isDone = false }
            if outcome == .failed, state.error == nil {
                state.error = error ?? ServiceError(.internalError, "a shard failed without a reason")
            }
            guard state.missing == 0 else { return nil }
            return state.error.map { .failure($0) } ?? .success(state.isDone)
        }
        // Call the completion outside the lock, because it can run arbitrary code.
        if let result { completion(result) }
    }
}
