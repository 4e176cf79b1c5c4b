import KVAccess
import KVBase
import KVListening
import KVRequests
import KVTelemetry
import NIOCore
import Synchronization

/// One client: reads commands, submits them in batches, writes the replies in order.
///
/// 1. `channelRead` parses what came, in place. Each command takes a slot in `pending` and puts its requests into `batch`.
/// 2. `channelReadComplete` submits the batch: once a burst, however many commands it had.
/// 3. `complete` gets the replies, in any order. The oldest command's goes straight into `output`; the others wait, encoded, in
///    the stash until it is their turn.
/// 4. At the end of the loop's turn `output` is written and flushed, once.
///
/// It stops reading, and so lets TCP hold the client back, while too many commands are unanswered, while the client does not read
/// its replies, and while order demands it: requests of different batches may overtake each other in the node, so a read waits for
/// earlier batches' writes and a write for their reads. A read of what its own batch writes goes through the log behind that.
///
/// SENDABLE: all state is touched on the channel's event loop only, but for `mailbox`, which has its own lock, and the constants.
final class RESPConnection: ChannelDuplexHandler, ReplySink, @unchecked Sendable {
    typealias InboundIn = ByteBuffer
    typealias InboundOut = Never
    typealias OutboundIn = Never
    typealias OutboundOut = ByteBuffer

    /// Larger buffers are freed after use, because no budget counts what an idle connection keeps.
    private static let keptBytesMax = 32 << 10

    let shared: RESPShared
    let loop: LoopContext
    let info: ClientInfo
    /// The service as this client may use it.
    let service: ClientSession
    /// Whether a password is being checked: commands wait until it is known who sends them.
    var isAuthenticating = false
    /// Closes the connection unless the client authenticates in time.
    var strangerLimit: Scheduled<Void>?
    /// Whether a script is running; later commands wait for it.
    var isScripting = false
    var loneCommand: LoneCommand?
    var blocking = Blocking()
    let mailbox = ReplyMailbox()
    var letters = ReplyMailbox.Letters()
    private var context: ChannelHandlerContext?

    // Input.
    private(set) var parser: RequestParser
    var input = ByteBuffer()
    /// This connection's share of the listener's input budget.
    var heldBytes = 0
    /// The memory that was last reported to `maxmemory-clients`.
    var chargedBytes = 0
    /// Whether the last batch was large, and whether the client now waits because the node was overloaded.
    var sendsMuch = false
    var isResting = false
    private var isPaused = false
    var isReadHeld = false
    private(set) var inputHasEnded = false
    private var isProcessing = false

    /// Checked periodically to close idle and slow connections.
    var activity = ClientActivity()
    var times: CommandTimes

    // Requests in flight.
    var batch = RequestBatch()
    var pending = PendingReplies()
    var window: PipelineWindow
    /// Requests that were added and not answered; more than `pending.count` where commands have many keys.
    var requestsInFlight = 0
    /// Unanswered reads and writes of submitted batches.
    var submitted = (reads: 0, writes: 0)
    var batched = (reads: 0, writes: 0)
    var current: (command: CommandTable.Index, startedAt: UInt64) = (0, 0)
    /// Commands between MULTI and EXEC; nil outside.
    var queue: CommandQueue?
    /// What WATCH saw.
    var watch = WatchedKeys()
    /// Collects requests and replies while EXEC, KV.SESSION or a script runs a command; otherwise nil.
    var capture: Capture?

    // Output.
    var output = ByteBuffer()
    var longReplies = LongReplies()
    let charges: ReplyCharges?
    /// Nil if the connection has TLS, or no socket.
    var socketWriter: SocketWriter?
    private var isDirty = false
    /// Bytes written while the socket was not writable.
    var unreadBytes = 0
    /// Whether the load last recorded for CLIENT LIST was above zero.
    var isLoaded = false
    var hasOverflowed = false
    var isClosing = false
    var ending = RESPEnding.quiet
    /// Bytes received after the decision to close.
    var droppedBytes = 0
    private(set) var isClosed = false
    /// A copy of the channel's `isWritable`, which is slower to read.
    private(set) var isWritable = true

    // The client's options.
    var isRESP3 = false
    var consistency = Consistency.linearizable
    var database = Database.first
    var tentativeSelection: TentativeSelection?
    var replyMode = ReplyMode.on
    /// Whether the reply to the command that is being dispatched will be dropped.
    var isSilent = false
    var isMonitor = false
    /// False after CLIENT NO-EVICT ON.
    var isEvictable = true
    var listening: Listening?

    init(_ shared: RESPShared, _ loop: LoopContext, _ info: ClientInfo) {
        self.shared = shared
        self.loop = loop
        self.info = info
        times = CommandTimes(shared.settings)
        window = PipelineWindow(shared.pipelineBytes)
        service = ClientSession(shared.service, shared.authenticator?.control)
        charges = shared.settings.replies.map { ReplyCharges($0, shareBytes: shared.settings.unreadBytesMax) }
        parser = RequestParser(shared.settings, valueBytesMax: shared.limits.valueBytesMax)
        batch.redirects = shared.settings.isRedirecting
    }

    /// Nil after the handler was removed.
    var channel: (any Channel)? { context?.channel }

    /// Whether it waits for the node: for answers, or for its turn.
    var isWaitedFor: Bool { !pending.isEmpty || isPaused || isAuthenticating || isMonitor || isClosing }

    /// Whether it has begun a command and not ended it.
    var hasPartOfCommand: Bool { input.readableBytes > 0 }

    // MARK: Reading

    func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        isWritable = context.channel.isWritable
    }

    func handlerRemoved(context: ChannelHandlerContext) {
        self.context = nil
        socketWriter = nil
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard !isClosing else { return drop(Self.unwrapInboundIn(data)) }
        var bytes = Self.unwrapInboundIn(data)
        shared.receivedBytes.add(UInt64(bytes.readableBytes))
        if input.readableBytes == 0 {
            input = bytes
        } else {
            if input.readerIndex > 64 * 1024 { input.discardReadBytes() }
            input.writeBuffer(&bytes)
        }
        if !isPaused { process() } else if blocking.sequence != nil { boundInputWhileBlocked() }
    }

    func channelReadComplete(context: ChannelHandlerContext) {
        submitBatch()
    }

    func read(context: ChannelHandlerContext) {
        // A blocked client is read on, or the end of its connection could stay hidden behind its later commands.
        let isHeld = isClosing || (isPaused && !isBlocked)
        if ending != .lingering, isHeld { isReadHeld = true } else { context.read() }
    }

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        isWritable = context.channel.isWritable
        guard isWritable else { return }
        forgetUnread()
        activity.stalledSince = nil
        if isPaused || !longReplies.isEmpty { markDirty() }
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        guard let event = event as? ChannelEvent, event == .inputClosed else {
            return context.fireUserInboundEventTriggered(event)
        }
        if ending == .lingering { return closeNow() }
        // The client will send no more but may still read: what is complete is answered, then we close.
        if !isPaused { stopReading() }
        inputHasEnded = true
        interruptBlocking(Self.inputEndedLine)
        markDirty()
    }

    func channelInactive(context: ChannelHandlerContext) {
        isClosed = true
        isClosing = true
        input = ByteBuffer()
        output = ByteBuffer()
        batch.removeAll()
        interruptBlocking(nil)
        loneCommand = nil
        longReplies = LongReplies()
        charges?.close()
        queue = nil
        watch.removeAll()
        countInput()
        forgetUnread()
        chargeMemory()
        noteAnswers(now: NIODeadline.now().uptimeNanoseconds)
        stopMonitoring()
        shared.oversight.pause.forget(self)
        stopListening()
        shared.remove(info)
        context.fireChannelInactive()
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        // A reset or a broken pipe: the client is gone, and nobody is left to tell.
        context.close(promise: nil)
    }

    /// Runs all complete commands until one has to wait.
    private func process() {
        guard context != nil, !isProcessing else { return }
        isProcessing = true
        defer { isProcessing = false }
        guard !hasMuchUnread, !isResting else {
            isPaused = true
            return
        }
        current.startedAt = loop.turnTime()
        var end: RequestParser.Step = .incomplete
        let consumed = input.withUnsafeReadableBytes { all in
            var consumed = 0
            while !isClosing {
                guard requestsInFlight < shared.settings.requestsInFlightMax,
                    pending.count < shared.settings.requestsInFlightMax,
                    pending.count < window.count || consumed == all.count || window.widen(),
                    output.readableBytes < shared.settings.turnOutputBytesMax,
                    pending.stash.readableBytes <= shared.settings.unreadBytesMax
                else {
                    isPaused = true
                    break
                }
                let bytes = UnsafeRawBufferPointer(rebasing: all[consumed...])
                end = parser.parse(bytes)
                let isTaken: Bool
                let size: Int
                switch end {
                case .incomplete, .malformed: return consumed
                case .oversized(let reason):
                    (size, isTaken) = (0, refuseOversized(reason))
                    if isTaken { parser.skipCommand() }
                case .skipped(let count): (size, isTaken) = (count, true)
                case .command(let count):
                    size = count
                    isTaken = parser.ranges.isEmpty || execute(bytes)
                case .inlineCommand(let count):
                    size = count
                    isTaken = parser.inlineBytes.withUnsafeBytes { execute($0) }
                }
                parser.reset()
                guard isTaken else {
                    isPaused = true
                    break
                }
                consumed += size
                if batch.items.count >= shared.settings.batchRequestsMax
                    || batch.bytes.count >= shared.settings.batchBytesMax
                {
                    submitBatch()
                }
            }
            return consumed
        }
        if isClosing {
            input = ByteBuffer()
        } else if consumed == input.readableBytes {
            input = ByteBuffer()
        } else {
            input.moveReaderIndex(forwardBy: consumed)
        }
        if consumed > 0 || activity.partSince == nil {
            activity.partSince = input.readableBytes > 0 ? current.startedAt : nil
        }
        if case .malformed(let text) = end { refuse("Protocol error: \(text)") }
        if input.readableBytes > shared.settings.strangerBytesMax, !isPaused, !isClosing, service.isLocked {
            refuse("Protocol error: too many bytes before authentication")
        }
        boundInput()
        chargeMemory()
        if consumed > 0 { noteBurst() }
        if isPaused { submitBatch() }
    }

    /// Submits the batch to the service.
    ///
    /// Replies may arrive before this returns.
    func submitBatch() {
        guard !batch.items.isEmpty else { return }
        submitted.reads += batched.reads
        submitted.writes += batched.writes
        batched = (0, 0)
        sendsMuch = batch.bytes.count > Self.keptBytesMax
        service.submit(batch, to: self)
        batch.removeAll(keepingAtMost: Self.keptBytesMax)
    }

    /// Reads no further; closes once everything before was answered and written.
    func closeWhenAnswered() {
        stopReading()
        isClosing = true
        markDirty()
    }

    private func stopReading() {
        // An incomplete command at the end will never be complete.
        isReadHeld = true
    }

    // MARK: The end of a turn

    func markDirty() {
        if isDirty || isClosed { return }
        isDirty = true
        loop.flushLater(self)
    }

    /// Flushes the output, and resumes paused commands.
    func turnEnded() {
        isDirty = false
        guard let context, !isClosed, ending != .cut, ending != .flushing else { return }
        if listening != nil { continuePushes() }
        writeOutput(context)
        charges?.noteWritten(before: max(pending.head << 20, longReplies.sentTag))
        if !longReplies.isEmpty { continueLongReply() }
        if loneCommand != nil { startLoneCommand() }
        if isPaused, !isClosing, requestsInFlight <= shared.settings.requestsInFlightMax / 2 || pending.isEmpty {
            resume(context)
        }
        if isClosed { return }
        if pending.isEmpty, window.narrow() { freePipeline() }
        let isEmpty = pending.isEmpty && output.readableBytes == 0 && batch.items.isEmpty
        if isEmpty, isClosing || (inputHasEnded && !isPaused) {
            if ending == .afterError, !inputHasEnded { linger(context) } else { closeWhenWritten(context) }
        }
    }

    private func writeOutput(_ context: ChannelHandlerContext) {
        let count = output.readableBytes
        guard count > 0 else { return }
        shared.sentBytes.add(UInt64(count))
        if let socketWriter {
            socketWriter.write(output)
        } else {
            context.writeAndFlush(Self.wrapOutboundOut(output), promise: nil)
        }
        if output.capacity > Self.keptBytesMax { output = ByteBuffer() } else { output.clear() }
        // A failed write has closed the connection, and nothing would give these bytes back.
        if !isWritable, !isClosed { leaveUnread(count) }
    }

    /// Writes before the turn ends, unless a command is running: a failed write would free the input under it.
    func writeOutputEarly() {
        if let context, !isProcessing { writeOutput(context) }
    }

    private func resume(_ context: ChannelHandlerContext) {
        isPaused = false
        process()
        submitBatch()
        if !isPaused, !isClosing, isReadHeld {
            isReadHeld = false
            context.read()
        }
    }

    /// `stop` was called: takes no more commands, answers those that were taken, closes.
    func drain() {
        guard !isClosed else { return }
        if ending == .lingering { return closeNow() }
        isClosing = true
        interruptBlocking("UNBLOCKED the node is stopping; connect to another node")
        submitBatch()
        markDirty()
    }

    /// Closes without waiting.
    func closeNow() {
        context?.close(promise: nil)
    }
}
