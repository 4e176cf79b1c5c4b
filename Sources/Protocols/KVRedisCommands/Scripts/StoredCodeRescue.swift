import KVBase
import KVRequests
import KVService

/// Moves the stored functions and scripts from pages back into their keys' rows, because FLUSHALL deletes all pages.
///
/// An import writes these keys like any string, so a long one may be in pages.
struct StoredCodeRescue: SessionPart {
    typealias Completion = @Sendable (ServiceError?) -> Void

    private static let keys = [FunctionCatalog.key] + (0...UInt8.max).map(ScriptBucket.key)

    let session: RedisSession

    /// Calls `done` without an error once the databases can be flushed safely.
    func prepareFlush(of databases: DatabaseSet, _ done: @escaping Completion) {
        guard databases == .all else { return done(nil) }
        // The script buckets matter only if there are any, which the summary tells.
        findLengths(of: [FunctionCatalog.key, ScriptSummary.key], done) { lengths in
            guard lengths[1] > 0 else { return rewrite(mayBeInPages([lengths[0]]), done) }
            findLengths(of: Self.keys, done) { rewrite(mayBeInPages($0), done) }
        }
    }

    private func mayBeInPages(_ lengths: [Int]) -> ArraySlice<[UInt8]> {
        let rowBytesMax = shared.limits.strings.pageSize.wholeInRowBytesMax
        return zip(Self.keys, lengths).filter { $1 > rowBytesMax && $1 <= Limits.valueBytesMax }.map(\.0)[...]
    }

    private func findLengths(
        of keys: [[UInt8]],
        _ failed: @escaping Completion,
        then next: @escaping @Sendable ([Int]) -> Void
    ) {
        var batch = RequestBatch()
        for (tag, key) in keys.enumerated() { key.withUnsafeBytes { batch.head($0, tag: UInt64(tag)) } }
        send(batch, failed) { next($0.map { $0.outcome == .found && $0.type == .string ? Int($0.integer) : 0 }) }
    }

    private func rewrite(_ keys: ArraySlice<[UInt8]>, _ done: @escaping Completion) {
        guard let key = keys.first else { return done(nil) }
        var read = RequestBatch()
        key.withUnsafeBytes { read.get($0, tag: 0) }
        let failed: Completion = { if $0?.isOfLostPages == true { rewrite(keys.dropFirst(), done) } else { done($0) } }
        send(read, failed) { replies in
            guard let value = replies[0].value else { return rewrite(keys.dropFirst(), done) }
            // A batch without a `StringPolicy` stores a row. So does any write that makes the condition fail.
            var write = RequestBatch()
            key.withUnsafeBytes { key in
                value.withUnsafeBytes { write.put(key, $0, tag: 0, condition: .version(replies[0].version)) }
            }
            send(write, done) { _ in rewrite(keys.dropFirst(), done) }
        }
    }

    private func send(
        _ batch: RequestBatch,
        _ failed: @escaping Completion,
        then next: @escaping @Sendable ([OwnedReply]) -> Void
    ) {
        session.pipeline.gather(batch, from: shared.service) { result in
            switch result {
            case .success(let replies): next(replies)
            case .failure(let error): failed(error)
            }
        }
    }
}

extension ServiceError {
    /// Whether a read found a string without its pages, as FLUSHALL of an earlier release could leave it.
    var isOfLostPages: Bool { message.contains("the long string") && message.contains("without a valid") }
}
