import KVAccess
import KVBase
import KVRequests
import KVService
import NIOCore
import Synchronization

/// Manages a client's blocking command, such as BLPOP or KV.CHANGES.
///
/// The waiting itself is implemented in the node; see docs/design/scripts.md.
struct Blocking: CommandHandlers {
    struct State {
        /// Identifies this client's attempts to pop, so that their outcome can be looked up after a failure.
        ///
        /// The id is chosen at random when the client first blocks.
        fileprivate var claim: ClaimStamp?
        fileprivate var sequence: UInt64?
        /// The blocked command with its stored keys, kept to check it again if its user changes.
        fileprivate var command: CommandQueue.Queued?
        /// Whether the wait was ended early.
        fileprivate var isInterrupted = false
        fileprivate var errorLine: String?
        /// Whether the interruption is kv's own, so that Redis would have gone on waiting.
        fileprivate var isAtLimit = false
        /// Whether a wait that ends without an element gets no reply, because the connection closes instead.
        fileprivate var endsSilently = false
        /// Set while KV.CHANGES waits.
        fileprivate var follower: ChangeFollower?
        var consumerNotes = ConsumerNotePace()
    }

    let session: RedisSession
    private var state: State {
        get { session.blockingState }
        nonmutating _modify { yield &session.blockingState }
    }

    static let writeAsResult: ElementWriter = { reply, output, isRESP3 in
        reply.lend { output.write($0, as: .result, isRESP3: isRESP3, now: { 0 }) }
    }

    static let inputEndedLine = "UNBLOCKED the client has closed its side of the connection"

    /// The sequence number of the blocked command; nil if no command is blocked.
    var blockedSequence: UInt64? { state.sequence }
    var blockedCommand: CommandQueue.Queued? { isBlocked ? state.command : nil }
    /// The error to send when a wait is interrupted; if nil, the client gets a null reply instead.
    var interruptionLine: String? { state.errorLine }

    /// Registers a change stream reader, which is stopped if the wait is interrupted.
    func follow(_ follower: ChangeFollower) {
        if session.reader.inputHasEnded { interrupt(Self.inputEndedLine) }
        if state.isInterrupted { follower.stop() }
        state.follower = follower
    }

    /// Writes the reply of a blocking command that got an element.
    typealias ElementWriter = @Sendable (_ reply: OwnedReply, _ output: inout ByteBuffer, _ isRESP3: Bool) -> Void

    /// Reserves the reply slot for a blocking command, and calls `start` once all earlier commands are answered.
    ///
    /// Pass the `arguments` of a command that waits for keys.
    func begin(_ arguments: Arguments? = nil, _ start: @escaping (_ sequence: UInt64) -> Void) {
        let index = Int(session.dispatcher.current.command)
        state.command = arguments.map { CommandQueue.Queued(index, $0) }
        let reach = arguments.map { CommandReach(index, $0, queue: nil, session.table) } ?? CommandReach()
        let sequence = expectCustom()
        (state.sequence, state.isInterrupted, state.errorLine, state.isAtLimit) = (sequence, false, nil, false)
        session.pipeline.runAlone(sequence, on: reach) { start(sequence) }
    }

    var isBlocked: Bool { state.sequence != nil && !state.isInterrupted }

    /// Waits until one of the sources has an element, and answers the command.
    func wait(
        _ sequence: UInt64,
        for sources: [BlockingRequest.Source],
        milliseconds: UInt64,
        _ write: @escaping ElementWriter
    ) {
        wait(for: sources, milliseconds: milliseconds, endsWithProbeError: false) { endBlocking(sequence, $0, write) }
    }

    /// Waits until one of the sources has an element; `next` runs on the event loop, and must call `endBlocking`.
    func wait(
        for sources: [BlockingRequest.Source],
        milliseconds: UInt64,
        endsWithProbeError: Bool,
        then next: @escaping @Sendable (Result<OwnedReply?, ServiceError>) -> Void
    ) {
        if session.reader.inputHasEnded { interrupt(Self.inputEndedLine) }
        guard !state.isInterrupted else { return next(.success(nil)) }
        var claim = state.claim ?? ClaimStamp(client: shared.settings.random(), sequence: 0)
        claim.sequence += ClaimStamp.attemptsMax
        state.claim = claim
        var request = BlockingRequest(
            claim: claim,
            sources: sources,
            timeoutMilliseconds: milliseconds == 0 ? nil : milliseconds
        )
        (request.endsWithProbeError, request.writers) = (endsWithProbeError, session.tracking.tracker?.writers)
        let keyHashes = sources.map(\.key.hashValue)
        noteBlocked(true, keyHashes: keyHashes, isGroupRead: endsWithProbeError)
        service.block(request) { [request] result in
            let end: @Sendable () -> Void = {
                noteBlocked(false, keyHashes: keyHashes, isGroupRead: endsWithProbeError)
                next(putsBack(result, of: request) ? .success(nil) : result)
            }
            if loop.eventLoop.inEventLoop { end() } else { loop.eventLoop.execute(end) }
        }
    }

    /// Whether the client has closed its side; a busy event loop may get the leader's answer before it reads that end.
    private var hasClosedInput: Bool { session.reader.inputHasEnded || session.transport?.hasEndArrived == true }

    /// Puts popped elements back if the client has left; Redis would have ended its wait before the push.
    private func putsBack(_ result: Result<OwnedReply?, ServiceError>, of request: BlockingRequest) -> Bool {
        guard case .success(let reply?) = result, session.isClosed || session.isAborted || hasClosedInput,
            let elements = UndeliveredElements(reply, of: request)
        else { return false }
        service.putBack(elements)
        state.errorLine = Self.inputEndedLine
        return true
    }

    /// Records whether the client is blocked, for display in CLIENT LIST, INFO and the metrics.
    func noteBlocked(_ isBlocked: Bool, keyHashes: [Int] = [], isGroupRead: Bool = false) {
        if isBlocked { session.statistics.excuseLastCommand() }
        info.names.withLock { $0.isBlocked = isBlocked }
        shared.blocked.note(isBlocked: isBlocked, keyHashes: keyHashes, isGroupRead: isGroupRead)
    }

    /// Marks the wait as over; the caller then answers the command.
    func leave(_ sequence: UInt64) {
        (state.sequence, state.follower, state.command) = (nil, nil, nil)
        // Restart the timer, so that time spent blocked does not count as latency.
        if !session.isClosed, session.replies.contains(sequence) {
            session.replies[sequence].startedAt = loop.turnTime()
        }
    }

    func endBlocking(_ sequence: UInt64, _ result: Result<OwnedReply?, ServiceError>, _ write: @escaping ElementWriter)
    {
        leave(sequence)
        switch result {
        case .failure(let error):
            // Use a new claim id next time. The node may still be looking up the outcome of this attempt, and a new
            // attempt with the same id would overwrite that outcome.
            state.claim = nil
            // This limit is not configurable, because the shard must store the reply in a single row.
            let tooLong = "the reply of a blocking command may have at most 16 MiB, so nothing was done: lower COUNT"
            failWait(sequence, error == .repliesTooMuch ? ServiceError(.tooLarge, tooLong) : error)
        case .success(let reply?): finish(sequence) { write(reply, &$0, $1) }
        case .success(nil):
            if state.endsSilently { return finish(sequence, .notFound) { _, _ in } }
            guard let line = state.errorLine else {
                return finish(sequence, .notFound) { $0.writeNullArray(isRESP3: $1) }
            }
            if state.isAtLimit { session.writeGuard.noteFailure(of: sequence, WriteGuard.limit) }
            // As in Redis, the commands behind an abandoned wait never run, because they may rely on its element.
            if line == Self.inputEndedLine { session.closeWhenAnswered() }
            finish(sequence, .failed) { output, _ in output.writeError(line) }
        }
    }

    /// Answers a blocked command with an error.
    ///
    /// If the node is cut off, the connection also closes, so that the client retries at another node.
    func failWait(_ sequence: UInt64, _ error: ServiceError) {
        shared.reject(error)
        fail(sequence, error)
        if error.isRetryable || error.code == .unknownOutcome { session.subscriber.closeIfCutOff() }
    }

    /// Interrupts a blocked command, and returns false if the client was not blocked.
    ///
    /// The client gets `errorLine` as its reply, or the reply for a timeout if `errorLine` is nil.
    @discardableResult
    func interrupt(_ errorLine: String?) -> Bool {
        guard isBlocked else { return false }
        (state.isInterrupted, state.errorLine) = (true, errorLine)
        if let claim = state.claim { service.withdraw(claim.client) }
        state.follower?.stop()
        return true
    }

    /// Like `interrupt`, at a limit of kv; the later writes to the command's keys do not run.
    func interrupt(atLimit errorLine: String) {
        // The wait may end before `interrupt` returns.
        if isBlocked { state.isAtLimit = true }
        interrupt(errorLine)
    }

    /// Interrupts the blocked command of a closing session, which gets a reply only if it has already popped an element.
    func interruptSilently() {
        state.endsSilently = true
        interrupt(nil)
    }

    /// Adds a collection command to a batch.
    ///
    /// Set `spans` if its keys are in several slots.
    func addRequest(
        _ command: CollectionCommand,
        _ words: [[UInt8]],
        to batch: inout RequestBatch,
        spans: Bool = false,
        tag: UInt64 = 0
    ) {
        batch.collection(command, words, tag: tag, packedElementsMax: shared.packing.elementsMax(for: command))
        if spans { batch.makeLastSpanSlots() }
    }

    /// Validates and returns the keys at the given argument positions; `spans` is true if the keys are in several
    /// slots.
    func blockingKeys(
        _ arguments: Arguments,
        _ indices: some Collection<Int>
    ) throws(RESPError) -> (keys: [[UInt8]], spans: Bool) {
        guard indices.count <= BlockingRequest.sourcesMax else {
            throw .line("ERR a blocking command may have at most \(BlockingRequest.sourcesMax) keys")
        }
        try requireFit(arguments.ranges.dropFirst().lazy.map { 4 * $0.count })
        let keys = try indices.map { index throws(RESPError) in Array(try key(arguments, index)) }
        let first = keys.first.map { Slot(key: $0) }
        let spans = keys.contains { Slot(key: $0) != first }
        if spans { try requireSpanning() }
        return (keys, spans)
    }
}
