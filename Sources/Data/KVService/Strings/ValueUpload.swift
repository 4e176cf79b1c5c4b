import KVBase
package import KVRequests
import Synchronization

/// Stores a long value while it arrives from a client, so that no node ever holds all of it in memory.
///
/// The parts go to a temporary key in the slot of the value's key, one at a time. A put, an append or a set range then
/// passes `reference` as its value, in a batch whose `StringPolicy.uploadOwner` is this upload's owner. That write
/// takes effect atomically.
///
/// Keep this object until the write is answered: releasing it removes the temporary key. Thread-safe.
package final class ValueUpload: Sendable {
    package typealias Completion = @Sendable (ServiceError?) -> Void

    private struct State {
        var parts: UploadParts
        var (length, checksum) = (0, UInt32(0))
        var (isSending, hasSent) = (false, false)
        var failure: ServiceError?
        /// The caller that waits until at most `partsMax` parts are not stored.
        var waiter: (partsMax: Int, completion: Completion)?

        init(parts: UploadParts) { self.parts = parts }
    }

    /// One part is on its way while the next one waits.
    private static let partsMax = 2

    private let service: any KeyValueService
    private let timer: ServiceTimer
    private let policy: StringPolicy
    private let key: [UInt8]
    private let state: Mutex<State>

    /// Begins an upload for a write to `target`.
    ///
    /// `owner` is a random number other than 0, which clients must not learn. Each of its uploads needs another
    /// `number`.
    ///
    /// - Throws: if the client may not write to `target`.
    package init(
        for target: UnsafeRawBufferPointer,
        in service: any KeyValueService,
        owner: UInt64,
        number: UInt64 = 0,
        timer: ServiceTimer = .system
    ) throws(ServiceError) {
        (self.service, self.timer, policy) = (try service.uploadService(for: target), timer, service.stringPolicy)
        key = UploadedValue.key(owner: owner, number: number, in: Slot(key: target))
        state = Mutex(State(parts: UploadParts(policy.rules.pageSize)))
        TransferCounters.process.add(to: \.uploads)
    }

    deinit {
        guard state.withLock({ $0.hasSent }) else { return }
        var batch = RequestBatch()
        key.withUnsafeBytes { batch.delete($0, tag: 0, flags: .blind) }
        // If the removal fails, the key expires instead.
        service.submit(batch, to: GatheringSink(count: 1) { _ in })
    }

    /// The number of bytes that were appended.
    package var length: Int { state.withLock { $0.length } }

    /// About the size of the value without its pages of zeros; valid once `finish` has succeeded.
    package var storedBytes: Int { state.withLock { min($0.length, $0.parts.storedBytes) } }

    /// Why the upload has failed; further bytes are then dropped.
    package var failure: ServiceError? { state.withLock { $0.failure } }

    /// Whether the caller should stop reading from its client, and call `waitForRoom`.
    package var isFull: Bool { state.withLock { $0.parts.ready.count >= Self.partsMax } }

    /// The value for the final write; valid once `finish` has succeeded.
    package var reference: [UInt8] {
        state.withLock { UploadedValue.reference(to: key, length: $0.length, checksum: $0.checksum) }
    }

    package func append(_ bytes: UnsafeRawBufferPointer) {
        state.withLock { state in
            state.length += bytes.count
            guard state.failure == nil else { return }
            state.checksum = CRC32C.checksum(bytes, seed: state.checksum)
            state.parts.append(bytes)
        }
        advance()
    }

    package func append(zeros count: Int) {
        state.withLock { state in
            state.length += count
            guard state.failure == nil else { return }
            state.checksum = CRC32C.checksum(zeros: count, seed: state.checksum)
            state.parts.append(zeros: count)
        }
        advance()
    }

    /// Calls `completion` on any thread, once the upload is not full or has failed.
    package func waitForRoom(_ completion: @escaping Completion) { wait(partsMax: Self.partsMax - 1, completion) }

    /// Calls `completion` on any thread, once all bytes are stored or the upload has failed.
    package func finish(_ completion: @escaping Completion) {
        state.withLock { $0.parts.finish() }
        wait(partsMax: 0, completion)
    }

    /// Stops sending parts, because the client has gone.
    package func cancel() { fail(ServiceError(.unavailable, "the upload was cancelled")) }

    private func wait(partsMax: Int, _ completion: @escaping Completion) {
        state.withLock { state in
            precondition(state.waiter == nil, "an upload has two waiters")
            state.waiter = (partsMax, completion)
        }
        advance()
    }

    private func fail(_ error: ServiceError) {
        state.withLock { ($0.failure, $0.parts) = ($0.failure ?? error, UploadParts(policy.rules.pageSize)) }
        advance()
    }

    /// Sends the next part, and releases the waiter if its wait is over.
    private func advance() {
        let next = state.withLock { state -> UploadPart? in
            guard !state.isSending, let part = state.parts.ready.first else { return nil }
            (state.isSending, state.hasSent) = (true, true)
            return part
        }
        if let next { send(next) }
        let (waiter, failure) = state.withLock { state in
            (state.parts.ready.count <= state.waiter?.partsMax ?? -1 ? state.waiter.take() : nil, state.failure)
        }
        waiter?.completion(failure)
    }

    private func send(_ part: UploadPart) {
        let (batch, count, span) = (part.batch(for: key, policy), part.byteCount, part.end - part.start)
        let isWanted: @Sendable () -> Bool = { self.failure == nil }
        RepeatedRequest(service: service, timer: timer, batch: batch).send(while: isWanted) {
            self.partEnded(byteCount: span, skipped: span - count, $0)
        }
    }

    private func partEnded(byteCount: Int, skipped: Int, _ result: Result<OwnedReply, ServiceError>) {
        if case .failure(let error) = result {
            if failure == nil { TransferCounters.process.add(to: \.failedUploads) }
            // No key has changed, whatever became of the part.
            let late = ServiceError(.timeout, "the value was not stored in time, and nothing was changed; try again")
            return fail(error.code == .unknownOutcome ? late : error.withoutTransaction)
        }
        state.withLock { state in
            state.isSending = false
            if !state.parts.ready.isEmpty { state.parts.ready.removeFirst() }
        }
        TransferCounters.process.add(skipped, to: \.skippedBytes)
        TransferCounters.process.add(byteCount, to: \.uploadedBytes)
        // This may be the middle of applying an entry, so send the next part from a later job.
        timer.after(0) { self.advance() }
    }
}

extension ServiceError {
    /// Undoes `failingTransaction`, because the client knows nothing of a part's transaction.
    fileprivate var withoutTransaction: ServiceError {
        let position = Int(message.drop { !$0.isNumber }.prefix { $0.isNumber }) ?? 0
        let head = ServiceError(code, "").failingTransaction(at: position).message
        return message.hasPrefix(head) ? ServiceError(code, String(message.dropFirst(head.count))) : self
    }
}

extension ValueUpload {
    /// Appends bytes of any length, and returns once the upload has room for more.
    package func write(_ bytes: some RandomAccessCollection<UInt8> & Sendable) async throws(ServiceError) {
        var rest = bytes[...]
        while !rest.isEmpty {
            let piece = rest.prefix(policy.rules.pageSize.uploadPartBytes)
            if piece.withContiguousStorageIfAvailable({ append(UnsafeRawBufferPointer($0)) }) == nil {
                Array(piece).withUnsafeBytes(append)
            }
            rest = rest[piece.endIndex...]
            if isFull { try await Self.outcome(of: waitForRoom) } else if let failure { throw failure }
        }
    }

    /// Waits until all bytes are stored.
    package func finish() async throws(ServiceError) { try await Self.outcome(of: finish(_:)) }

    private static func outcome(of wait: (@escaping Completion) -> Void) async throws(ServiceError) {
        let failure = await withCheckedContinuation { continuation in wait { continuation.resume(returning: $0) } }
        if let failure { throw failure }
    }
}
