package import KVRequests
package import KVService
import Synchronization

// `async` wrappers with which tests send single requests.

extension KeyValueService {
    package func get(_ key: [UInt8], consistency: Consistency = .linearizable) async throws(ServiceError) -> OwnedReply
    {
        try await one { batch in key.withUnsafeBytes { batch.get($0, tag: 0, consistency: consistency) } }
    }

    /// Reads a value's length, version and expiry, but not the value itself.
    package func head(_ key: [UInt8], consistency: Consistency = .linearizable) async throws(ServiceError) -> OwnedReply
    {
        try await one { batch in key.withUnsafeBytes { batch.head($0, tag: 0, consistency: consistency) } }
    }

    package func put(
        _ key: [UInt8],
        _ value: [UInt8],
        condition: Condition = .none,
        expiry: Expiry = .none,
        flags: RequestFlags = []
    ) async throws(ServiceError) -> OwnedReply {
        try await one { batch in
            key.withUnsafeBytes { key in
                value.withUnsafeBytes { value in
                    batch.put(key, value, tag: 0, condition: condition, expiry: expiry, flags: flags)
                }
            }
        }
    }

    package func delete(
        _ key: [UInt8],
        condition: Condition = .none,
        flags: RequestFlags = []
    ) async throws(ServiceError) -> OwnedReply {
        try await one { batch in key.withUnsafeBytes { batch.delete($0, tag: 0, condition: condition, flags: flags) } }
    }

    /// Sets or removes an expiry.
    package func expire(
        _ key: [UInt8],
        _ expiry: Expiry,
        rule: ExpireRule = .always
    ) async throws(ServiceError) -> OwnedReply {
        try await one { batch in key.withUnsafeBytes { batch.expire($0, expiry, rule: rule, tag: 0) } }
    }

    package func increment(_ key: [UInt8], by amount: Int64) async throws(ServiceError) -> OwnedReply {
        try await one { batch in key.withUnsafeBytes { batch.increment($0, by: amount, tag: 0) } }
    }

    package func append(_ key: [UInt8], _ suffix: [UInt8]) async throws(ServiceError) -> OwnedReply {
        try await one { batch in
            key.withUnsafeBytes { key in suffix.withUnsafeBytes { batch.append(key, $0, tag: 0) } }
        }
    }

    /// Counts the keys of all shards.
    package func count(_ consistency: Consistency = .linearizable) async throws(ServiceError) -> UInt64 {
        try await withCheckedContinuation { continuation in
            count(consistency) { continuation.resume(returning: $0) }
        }.get()
    }

    private func one(_ fill: (inout RequestBatch) -> Void) async throws(ServiceError) -> OwnedReply {
        var batch = RequestBatch()
        fill(&batch)
        guard let reply = await replies(to: batch).first else {
            throw ServiceError(.internalError, "a submitted request got no reply")
        }
        return try reply.get()
    }
}

extension ChangeService {
    /// Reads a page of changes.
    ///
    /// If the task is cancelled, the query stops waiting but does not throw, so the caller should check for
    /// cancellation afterwards.
    package func changes(_ query: ChangeQuery) async throws(ChangeFailure) -> ChangePage {
        let pending = Mutex<ChangeWait?>(nil)
        return try await withTaskCancellationHandler {
            await withCheckedContinuation { continuation in
                let wait = changes(query) { continuation.resume(returning: $0) }
                pending.withLock { $0 = wait }
                if Task.isCancelled { wait.end() }
            }
        } onCancel: {
            pending.withLock { $0 }?.end()
        }.get()
    }
}
