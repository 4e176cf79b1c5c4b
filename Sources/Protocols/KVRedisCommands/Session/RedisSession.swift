import KVAccess
import KVBase
package import KVRequests
import KVService
import KVTelemetry
package import NIOCore
import Synchronization

/// One Redis client, without its socket: takes the bytes of commands, and passes the bytes of replies to a transport.
///
/// 1. `receive` gives the input to the `CommandReader`, which parses it in place.
/// 2. The `Dispatcher` calls each command's handler, which adds requests to the batch of the `Pipeline`.
/// 3. `endBurst` gives that batch to the `LoopContext`, which submits the batches of all its sessions together.
/// 4. The `ReplyQueue` orders the service's replies. They are sent once, at the end of the event loop's turn.
///
/// Invariants:
/// 1. Commands get ascending numbers as they are dispatched, and their replies leave in that order.
/// 2. A batch has only reads or only writes, and reads are submitted only while no write is in flight.
/// 3. The `Sequencer` starts a command only when all earlier ones are answered.
/// 4. Each request is counted as answered once, so a session without unanswered commands has nothing in flight.
///
/// The session itself owns only the client's options and its lifecycle. See `SessionPart` for all other state.
///
/// Avoid weak references to a session, because the first one slows down all its reference counting.
///
/// SENDABLE: used only on its event loop, except for constants and the thread-safe methods of its protocols.
package final class RedisSession: ReplySink, Requester, @unchecked Sendable {
    private enum Ending {
        /// The connection closes once all of its commands have been answered.
        case orderly
        /// The session ends as in `.orderly`, but the connection lingers so that the client can read a final error.
        case afterError
        /// The session sends no further output.
        case aborted
    }

    /// The maximum size of a buffer that is kept for reuse.
    ///
    /// Larger buffers are freed after use, because an idle client's memory is not charged to any budget.
    static let keptBytesMax = 32 << 10

    package let shared: RESPShared
    let loop: LoopContext
    let info: ClientInfo
    /// The service, restricted to this client's permissions.
    let service: ClientSession
    // Every command uses these three. The compiler retains an object that is two references away, but not one.
    let table: CommandTable
    let control: AccessControl?
    let usage: ClientUsage
    let ledger = RequestLedger()

    /// The role of the client's listener; a session that runs another node's script takes it from that script.
    var role: ListenerRole
    var isRESP3 = false
    /// See `followReadMode`.
    private(set) var consistency: Consistency
    var database = Database.first

    /// The session's transport, which `open` sets and `transportClosed` clears.
    ///
    /// Clearing it breaks the retain cycle between the session and the transport.
    package private(set) var transport: (any SessionTransport)?
    /// The output that the client has not read yet.
    ///
    /// The transport keeps this value up to date.
    package var backlog = OutputBacklog() {
        didSet {
            replies.charges?.noteUnread(bytes: backlog.unreadBytes)
            if !oldValue.isSocketFull, reader.isPaused { readAheadIfWanted() }
        }
    }
    /// Whether the session has stopped taking commands.
    package private(set) var isClosing = false
    private(set) var isClosed = false
    /// Whether the client has closed the connection, and the session only finishes its commands.
    private(set) var hasClientLeft = false
    private(set) var hasOverflowed = false
    private var ending = Ending.orderly
    private var isDirty = false
    /// Nobody awaits the reads whose tag is below this one.
    private let abandonedEnd = Atomic<UInt64>(0)
    /// A copy of `Tracker.writers` for the home scheduler.
    let sharedWriters = Mutex<Writers?>(nil)

    // Each of these states is private to the `SessionPart` that declares it.
    let readerState: CommandReader.State
    let pipelineState: Pipeline.State
    let repliesState: ReplyQueue.State
    var readAheadState = ReadAhead.State()
    var sequencerState = Sequencer.State()
    var writeGuardState = WriteGuard.State()
    var successionState = Succession.State()
    var dispatcherState = Dispatcher.State()
    var uploadsState = Uploads.State()
    var destinationState = Destination.State()
    var transactionState = Transaction.State()
    var databasesState = Databases.State()
    var loginState = Login.State()
    var authorizationState = Authorization.State()
    var blockingState = Blocking.State()
    var subscriberState = Subscriber.State()
    var pushesState = PushQueue.State()
    var trackingState = Tracking.State()
    var monitoringState = Monitoring.State()
    var memoryState = ClientMemory.State()
    var statisticsState: ClientStatistics.State

    init(_ shared: RESPShared, _ loop: LoopContext, _ info: ClientInfo) {
        self.shared = shared
        self.loop = loop
        self.info = info
        (role, consistency) = (shared.settings.role, shared.settings.consistency)
        (table, control, usage) = (shared.table, shared.authenticator?.control, info.usage)
        // A sentinel's commands are not checked against ACL selectors, so having selectors must not count as permission
        // for an administrative command.
        let checksCommands = shared.settings.role != .sentinel
        service = ClientSession(
            shared.service,
            control,
            checksCommands: checksCommands,
            connection: info
        )
        readerState = CommandReader.State(shared)
        pipelineState = Pipeline.State(shared)
        repliesState = ReplyQueue.State(shared.settings)
        statisticsState = ClientStatistics.State()
    }

    /// Creates a session without a client, which only translates commands into requests.
    ///
    /// It may be used on another thread.
    convenience init(detachedFrom shared: RESPShared, _ loop: LoopContext, user: Principal?) {
        self.init(shared, loop, ClientInfo(id: 0, remoteAddress: "", localAddress: "", connectedAt: 0, commandCount: 0))
        authorization.begin(as: user)
    }

    package var eventLoop: any EventLoop { loop.eventLoop }
    package var activity: ClientActivity { statistics.activity }

    /// Whether the client is waiting for the server, in which case the idle timeout does not apply.
    package var isWaiting: Bool {
        !replies.isEmpty || reader.isPaused || login.isAuthenticating || monitoring.isMonitor || isClosing
    }

    func onLoop(_ job: @escaping @Sendable () -> Void) {
        if eventLoop.inEventLoop { job() } else { eventLoop.execute(job) }
    }

    /// Chooses the consistency of reads, after READONLY, READWRITE or a change of tracking.
    ///
    /// Only a node of a Redis Cluster serves stale reads, because a single Redis is a master. A stale value could
    /// arrive after its invalidation and stay cached, so a tracking client gets none.
    func followReadMode() {
        let isStale = shared.settings.role == .cluster && tracking.tracker == nil && info.names.withLock(\.isReadOnly)
        consistency = isStale ? .stale : shared.settings.consistency
    }

    // MARK: Input

    /// Starts the session; the transport must later call `transportClosed` or `clientLeft`.
    package func open(on transport: any SessionTransport) {
        eventLoop.assertInEventLoop()
        self.transport = transport
        shared.attach(self)
    }

    /// If the node requires a login, starts a timer that closes the session unless the client authenticates in time.
    package func startLoginTimeout() { login.startTimeout() }

    /// Whether the transport should keep reading.
    ///
    /// Reading continues while the client is blocked. Otherwise unread commands could keep us from noticing a
    /// disconnect.
    package var wantsInput: Bool {
        guard !isClosing else { return false }
        return !reader.isPaused || readAhead.wantsInput
            || (blocking.isBlocked && (readAhead.isEmpty || !backlog.isSocketFull))
    }

    private func readAheadIfWanted() { if wantsInput { transport?.resumeReading() } }

    /// Runs all complete commands, and copies the rest of the input.
    ///
    /// A closing session discards the input.
    package func receive(_ bytes: ByteBuffer) {
        eventLoop.assertInEventLoop()
        shared.receivedBytes.add(UInt64(bytes.readableBytes))
        if !isClosing { bytes.withUnsafeReadableBytes(reader.receive) }
    }

    /// Submits the requests of the commands received so far.
    package func endBurst() { pipeline.submitBatch() }

    /// Handles the end of the client's input by answering all fully received commands and then closing the session.
    package func endInput() {
        eventLoop.assertInEventLoop()
        reader.noteEndOfInput()
        blocking.interrupt(Blocking.inputEndedLine)
        succession.depart()
        markDirty()
    }

    // MARK: Output

    package func complete(_ tag: UInt64, _ reply: borrowing Reply) { replies.complete(tag, reply) }

    package var mayStopWrites: Bool { ledger.mayStopWrites }

    package func stop(write tag: UInt64) -> ServiceError? { ledger.stop(write: tag >> 20) }

    package var keepsReadsInOrder: Bool { true }

    package func connection(of tag: UInt64) -> UInt32? { max(1, ClientIDs.serial(of: info.id)) }

    package func writers(of tag: UInt64) -> Writers? { sharedWriters.withLock { $0 } }

    package func hasAbandoned(_ tag: UInt64) -> Bool { tag < abandonedEnd.load(ordering: .relaxed) }

    package func demand(for tag: UInt64, bytes: Int) -> ReplyDemand {
        replies.charges?.demand(for: tag, bytes: bytes) ?? .ready
    }

    package func keep(_ charge: ReplyCharge, for tag: UInt64) { replies.charges?.keep(charge, for: tag) }

    /// Whether the client must read replies before more of its commands run.
    var hasMuchUnread: Bool {
        backlog.isSocketFull && transport?.isCongested(adding: replies.outputBytes) == true
    }

    /// Shows the current backlog in CLIENT LIST, and charges it to `maxmemory-clients`.
    package func reportBacklog() { statistics.noteLoad() }

    /// Continues the work that waited for the transport to become writable.
    package func resumeOutput() {
        eventLoop.assertInEventLoop()
        if reader.isPaused || replies.hasWaitingParts || writeGuard.isActive || sequencer.isActive { markDirty() }
    }

    /// Schedules `turnEnded` for the end of the event loop's turn.
    package func markDirty() {
        eventLoop.assertInEventLoop()
        if isDirty || isClosed { return }
        isDirty = true
        loop.flushLater(self)
    }

    /// Like `markDirty`, but the session waits behind the other receivers of pushes instead of delaying replies.
    func markDirtyForPushes() {
        eventLoop.assertInEventLoop()
        if isDirty || isClosed { return }
        isDirty = true
        loop.flushPushesLater(self)
    }

    /// Flushes the output, and resumes paused commands.
    func turnEnded() {
        eventLoop.assertInEventLoop()
        isDirty = false
        guard !isClosed, !isAborted else { return }
        if subscriber.isListening {
            tracking.endTurn()
            pushes.releasePushes()
        }
        if writeGuard.isActive { writeGuard.review() }
        replies.flushTurn()
        if uploads.areHeld { uploads.releaseAnswered() }
        pipeline.startLoneCommand()
        if reader.isPaused, !isClosing {
            if pipeline.mayResume { reader.resume() }
            if reader.isPaused { readAheadIfWanted() }
        }
        if sequencer.isActive { sequencer.advance() } else { sequencer.forgetLast() }
        if isClosed { return }
        if succession.hasDeparted { succession.noteProgress() }
        assert(!replies.isEmpty || pipeline.isAtRest, "invariant 4")
        pipeline.shrinkIfIdle()
        guard isClosing || (reader.inputHasEnded && !reader.isPaused) else { return }
        if replies.isEmpty, replies.outputBytes == 0, pipeline.batch.items.isEmpty {
            transport?.finish(lingering: ending == .afterError && !reader.inputHasEnded)
        }
    }

    // MARK: Closing

    var isAborted: Bool { ending == .aborted }

    /// Takes no more commands, and closes once the earlier ones are answered.
    func closeWhenAnswered() {
        eventLoop.assertInEventLoop()
        isClosing = true
        markDirty()
    }

    /// Closes the session once all earlier commands are answered, but first gives the client time to read a final
    /// error.
    func closeAfterError() {
        ending = .afterError
        closeWhenAnswered()
    }

    /// Prepares for the node's shutdown by interrupting any blocking command, and closing once all commands are
    /// answered.
    package func drain() {
        eventLoop.assertInEventLoop()
        guard !isClosed else { return }
        if transport?.isLingering == true { return closeNow() }
        isClosing = true
        blocking.interrupt("UNBLOCKED the node is stopping; connect to another node")
        pipeline.submitBatch()
        markDirty()
    }

    /// Closes the connection once its commands are answered, so that the client asks a sentinel for another node.
    ///
    /// A blocked client gets no error, because job queues reconnect after a closed connection but exit after an error.
    /// - Returns: false if the connection has closed already.
    package func dismiss() -> Bool {
        eventLoop.assertInEventLoop()
        guard !isClosed else { return false }
        blocking.interruptSilently()
        drain()
        return true
    }

    /// Passes no more output to the transport.
    package func stopOutput() { ending = .aborted }

    /// Closes without running or answering anything more.
    func abort() {
        eventLoop.assertInEventLoop()
        isClosing = true
        stopOutput()
        closeSoon()
    }

    /// Stops a killed session; the caller closes it once it has seen the outcomes of the running commands.
    ///
    /// The output so far is still sent, because it may hold an element or a message whose sender has been answered.
    func halt() {
        eventLoop.assertInEventLoop()
        if subscriber.isListening {
            subscriber.subscribers.catchUp(self, batchesMax: .max)
            pushes.releasePushes()
        }
        isClosing = true
        stopOutput()
        replies.writeOutputEarly()
    }

    /// Runs and answers nothing more, but delivers the output so far before it closes.
    func closeAfterOutput() {
        isClosing = true
        stopOutput()
        eventLoop.execute { [self] in
            reader.discardInput()
            replies.writeOutputEarly()
            transport?.finish(lingering: !reader.inputHasEnded)
        }
    }

    /// Disconnects a client that has stopped reading; its waiting commands never run.
    package func closeSlowReader(because reason: String) {
        shared.logger.warning(
            "client disconnected: it stopped reading its replies, and \(reason); a client must read while it sends",
            metadata: .keys([
                .client: "\(info.id)", .address: info.remoteAddress,
                .action: "dropped \(reader.inputBytes + readAhead.byteCount) bytes of waiting commands",
            ])
        )
        closeNow()
    }

    /// Disconnects a client that is over an output limit; returns false if that is already under way.
    package func closeForOverflow() -> Bool {
        guard !exchange(&hasOverflowed, with: true) else { return false }
        closeSoon()
        return true
    }

    /// Disconnects a client that would otherwise miss replies or pushes.
    ///
    /// Unlike `closeForOverflow`, it also stops accepting commands.
    @discardableResult
    func abandon() -> Bool {
        guard closeForOverflow() else { return false }
        isClosing = true
        return true
    }

    /// Closes the session in a later task, because a running command may still be reading the input that closing frees.
    func closeSoon() { eventLoop.execute { self.closeNow() } }

    package func closeNow() { transport?.close() }

    /// Handles a connection that the client has closed or lost; as in Redis, the writes that have arrived still run.
    ///
    /// The transport must have released its backlog, and is not called again.
    package func clientLeft() {
        eventLoop.assertInEventLoop()
        let hasWork = (reader.isPaused && !isClosing) || pipeline.hasUnfinishedEffects
        guard hasWork, !isClosed, !isAborted, !hasOverflowed else { return transportClosed() }
        (hasClientLeft, transport) = (true, DepartedClient(self))
        abandonedEnd.store(replies.endOfPlainReads << 20, ordering: .relaxed)
        backlog = OutputBacklog()
        dispatcher.stopReplies()
        endInput()
    }

    /// Releases the session's memory and registrations; replies that arrive later are dropped.
    package func transportClosed() {
        eventLoop.assertInEventLoop()
        guard !isClosed else { return }
        (isClosed, isClosing, transport) = (true, true, nil)
        abandonedEnd.store(.max, ordering: .relaxed)
        login.stopTimeout()
        reader.discardInput()
        pipeline.discardRequests()
        sequencer.discard()
        succession.end()
        blocking.interrupt(nil)
        replies.discardReplies()
        transaction.reset()
        uploads.releaseAll()
        memory.countInput()
        memory.charge()
        statistics.noteAnswers(now: NIODeadline.now().uptimeNanoseconds)
        monitoring.stopMonitoring()
        shared.oversight.pause.forget(self)
        subscriber.stopListening()
        shared.remove(info)
    }
}
