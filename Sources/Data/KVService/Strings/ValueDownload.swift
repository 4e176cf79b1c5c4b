import KVBase
package import KVRequests
import Synchronization

/// Fetches the parts of a string that a read has opened; all parts come from one version of the key.
///
/// It reads only on demand, so a slow client needs little memory. The replica keeps its snapshot until the download
/// finishes or is released. If that replica fails, the rest comes from any other, provided that the key has not changed.
/// Call it from any thread, but ask for one part at a time.
package final class ValueDownload: Sendable {
    package typealias Completion = @Sendable (Result<ArraySlice<UInt8>, ServiceError>) -> Void

    private static let changed = ServiceError(
        .conflict,
        "the key changed while a long value was being read, and its earlier version is gone; read it again"
    )
    private static let unreadable = ServiceError(.internalError, "a part of a long value cannot be decoded")

    /// The number of bytes in all parts together.
    package let count: Int
    package let version: UInt64
    package let expiresAt: UInt64

    private let service: any KeyValueService
    private let timer: ServiceTimer
    private let consistency: Consistency
    private let key: [UInt8]
    /// The bytes that have not been delivered, and where the next part is.
    private let state: Mutex<(rest: Range<Int>, cursor: Int64, handle: AnswerHandle?)>

    /// Returns nil unless the reply has the outcome `opened`.
    package init?(
        _ reply: OwnedReply,
        from service: any KeyValueService,
        consistency: Consistency,
        timer: ServiceTimer = .system
    ) {
        guard let opened = Self.opened(by: reply) else { return nil }
        (self.service, self.timer, self.consistency) = (service, timer, consistency)
        (key, count, version, expiresAt) = (opened.key, opened.range.count, reply.version, reply.expiresAt)
        state = Mutex((opened.range, reply.integer, reply.handle))
        TransferCounters.process.add(to: \.downloads)
    }

    private static func opened(by reply: OwnedReply) -> OpenedString? {
        reply.outcome == .opened ? reply.value?.withUnsafeBytes { try? OpenedString($0) } : nil
    }

    /// Whether every part has been delivered.
    package var isFinished: Bool { state.withLock { $0.rest.isEmpty } }

    /// Calls `completion` once with the next part, on any thread.
    ///
    /// - Precondition: the download is not finished.
    package func next(_ completion: @escaping Completion) {
        next(giveUpAt: timer.now() + RepeatedRequest.patienceMilliseconds, completion)
    }

    /// Returns the next part; nil after the last one.
    package func next() async throws(ServiceError) -> ArraySlice<UInt8>? {
        guard !isFinished else { return nil }
        return try await withCheckedContinuation { continuation in next { continuation.resume(returning: $0) } }.get()
    }

    private func next(giveUpAt deadline: UInt64, _ completion: @escaping Completion) {
        var batch = RequestBatch()
        batch.readOn(state.withLock { $0.cursor }, Slot(key: key), tag: 0, consistency: consistency)
        let sink = GatheringSink(count: 1) { [self] results in
            switch results[0] {
            case .success(let part): completion(take(part))
            case .failure(let error) where timer.now() >= deadline: completion(.failure(error))
            case .failure(let error):
                if error.code == .cursorExpired || error.code == .corruption { state.withLock { $0.handle = nil } }
                timer.after(10) { self.reopen(giveUpAt: deadline, completion) }
            }
        }
        service.submit(batch, to: sink)
    }

    private func reopen(giveUpAt deadline: UInt64, _ completion: @escaping Completion) {
        let rest = state.withLock { $0.rest }
        let bounds = [rest.lowerBound, rest.upperBound - 1].map { Array(String($0).utf8) }
        var batch = RequestBatch()
        batch.collection(.getRange, [key] + bounds, tag: 0, consistency: consistency)
        let isWanted: @Sendable () -> Bool = { [timer] in timer.now() < deadline }
        RepeatedRequest(service: service, timer: timer, batch: batch).send(while: isWanted) { [self] result in
            switch result {
            case .failure(let error) where error.code == .wrongType: keyChanged(giveUpAt: deadline, completion)
            case .failure(let error): completion(.failure(error))
            case .success(let reply) where reply.version != version && !ignoresVersion:
                keyChanged(giveUpAt: deadline, completion)
            case .success(let reply) where reply.outcome != .opened: completion(take(reply))
            case .success(let reply):
                state.withLock { $0 = ($0.rest, reply.integer, reply.handle) }
                timer.after(0) { self.next(giveUpAt: deadline, completion) }
            }
        }
    }

    /// Returns to the snapshot, which has the only copy now, unless it is known to be lost.
    private func keyChanged(giveUpAt deadline: UInt64, _ completion: @escaping Completion) {
        guard state.withLock({ $0.handle != nil }) else { return completion(.failure(Self.changed)) }
        timer.after(0) { self.next(giveUpAt: deadline, completion) }
    }

    private var ignoresVersion: Bool { service.shardLayout.plantedBugs.contains(.resumesChangedString) }

    /// Takes the bytes out of a part, which is a result with one token.
    private func take(_ part: OwnedReply) -> Result<ArraySlice<UInt8>, ServiceError> {
        let value = part.value ?? []
        let count = value.withUnsafeBytes { value -> Int? in
            var reader = ByteReader(value)
            guard case .bytes(let bytes) = try? reader.readToken(), reader.isAtEnd else { return nil }
            return bytes.count
        }
        TransferCounters.process.add(count ?? 0, to: \.downloadedBytes)
        return state.withLock { state in
            guard let count, count > 0, count <= state.rest.count else { return .failure(Self.unreadable) }
            state = (state.rest.dropFirst(count), part.integer, part.handle)
            return .success(value.suffix(count))
        }
    }
}
