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
    private let command: CommandQueue.Queued
    private let consistency: Consistency
    private let firstTag: UInt64
    private var batch: RequestBatch

    /// Returns false if the command must be translated in one step, or is short enough for that.
    static func start(_ arguments: Arguments, for session: RedisSession) -> Bool {
        guard arguments.count > keysPerJob, !session.destination.isCapturing, !session.pipeline.isBusy else {
            return false
        }
        SlicedGets(arguments, session).continueLater()
        return true
    }

    private init(_ arguments: Arguments, _ session: RedisSession) {
        session.pipeline.submitBatch()
        (self.session, consistency, batch) = (session, session.consistency, session.pipeline.batch)
        let end = arguments.ranges.reduce(0) { max($0, $1.offset + $1.count) }
        let bytes = UnsafeRawBufferPointer(start: arguments.base, count: end)
        command = CommandQueue.Queued(index: 0, bytes: Array(bytes), ranges: Array(arguments.ranges.dropFirst()))
        firstTag = session.destination.expect(parts: arguments.count - 1, .values, .read)
        session.pipeline.holdCommands(until: firstTag >> 20)
        batch.reserve(requests: arguments.count - 1, bytes: end)
    }

    private func continueLater() { session.loop.eventLoop.executeFairly(.commands) { self.advance() } }

    private func advance() {
        guard !session.isClosed else { return }
        let start = batch.items.count
        guard start < command.ranges.count else {
            swap(&batch, &session.pipeline.batch)
            return session.pipeline.submitBatch()
        }
        command.withArguments { keys in
            for index in start..<min(start + Self.keysPerJob, keys.count) {
                batch.get(keys[index], tag: firstTag + UInt64(index), consistency: consistency)
            }
        }
        // Each slice joins the last read of the slice before it.
        batch.joinLast(batch.items.count - max(0, start - 1))
        continueLater()
    }
}
