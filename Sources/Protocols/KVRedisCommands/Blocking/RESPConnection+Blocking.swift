import KVBase
import KVRequests
import KVService
import KVTelemetry
import NIOCore
import Synchronization

// A client that waits for an element. The node does the waiting; docs/design/scripts.md describes how.

/// A connection's state for blocking commands.
struct Blocking {
    /// Names this client's claims; drawn when it first blocks.
    var claim: ClaimStamp?
    /// The reply slot of the command that waits.
    var sequence: UInt64?
    /// Whether the wait was ended early, and with which error instead of a null reply.
    var isInterrupted = false
    var errorLine: String?
    /// Set while KV.CHANGES waits.
    var follower: ChangeFollower?
}

extension RESPConnection {
    /// Writes a reply that has an element.
    typealias ElementWriter = @Sendable (_ reply: OwnedReply, _ output: inout ByteBuffer, _ isRESP3: Bool) -> Void

    static let writeAsResult: ElementWriter = { reply, output, isRESP3 in
        reply.lend { output.write($0, as: .result, isRESP3: isRESP3, now: { 0 }) }
    }

    /// Takes the reply slot of a blocking command; `start` runs when the earlier commands are answered.
    func beginBlocking(_ start: @escaping (_ sequence: UInt64) -> Void) {
        let sequence = expectCustom(.write)
        (blocking.sequence, blocking.isInterrupted, blocking.errorLine) = (sequence, false, nil)
        runAlone(sequence) { start(sequence) }
    }

    var isBlocked: Bool { blocking.sequence != nil && !blocking.isInterrupted }

    /// Ends the wait of a client that has sent too many commands behind it.
    func boundInputWhileBlocked() {
        let bytesMax = shared.settings.queuedBytesMax
        guard !countInput() || input.readableBytes > bytesMax else { return }
        interruptBlocking("UNBLOCKED too many commands wait behind this one; send at most \(bytesMax) bytes of them")
    }

    /// Waits until one of the sources has an element.
    func wait(
        _ sequence: UInt64,
        for sources: [BlockingRequest.Source],
        milliseconds: UInt64,
        endsWithProbeError: Bool = false,
        _ write: @escaping ElementWriter
    ) {
        if inputHasEnded { interruptBlocking(Self.inputEndedLine) }
        guard !blocking.isInterrupted else { return endBlocking(sequence, .success(nil), write) }
        var claim = blocking.claim ?? ClaimStamp(client: .random(in: .min ... .max), sequence: 0)
        claim.sequence += ClaimStamp.attemptsMax
        blocking.claim = claim
        var request = BlockingRequest(
            claim: claim,
            sources: sources,
            timeoutMilliseconds: milliseconds == 0 ? nil : milliseconds
        )
        request.endsWithProbeError = endsWithProbeError
        let keyHashes = sources.map(\.key.hashValue)
        noteBlocked(true, keyHashes: keyHashes, isGroupRead: endsWithProbeError)
        service.block(request) { [self] result in
            let end: @Sendable () -> Void = { [self] in
                noteBlocked(false, keyHashes: keyHashes, isGroupRead: endsWithProbeError)
                endBlocking(sequence, result, write)
            }
            if loop.eventLoop.inEventLoop { end() } else { loop.eventLoop.execute(end) }
        }
    }

    /// Shows in CLIENT LIST, INFO and the metrics that the client has begun or ceased to wait.
    func noteBlocked(_ isBlocked: Bool, keyHashes: [Int] = [], isGroupRead: Bool = false) {
        if isBlocked { times.excuseLast() }
        info.names.withLock { $0.isBlocked = isBlocked }
        shared.blocked.note(isBlocked: isBlocked, keyHashes: keyHashes, isGroupRead: isGroupRead)
    }

    /// Marks the wait as over; the caller then answers the command.
    func leaveBlocking(_ sequence: UInt64) {
        blocking.sequence = nil
        // The time spent waiting says nothing about the node's speed.
        if !isClosed, pending.contains(sequence) { pending[sequence].startedAt = loop.turnTime() }
    }

    func endBlocking(_ sequence: UInt64, _ result: Result<OwnedReply?, ServiceError>, _ write: @escaping ElementWriter)
    {
        leaveBlocking(sequence)
        switch result {
        case .failure(let error):
            // The node may still be settling the claim, which a later claim of the same name would overwrite.
            blocking.claim = nil
            // A claim stores its reply in one row, so no setting raises this limit.
            let tooLong = "the reply of a blocking command may have at most 16 MiB, so nothing was done: lower COUNT"
            failWait(sequence, error == .repliesTooMuch ? ServiceError(.tooLarge, tooLong) : error)
        case .success(let reply?): finish(sequence) { write(reply, &$0, $1) }
        case .success(nil):
            guard let line = blocking.errorLine else {
                return finish(sequence, .notFound) { $0.writeNullArray(isRESP3: $1) }
            }
            finish(sequence, .failed) { output, _ in output.writeError(line) }
        }
    }

    /// Answers a wait with an error; a node that is cut off also closes, or the client would try again here.
    func failWait(_ sequence: UInt64, _ error: ServiceError) {
        shared.reject(error)
        fail(sequence, error)
        if error.isRetryable || error.code == .unknownOutcome { closeIfCutOff() }
    }

    static let inputEndedLine = "UNBLOCKED the client has closed its side of the connection"

    /// Ends the wait, with an error or else as if its time were up; returns whether the client was blocked.
    @discardableResult
    func interruptBlocking(_ errorLine: String?) -> Bool {
        guard isBlocked else { return false }
        (blocking.isInterrupted, blocking.errorLine) = (true, errorLine)
        if let claim = blocking.claim { service.withdraw(claim.client) }
        blocking.follower?.stop()
        return true
    }

    /// CLIENT UNBLOCK id [TIMEOUT | ERROR].
    func unblockClient(_ arguments: Arguments) throws(RESPError) {
        guard arguments.count <= 4 else { throw .syntax }
        let isError = arguments.count == 4 && arguments.matches(3, "ERROR")
        guard arguments.count == 3 || isError || arguments.matches(3, "TIMEOUT") else {
            throw .line("ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR")
        }
        let id = try arguments.integer(2)
        let target = shared.connections.first { $0.info.id == id && $0.info.names.withLock(\.isBlocked) }
        // A client library may end the waits of its own user.
        guard service.isAdministrator || target == nil || target?.service.name == service.name else {
            throw .line("NOPERM only administrators may unblock the connections of other users")
        }
        target?.loop.eventLoop.execute {
            target?.interruptBlocking(isError ? "UNBLOCKED client unblocked via CLIENT UNBLOCK" : nil)
        }
        reply { output, _ in output.writeNumber(target == nil ? 0 : 1) }
    }

    /// Adds a command on collections to a batch, as a request for the lane if its keys are in several slots.
    func add(
        _ command: CollectionCommand,
        _ words: [[UInt8]],
        to batch: inout RequestBatch,
        spans: Bool = false,
        tag: UInt64 = 0
    ) {
        batch.collection(command, words, tag: tag, packedElementsMax: shared.packing.elementsMax(for: command))
        if spans { batch.makeLastSpanSlots() }
    }

    /// The keys at these positions, checked for their number, their length and their slots.
    func blockingKeys(
        _ arguments: Arguments,
        _ indices: some Collection<Int>
    ) throws(RESPError) -> (keys: [[UInt8]], spans: Bool) {
        guard indices.count <= BlockingRequest.sourcesMax else {
            throw .line("ERR a blocking command may have at most \(BlockingRequest.sourcesMax) keys")
        }
        try requireFit(arguments.ranges.dropFirst().lazy.map { 4 * $0.count })
        let keys = try indices.map { index throws(RESPError) in Array(try key(arguments, index)) }
        let spans = Set(keys.map { Slot(key: $0) }).count > 1
        if spans { try requireSpanning() }
        return (keys, spans)
    }
}
