import KVBase
import KVListening
import KVRequests

/// Makes the requests of a very long MGET over several turns, and submits them as one batch.
///
/// The connection's later commands wait for the reply, so nothing else uses its batch meanwhile.
///
/// SENDABLE: used only on its session's event loop.
final class SlicedGets: @unchecked Sendable {
    private static let keysPerJob = 16_384

    private let session: RedisSession
    /// Each key after its length, and the offset of the first key that has no request.
    private var keys: [UInt8] = []
    private var offset = 0
    private let consistency: Consistency
    private let firstTag: UInt64
    private let aggregate: Aggregate
    private var batch = RequestBatch()

    /// Returns false if the command must be translated in one step, or is short enough for that.
    static func start(_ arguments: Arguments, for session: RedisSession) -> Bool {
        guard arguments.count > keysPerJob, !session.destination.isCapturing, !session.pipeline.isBusy else {
            return false
        }
        SlicedGets(arguments.dropping(1), session).continueLater()
        return true
    }

    private init(_ arguments: Arguments, _ session: RedisSession) {
        let count = arguments.count
        (self.session, consistency) = (session, session.consistency)
        session.pipeline.submitBatch()
        session.pipeline.countBatched(count, .read)
        let sequence = session.replies.takeSlot(.values, .read)
        (firstTag, aggregate) = (sequence << 20, Aggregate(parts: count, keepsValues: false))
        session.replies[aggregateOf: sequence] = aggregate
        session.pipeline.holdCommands(until: sequence)
        let byteCount = arguments.ranges.reduce(0) { $0 + varintSize(UInt64($1.count)) + $1.count }
        keys.append(byteCount: byteCount) { memory in
            var rest = memory
            for index in 0..<count {
                let end = rest.store(lengthPrefixed: arguments[index])
                rest = UnsafeMutableRawBufferPointer(rebasing: rest[end...])
            }
        }
        aggregate.values.reserveCapacity(count)
        batch.redirects = session.pipeline.batch.redirects
        batch.reserve(requests: count, bytes: byteCount + 4 * count)
    }

    private func continueLater() { session.loop.eventLoop.executeFairly(.commands) { self.advance() } }

    private func advance() {
        guard !session.isClosed else { return }
        guard offset < keys.count else {
            session.pipeline.batch.swapRequests(with: &batch)
            return session.pipeline.submitBatch()
        }
        let first = batch.items.count
        let count = keys[offset...].withUnsafeBytes { rest in
            var reader = ByteReader(rest)
            while batch.items.count < first + Self.keysPerJob, let key = try? reader.readLengthPrefixed() {
                batch.get(key, tag: firstTag + UInt64(batch.items.count), consistency: consistency)
            }
            return reader.offset
        }
        offset += count
        aggregate.expectValues(batch.items.count - first)
        // Each slice joins the last read of the slice before it.
        batch.joinLast(batch.items.count - max(0, first - 1))
        continueLater()
    }
}
