import KVAccess
import KVBase
import KVListening
import KVRequests
import NIOCore

/// Buffers a client's input, parses it, and passes each complete command to the `Dispatcher`.
///
/// It pauses if a command must wait for earlier ones, if too many are unanswered, or if the client reads no replies.
struct CommandReader: SessionPart {
    final class State {
        fileprivate var parser: RequestParser
        /// The bytes of commands that are incomplete or must wait.
        fileprivate var input = ByteBuffer()
        /// The size of the transport's buffer while commands run directly from there.
        fileprivate var borrowedBytes = 0
        /// The command with a long argument that is being read, and the memory that it holds outside `input`.
        fileprivate var longCommand: LongCommand?
        fileprivate var longCommandBytes = 0
        /// Answers the command that is being skipped.
        fileprivate var refusal: (() -> Void)?
        fileprivate var receivedBytes = 0
        fileprivate var commandOffset = 0
        fileprivate var isProcessing = false
        fileprivate var isPaused = false
        /// Whether the client must back off because the node was overloaded.
        fileprivate var isResting = false
        fileprivate var inputHasEnded = false
        fileprivate var partSince: UInt64?

        init(_ shared: RESPShared) {
            let plainBytesMax = min(shared.limits.valueBytesMax, shared.limits.strings.pageSize.wholeTransferBytesMax)
            parser = RequestParser(shared.settings, plainBytesMax: plainBytesMax)
        }
    }

    let session: RedisSession
    private var state: State { session.readerState }

    private static let restTime = TimeAmount.milliseconds(500)
    /// How many chunks of the `ReadAhead` run in one turn, so that other clients are not held up.
    private static let chunksPerTurn = 4
    /// The log line about a long turn names a command of this size.
    private static let namedBytesMin = 256 << 10

    var isPaused: Bool { state.isPaused }
    var isProcessing: Bool { state.isProcessing }
    var inputHasEnded: Bool { state.inputHasEnded }
    var inputBytes: Int { state.input.readableBytes + state.borrowedBytes + state.longCommandBytes }
    var hasInput: Bool { inputBytes > 0 || !session.readAhead.isEmpty }
    var inputCapacity: Int { state.input.capacity + state.borrowedBytes + state.longCommandBytes }
    /// When an incomplete command began to arrive, in nanoseconds of uptime; nil if there is none.
    var partSince: UInt64? { state.partSince }

    /// The size of all input since the session began.
    var receivedBytes: Int { state.receivedBytes }

    /// The offset in the input of the command that is being dispatched.
    var commandOffset: Int { state.commandOffset }

    /// How much of the input has been dispatched; nil within a command with a long argument.
    var handledBytes: Int? { state.longCommand == nil ? receivedBytes - inputBytes - session.readAhead.byteCount : nil }

    /// A copy of the input that waits to be dispatched; do not call it while commands run.
    func unreadCommands() -> UnreadCommands? {
        guard state.isPaused, !session.isClosing else { return nil }
        return UnreadCommands(
            state.input,
            at: receivedBytes - state.input.readableBytes - session.readAhead.byteCount,
            before: session.readAhead.chunks,
            state.parser,
            within: state.longCommand.map { ($0.begun, state.commandOffset) }
        )
    }

    func receive(_ bytes: UnsafeRawBufferPointer) {
        state.receivedBytes += bytes.count
        read(bytes)
    }

    /// Takes the next bytes; the reader stays paused for as long as the `ReadAhead` has earlier ones.
    private func read(_ bytes: UnsafeRawBufferPointer) {
        if state.isPaused, keepsAhead { return keepAhead(bytes) }
        if state.input.readableBytes == 0, !state.isPaused, mayProcess() {
            state.borrowedBytes = bytes.count
            let (consumed, end) = runCommands(in: bytes)
            state.borrowedBytes = 0
            if consumed < bytes.count, !session.isClosing {
                state.input.writeBytes(UnsafeRawBufferPointer(rebasing: bytes[consumed...]))
            }
            return endProcessing(at: end, hasProgressed: consumed > 0)
        }
        if state.input.readerIndex > 64 * 1024 { state.input.discardReadBytes() }
        state.input.writeBytes(bytes)
        if !state.isPaused { process() } else if session.blocking.blockedSequence != nil { boundInputWhileBlocked() }
    }

    private var keepsAhead: Bool { session.backlog.isSocketFull || !session.readAhead.isEmpty }

    /// The `ReadAhead` bounds the input only while the socket is full; a blocked client is read after that too.
    @inline(never)
    private func keepAhead(_ bytes: UnsafeRawBufferPointer) {
        session.readAhead.append(bytes)
        if session.blocking.isBlocked, !session.backlog.isSocketFull { boundInputWhileBlocked() }
    }

    func noteEndOfInput() { state.inputHasEnded = true }

    func discardInput() {
        (state.input, state.borrowedBytes, state.longCommandBytes) = (ByteBuffer(), 0, 0)
        state.refusal = nil
        state.longCommand.take()?.cancel()
        session.readAhead.discard()
    }

    func resume() {
        state.isPaused = false
        process()
        if !session.readAhead.isEmpty { catchUp() }
        if state.isPaused, session.blocking.isBlocked, !session.backlog.isSocketFull { boundInputWhileBlocked() }
        if session.writeGuard.isActive { session.writeGuard.review() }
        session.pipeline.submitBatch()
        if !state.isPaused, !session.isClosing { session.transport?.resumeReading() }
    }

    /// Runs commands that were read ahead.
    @inline(never)
    private func catchUp() {
        for _ in 0..<Self.chunksPerTurn {
            guard !state.isPaused, !session.isClosing, let chunk = session.readAhead.takeFirst() else { return }
            chunk.withUnsafeReadableBytes(read)
        }
        guard !state.isPaused, !session.readAhead.isEmpty else { return }
        state.isPaused = true
        session.markDirty()
    }

    /// Runs the command that the parser found in `bytes`, and returns false if it must wait.
    @inline(__always)
    private func run(_ parser: borrowing RequestParser, in bytes: UnsafeRawBufferPointer) -> Bool {
        parser.withArguments(in: bytes, session.dispatcher.execute) ?? true
    }

    /// Whether commands may run now; pauses a client that must read its replies or back off.
    private func mayProcess() -> Bool {
        guard !session.isClosed, !state.isProcessing else { return false }
        if session.hasMuchUnread || state.isResting { state.isPaused = true }
        return !state.isPaused
    }

    /// Runs the commands that are buffered.
    private func process() {
        guard mayProcess() else { return }
        let (consumed, end) = state.input.withUnsafeReadableBytes(runCommands)
        if session.isClosing || consumed == state.input.readableBytes {
            state.input = ByteBuffer()
        } else {
            state.input.moveReaderIndex(forwardBy: consumed)
        }
        endProcessing(at: end, hasProgressed: consumed > 0)
    }

    /// Runs complete commands in order, until one has to wait; `endProcessing` must follow.
    private func runCommands(in all: UnsafeRawBufferPointer) -> (consumed: Int, end: RequestParser.Step) {
        runCommands(in: all, with: &state.parser)
    }

    /// The parser is `inout`, so that the compiler need not retain its arrays while a command runs.
    private func runCommands(
        in all: UnsafeRawBufferPointer,
        with parser: inout RequestParser
    ) -> (consumed: Int, end: RequestParser.Step) {
        state.isProcessing = true
        session.dispatcher.beginBurst()
        let start = receivedBytes &- session.readAhead.byteCount &- all.count
        var consumed = 0
        if state.longCommand != nil, !session.isClosing {
            let (count, end) = readLongCommand(all, with: &parser)
            if let end { return (count, end) }
            consumed = count
        }
        while !session.isClosing {
            guard session.pipeline.hasRoom(isAtEnd: consumed == all.count) else {
                state.isPaused = true
                break
            }
            guard consumed < all.count else { break }
            let bytes = UnsafeRawBufferPointer(rebasing: all[consumed...])
            state.commandOffset = start &+ consumed
            if session.writeGuard.isActive { session.writeGuard.noteCommand(at: state.commandOffset) }
            if session.succession.hasDeparted { session.succession.noteCommand(at: state.commandOffset) }
            let end = parser.parse(bytes)
            let isTaken: Bool
            let size: Int
            switch end {
            case .incomplete, .malformed: return (consumed, end)
            case .oversized(let reason):
                (size, isTaken) = (0, refuseOversized(reason, parser, in: bytes))
                if isTaken {
                    parser.skipCommand()
                    refuseIfSkipped(parser)
                }
            case .longArgument:
                let (count, end) = readLongCommand(bytes, with: &parser)
                consumed += count
                if let end { return (consumed, end) }
                continue
            case .skipped(let count):
                (size, isTaken) = (count, true)
                refuseIfSkipped(parser)
            case .command(let count):
                size = count
                isTaken = run(parser, in: bytes)
                if count > Self.namedBytesMin { noteLongCommand() }
            case .inlineCommand(let count):
                size = count
                isTaken = parser.inlineBytes.withUnsafeBytes { run(parser, in: $0) }
            }
            parser.reset()
            guard isTaken else {
                state.isPaused = true
                break
            }
            consumed += size
            session.pipeline.submitIfFull()
        }
        return (consumed, .incomplete)
    }

    @inline(never)
    private func refuseOversized(
        _ reason: String,
        _ parser: borrowing RequestParser,
        in bytes: UnsafeRawBufferPointer
    ) -> Bool {
        let reach = parser.withArguments(in: bytes) { CommandReach(beginningWith: $0, shared.table) }
        return session.dispatcher.refuseOversized(reason, reach ?? .all)
    }

    /// Calls `refuse` once the rest of the current command has been skipped.
    ///
    /// An error stops only the writes that arrived before it was sent, and no write arrives before this command's end.
    func afterSkipping(_ refuse: @escaping () -> Void) { state.refusal = refuse }

    @inline(never)
    private func refuseIfSkipped(_ parser: borrowing RequestParser) {
        if !parser.isSkipping { state.refusal.take()?() }
    }

    @inline(never)
    private func noteLongCommand() {
        let (index, commands) = (Int(session.dispatcher.current.command), shared.table.commands)
        if index < commands.count { TurnBudget.noteLongCommand(commands[index].name) }
    }

    /// Begins or continues a command with a long argument; `end` is nil if further commands may follow now.
    @inline(never)
    private func readLongCommand(
        _ bytes: UnsafeRawBufferPointer,
        with parser: inout RequestParser
    ) -> (consumed: Int, end: RequestParser.Step?) {
        let command = state.longCommand.take() ?? LongCommand()
        state.longCommandBytes = 0
        let (consumed, progress) = command.read(bytes, with: &parser, for: session)
        switch progress {
        case .ended:
            refuseIfSkipped(parser)
            session.pipeline.submitIfFull()
            return (consumed, nil)
        case .malformed(let text):
            command.cancel()
            return (consumed, .malformed(text))
        case .waits: state.isPaused = true
        case .needsInput: break
        }
        (state.longCommand, state.longCommandBytes) = (command, command.byteCount)
        return (consumed, .incomplete)
    }

    private func endProcessing(at end: RequestParser.Step, hasProgressed: Bool) {
        defer { state.isProcessing = false }
        if hasProgressed || state.partSince == nil {
            let isIncomplete = state.input.readableBytes > 0 || state.longCommandBytes > 0
            state.partSince = isIncomplete ? session.dispatcher.current.startedAt : nil
        }
        if case .malformed(let text) = end {
            state.refusal.take()?()
            session.dispatcher.refuse("Protocol error: \(text)")
        }
        if state.input.readableBytes > shared.settings.unauthenticatedBytesMax, !state.isPaused, !session.isClosing,
            service.isLocked
        {
            session.dispatcher.refuse("Protocol error: too many bytes before authentication")
        }
        boundInput()
        session.memory.charge()
        if hasProgressed { session.statistics.noteBurst() }
        if state.isPaused { session.pipeline.submitBatch() }
    }

    /// Briefly pauses a client whose large requests were refused because of overload.
    ///
    /// Clients that retry immediately would otherwise keep the node so busy that it never catches up.
    func rest() {
        guard !state.isResting else { return }
        state.isResting = true
        loop.eventLoop.assumeIsolated().scheduleTask(in: Self.restTime) {
            state.isResting = false
            session.markDirty()
        }
    }

    /// Disconnects the client if its input exceeds the budget that all clients share.
    private func boundInput() {
        guard !session.memory.countInput(), !session.isClosing else { return }
        shared.inputOverflows.add()
        session.dispatcher.refuse("the server's buffer for incomplete commands is full; try again later")
        discardInput()
        session.transaction.reset()
        session.memory.countInput()
        // The client is no longer read, so a wait would outlast its close.
        session.blocking.interruptSilently()
    }

    /// Unblocks a client that has sent too much input after its blocking command.
    private func boundInputWhileBlocked() {
        let bytes = state.input.readableBytes + session.readAhead.byteCount
        let bytesMax = shared.settings.queuedBytesMax
        guard !session.memory.countInput() || bytes > bytesMax else { return }
        session.blocking.interrupt(
            atLimit: "UNBLOCKED too many commands wait behind this one; send at most \(bytesMax) bytes of them"
        )
    }
}
