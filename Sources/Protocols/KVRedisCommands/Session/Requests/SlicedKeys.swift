import KVBase
import KVListening
import KVRequests
import NIOCore

/// Makes the requests of a command with very many keys over several turns, and submits them together.
///
/// The connection's later commands wait for the reply, so nothing else uses its batch meanwhile. A key needs about
/// 100 bytes until it is answered, so the commands of a listener take turns.
///
/// SENDABLE: used only on its session's event loop.
final class SlicedKeys: SessionPart, @unchecked Sendable {
    /// The request that each key gets.
    enum Action {
        case get
        case head
        case delete
        /// Each key is followed by its value.
        case put

        fileprivate var wordsPerKey: Int { self == .put ? 2 : 1 }
        fileprivate var access: PendingReply.Access { self == .get || self == .head ? .read : .write }
        fileprivate var shape: ReplyShape { self == .get ? .values : self == .put ? .allOK : .sum }
    }

    /// A turn ends after this time without a reply, so that a stalled client or group does not hold up the others.
    static let turnTime = TimeAmount.seconds(3)

    let session: RedisSession
    private let action: Action
    /// Each argument after its length, and the offset of the first key that has no request.
    private var words: [UInt8] = []
    private var offset = 0
    private let argumentBytes: Int
    private let sequence: UInt64
    private let aggregate: Aggregate
    private var requests = RequestBatch()
    private var turn: Turns.Turn?

    /// Returns false if the command must be translated in one step, or is short enough for that.
    ///
    /// - Precondition: the handler has checked all arguments.
    @inline(__always)
    static func start(_ action: Action, _ arguments: Arguments, for session: RedisSession) -> Bool {
        let keyCount = (arguments.count - 1) / action.wordsPerKey
        guard !Limit.stepKeys.admits(keyCount), !session.destination.isCapturing, !session.pipeline.isBusy,
            !session.uploads.areHeld
        else { return false }
        SlicedKeys(action, arguments, keyCount: keyCount, session).awaitTurn()
        return true
    }

    private init(_ action: Action, _ arguments: Arguments, keyCount: Int, _ session: RedisSession) {
        (self.session, self.action) = (session, action)
        session.pipeline.submitBatch()
        sequence = session.pipeline.expectCustom()
        aggregate = Aggregate(parts: keyCount, keepsValues: false)
        argumentBytes = arguments.ranges.reduce(0) { $0 + $1.count }
        let byteCount = arguments.ranges.dropFirst().reduce(0) { $0 + varintSize(UInt64($1.count)) + $1.count }
        words.append(byteCount: byteCount) { memory in
            var rest = memory
            for index in 1..<arguments.count {
                let end = rest.store(lengthPrefixed: arguments[index])
                rest = UnsafeMutableRawBufferPointer(rebasing: rest[end...])
            }
        }
    }

    /// The words count as input while they wait, in place of the input that they were copied from.
    private func awaitTurn() {
        let (keyCount, input) = (aggregate.remaining, shared.heldBytes)
        _ = input.add(words.count)
        shared.slicedKeyTurns.take(weight: keyCount) { [self, eventLoop = loop.eventLoop] granted in
            eventLoop.executeFairly(.commands) { [self] in
                input.remove(words.count)
                guard !session.isClosed else { return }
                turn = granted
                if action == .get { aggregate.values.reserveCapacity(keyCount) }
                requests.reserve(requests: keyCount, bytes: words.count + 8 * keyCount)
                advance()
            }
        }
    }

    private func advance() {
        guard !session.isClosed else { return }
        session.pipeline.batch.swapRequests(with: &requests)
        guard offset < words.count else { return finish() }
        addSlice(to: &session.pipeline.batch, consistency: session.consistency)
        session.pipeline.batch.swapRequests(with: &requests)
        loop.eventLoop.executeFairly(.commands) { self.advance() }
    }

    private func addSlice(to batch: inout RequestBatch, consistency: Consistency) {
        let (first, countMax) = (batch.items.count, Limit.stepKeys.value)
        let byteCount = words[offset...].withUnsafeBytes { rest in
            var reader = ByteReader(rest)
            // The initializer has written these words, so reading fails only at their end.
            while batch.items.count < first + countMax, let key = try? reader.readLengthPrefixed() {
                let tag = sequence << 20 + UInt64(batch.items.count)
                switch action {
                case .get: batch.get(key, tag: tag, consistency: consistency)
                case .head: batch.head(key, tag: tag, consistency: consistency)
                case .delete: batch.delete(key, tag: tag)
                case .put: batch.put(key, (try? reader.readLengthPrefixed()) ?? .empty, tag: tag)
                }
            }
            return reader.offset
        }
        offset += byteCount
        if action == .get { aggregate.expectValues(batch.items.count - first) }
        // Each slice joins the last request of the slice before it.
        batch.joinLast(batch.items.count - max(0, first - 1))
    }

    private func finish() {
        let count = session.pipeline.batch.items.count
        if action.access == .write, session.pipeline.batch.outgrowsJoining(from: 0) {
            submitAsTransaction(count: count)
        } else {
            session.pipeline.reuse(sequence, as: action.shape, action.access, requestCount: count, aggregate)
        }
        keepTurnUntilReply()
        // Routing takes time for each key too, so it gets a turn of its own.
        loop.eventLoop.executeFairly(.commands) { [session] in session.pipeline.submitBatch() }
    }

    private func keepTurnUntilReply() {
        guard session.replies.contains(sequence), let reply = session.replies[aggregateOf: sequence] else { return }
        reply.turn = turn.take()
        ConnectionTimer(on: loop.eventLoop, in: Self.turnTime) { [weak reply] in reply?.turn = nil }
    }

    private func submitAsTransaction(count: Int) {
        let whole = Capture()
        whole.isSingle = true
        _ = whole.expect(action.shape, count, nil)
        do throws(RESPError) {
            try session.destination.submitLong(whole, from: 0, argumentBytes: argumentBytes, reusing: sequence)
        } catch {
            session.writeGuard.noteFailure(of: sequence, error)
            session.replies.finish(sequence, .failed) { [text = error.text] output, _ in output.writeError(text) }
        }
    }
}
