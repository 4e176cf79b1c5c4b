import KVAccess
import KVBase
import KVRequests
import KVTelemetry
import NIOCore

/// Routes a handler's requests and reply, so that handlers need not know whether they run in a transaction.
///
/// Normally a command takes a slot in the `ReplyQueue`, and the `Pipeline` submits its requests. EXEC, KV.SESSION and
/// scripts instead call `run` with a `Capture`, which records the replies. They then process the requests themselves.
struct Destination: SessionPart {
    struct State {
        /// Records the replies inside a transaction or script; nil while commands are answered directly.
        fileprivate var capture: Capture?
        /// Set while the session translates the commands of a script at the coordinator.
        fileprivate var pass: PassInputs?
    }

    let session: RedisSession
    private var state: State {
        get { session.destinationState }
        nonmutating _modify { yield &session.destinationState }
    }

    /// Whether the running command belongs to a transaction or a script, and so cannot wait.
    var isCapturing: Bool { state.capture != nil }

    /// Whether one command is being captured on its own, as by a script, rather than as part of a transaction.
    var capturesOneCommand: Bool { state.capture?.isSingle == true }

    private var batch: RequestBatch {
        get { session.pipeline.batch }
        nonmutating _modify { yield &session.pipeline.batch }
    }

    // MARK: Calls of handlers

    /// Reserves the reply slot for a command that makes one request.
    /// - Returns: the tag for that request.
    func expect(_ shape: ReplyShape, _ access: PendingReply.Access) -> UInt64 {
        if let capture = state.capture { return capture.expect(shape, 1, nil) }
        session.pipeline.countBatched(1, access)
        return session.replies.takeSlot(shape, access) << 20
    }

    /// Reserves the reply slot for a command that makes several requests.
    /// - Returns: the first request's tag; the other tags are consecutive.
    func expect(parts: Int, _ shape: ReplyShape, _ access: PendingReply.Access) -> UInt64 {
        if let capture = state.capture { return capture.expect(shape, parts, nil) }
        session.pipeline.countBatched(parts, access)
        let sequence = session.replies.takeSlot(shape, access)
        session.replies[aggregateOf: sequence] = Aggregate(parts: parts, keepsValues: shape == .values)
        return sequence << 20
    }

    /// Reserves the reply slot for a single request, and returns its tag.
    ///
    /// `detail` holds the parameters for formatting the reply.
    func expect(_ shape: ReplyShape, _ access: PendingReply.Access, _ detail: Aggregate) -> UInt64 {
        if let capture = state.capture { return capture.expect(shape, 1, detail) }
        let tag = expect(shape, access)
        session.replies[aggregateOf: tag >> 20] = detail
        return tag
    }

    /// Replies without asking the service; the reply is sent after all earlier ones.
    func reply(_ outcome: OperationOutcome = .ok, _ write: (inout ByteBuffer, _ isRESP3: Bool) -> Void) {
        if let capture = state.capture { return capture.reply(write, isRESP3: isRESP3) }
        loop.record(
            session.dispatcher.current.command,
            outcome,
            startedAt: session.dispatcher.current.startedAt,
            of: session
        )
        if !session.dispatcher.isSilent { session.replies.writeInOrder(outcome, write: { write(&$0, isRESP3) }) }
    }

    func replyOK() {
        reply { output, _ in output.writeStaticString("+OK\r\n") }
    }

    func replyError(_ line: String) {
        reply(.failed) { output, _ in output.writeError(line) }
    }

    /// Runs a command that has to wait; the `wait` closure is responsible for sending the reply later.
    ///
    /// A transaction or script cannot wait, so there the `write` closure produces an immediate reply instead.
    func replyAfterWaiting(_ write: (inout ByteBuffer, Bool) -> Void, wait: () -> Void) {
        if state.capture == nil { wait() } else { reply(.ok, write) }
    }

    /// Submits the batch's last request on its own, to the coordinator if `slots` are in several groups.
    ///
    /// Inside a transaction or a script, nothing is submitted.
    func isolateLast(using slots: some Sequence<Slot>) {
        guard !capturesOneCommand else { return }
        let spansGroups = service.shardLayout.needsCoordinator(for: slots)
        guard state.capture == nil else { return spansGroups ? noteSeveralGroups() : () }
        if spansGroups { batch.coordinateLast() }
        session.pipeline.sendLastAlone()
    }

    /// Sends the transaction that is being captured straight to the coordinator.
    func noteSeveralGroups() { state.capture?.spansGroups = true }

    func noteStreamRead() { state.capture?.readsStreams = true }

    /// Adds a script to the transaction; `add` is told whether an earlier call already has the source.
    func addScript(_ script: CachedScript, _ add: (_ isShared: Bool) throws(RESPError) -> Void) throws(RESPError) {
        let isShared = state.capture?.scripts.contains(script.digest) == true
        try add(isShared)
        if isShared { state.capture?.sharesSources = true } else { state.capture?.scripts.insert(script.digest) }
    }

    /// Returns the seed for a command's random choices.
    func nextSeed() -> UInt64 { state.pass?.nextSeed() ?? shared.settings.random() }

    /// The time that TIME reports, in milliseconds since 1970.
    var time: UInt64 { state.pass?.time ?? shared.settings.now() }

    /// Answers TIME; in a transaction, the reply is the time at which the other commands ran.
    func replyTime() {
        reply { [time] output, _ in output.writeTime(milliseconds: time) }
        state.capture?.noteTime()
    }

    /// Makes `nextSeed` and `time` repeatable; nil ends that.
    func setPass(_ inputs: PassInputs?) { state.pass = inputs }

    /// Whether the reply to the current command may be a long string in parts.
    var takesStringInParts: Bool { state.capture == nil }

    /// Notes that a request goes through the log although it only reads.
    func markLoggedRead(_ tag: UInt64) { if state.capture == nil { session.replies[tag >> 20].isLoggedRead = true } }

    /// Lets the reply to the batch's last request arrive in parts.
    ///
    /// Does nothing inside a transaction or a script.
    func allowLongReply(_ tag: UInt64) {
        if state.capture == nil {
            session.replies.expectParts(
                of: tag >> 20,
                from: batch.items[batch.items.count - 1].slot
            )
        }
    }

    /// Marks the batch's last request as spanning slots, and sends it to the leader executor or the coordinator.
    ///
    /// Inside a transaction or a script, the request is only marked.
    func spanSlots(_ slots: some Sequence<Slot>) {
        batch.makeLastSpanSlots()
        isolateLast(using: slots)
    }

    /// Runs an action now.
    ///
    /// Inside a transaction or a script, the action is deferred until the commit.
    func afterCommit(_ action: @escaping @Sendable () -> Void) {
        if let capture = state.capture { capture.actions.append(action) } else { action() }
    }

    /// Like `afterCommit`, but a retry in a session does not run the action again.
    func afterFirstCommit(_ action: @escaping @Sendable () -> Void) {
        if let capture = state.capture { capture.unrepeatableActions.insert(capture.actions.count) }
        afterCommit(action)
    }

    /// Notes that the transaction's next action publishes a message; `words` are those of its command.
    func noteMessage(_ words: [[UInt8]]) {
        if let capture = state.capture, !capture.isSingle { capture.messages.append((capture.actions.count, words)) }
    }

    /// Cancels the actions that publish the transaction's messages so far, and returns their commands' words.
    func takeMessages() -> [[UInt8]] {
        guard let capture = state.capture, !capture.messages.isEmpty else { return [] }
        for message in capture.messages { capture.actions[message.action] = {} }
        return exchange(&capture.messages, with: []).flatMap(\.words)
    }

    /// Leaves the last command out of the count of the transaction's replies.
    func hideLastReply() { state.capture?.hiddenCount += 1 }

    // MARK: Capturing

    /// Runs a command's handler, and records its reply or error in `capture`.
    func run(_ command: CommandQueue.Queued, _ capture: Capture) {
        command.withArguments { run(command.index, $0, capture) }
    }

    /// Adds requests that the client has not asked for to a transaction; if that fails, the transaction is refused.
    func addHidden(to capture: Capture, _ add: () throws(RESPError) -> Void) {
        state.capture = capture
        defer { state.capture = nil }
        do { try add() } catch { capture.fail(.line(error.text)) }
    }

    func run(_ index: Int, _ arguments: Arguments, _ capture: Capture) {
        state.capture = capture
        defer { state.capture = nil }
        do throws(RESPError) {
            try session.databases.invoke(shared.table.handlers[index].nested, index, arguments)
        } catch {
            capture.fail(error)
        }
    }

    /// Combines the batch's requests from index `first` on into one transaction.
    ///
    /// If `mayBeUnlogged` is true, a read-only transaction may bypass the log. `reusing` is the command's reply slot, if it
    /// has taken one in an earlier turn.
    func submitCapture(
        _ capture: Capture,
        from first: Int,
        in stamp: SessionStamp?,
        mayBeUnlogged: Bool,
        reusing reserved: UInt64? = nil
    ) throws(RESPError) {
        let count = batch.items.count - first
        guard count > 0 || capture.actions.isEmpty else {
            // There are no requests, but deferred actions such as PUBLISH must still wait for the connection's earlier
            // writes.
            let sequence = session.pipeline.expectCustom()
            let detail = Aggregate(parts: 1, keepsValues: false)
            detail.capture = capture
            (session.replies[sequence].shape, session.replies[aggregateOf: sequence]) = (.transaction, detail)
            return session.pipeline.runAlone(sequence, on: CommandReach()) {
                session.replies.complete(sequence << 20, Reply(.done))
            }
        }
        guard count > 0 else {
            return reply { output, isRESP3 in
                let empty = Reply(.done)
                output.write(empty, capture, isRESP3: isRESP3, now: shared.settings.now)
            }
        }
        let isLong = batch.outgrowsTransaction(from: first)
        guard !isLong || stamp == nil else {
            batch.removeItems(from: first)
            let limits = "\(SessionLimits.transactionRequestsMax) requests or \(Limits.valueBytesMax) bytes"
            throw .line("EXECABORT a session cannot hold a transaction of over \(limits)")
        }
        let (slot, items) = (batch.items[first].slot, batch.items.indices[first...])
        var hasOneSlot = items.allSatisfy { batch.items[$0].slot == slot }
        let isSimple = items.allSatisfy { batch.items[$0].operation.mayBeInTransaction }
        if !isSimple, shared.settings.isRedirecting {
            // A script without keys has no slot, and a client may send it to any master.
            let slots = Set(keySlots(from: first))
            hasOneSlot = slots.count <= 1
            if slots.isEmpty { batch.redirects = false }
        }
        guard hasOneSlot && isSimple || stamp == nil, hasOneSlot || !shared.settings.isRedirecting else {
            batch.removeItems(from: first)
            throw hasOneSlot
                ? .line("EXECABORT a session cannot hold scripts, MSETNX, MSETEX or keys of several slots") : .crossSlot
        }
        capture.isInSession = stamp != nil
        capture.onlyReads = batch.onlyReads(from: first)
        capture.changesNothing = stamp == nil && capture.onlyReads
        var route = batch.atomicRoute(from: first, in: service.shardLayout)
        if route == .transaction, capture.checksAbsence || capture.readsStreams && !mayBeUnlogged { route = .tried }
        let detail = Aggregate(parts: 1, keepsValues: false)
        detail.capture = capture
        let isUnloggedTransaction = route == .transaction && mayBeUnlogged && capture.changesNothing
        let access: PendingReply.Access = isUnloggedTransaction ? .read : .write
        if let reserved { session.pipeline.reuse(reserved, as: .transaction, access, requestCount: 1, detail) }
        let tag = reserved.map { $0 << 20 } ?? expect(.transaction, access, detail)
        if route == .transaction || stamp != nil {
            // Joining cannot fail, because all keys are in one slot.
            _ = batch.joinAsTransaction(from: first, flags: isUnloggedTransaction ? .allOrNothing : [], tag: tag)
            if let stamp { batch.putLastInSession(stamp, flags: route == .tried ? .triedFirst : []) }
        } else {
            let isCoordinated =
                capture.spansGroups || (!hasOneSlot && service.shardLayout.needsCoordinator(for: keySlots(from: first)))
            if route == .tried {
                batch.joinForExecutor(from: first, tag: tag)
            } else {
                batch.joinAcrossSlots(from: first, flags: capture.sharesSources ? .sharesSources : [], tag: tag)
            }
            if isCoordinated { batch.coordinateLast() }
        }
        // Messages are published with the reply, and the replies to a batch of writes may arrive in any order.
        if route != .transaction || !capture.unrepeatableActions.isEmpty { session.pipeline.sendLastAlone() }
    }

    /// The slots of the batch's requests from index `first` on, without those of scripts that have no keys.
    private func keySlots(from first: Int) -> some Sequence<Slot> {
        // Such a script is routed by the empty key, whose slot 0 says nothing about the keys that it uses.
        batch.items[first...].lazy.filter { $0.operation != .program || $0.slot.rawValue != 0 }.map { $0.slot }
    }

    // MARK: Long commands

    // A command that is too long for one log entry runs in the leader executor, which logs it in parts.

    /// Sends the batch's last request to the leader executor if it is too long, and returns whether it was sent.
    ///
    /// A captured request is never sent, because its transaction or script is measured as a whole.
    @discardableResult
    func sendLastIfLong() -> Bool {
        guard state.capture == nil,
            batch.outgrowsTransaction(from: batch.items.count - 1)
        else { return false }
        batch.makeLastSpanSlots()
        session.pipeline.sendLastAlone()
        return true
    }

    /// Adds the writes of MSET or DEL.
    ///
    /// If they are too large for one batch, they are sent as a transaction instead. So are writes of uploaded values,
    /// because a lost upload must fail all of them.
    func addJoinedWrites(of arguments: Arguments, _ add: () -> Void) throws(RESPError) {
        let bytes = arguments.ranges.reduce(0) { $0 + $1.count }
        // Each request adds under 128 bytes of overhead, so a short command is known to fit without encoding it first.
        guard state.capture == nil, bytes + 128 * arguments.count > Limits.batchBytesMax || session.uploads.areHeld
        else { return add() }
        let (first, whole) = (batch.items.count, Capture())
        whole.isSingle = true
        state.capture = whole
        add()
        state.capture = nil
        guard !batch.outgrowsJoining(from: first) else {
            return try submitLong(whole, from: first, argumentBytes: bytes)
        }
        if (0..<arguments.count).contains(where: { session.uploads.length(ofReference: arguments[$0]) != nil }) {
            return try submitCapture(whole, from: first, in: nil, mayBeUnlogged: false)
        }
        batch.removeItems(from: first)
        add()
    }

    /// Sends the captured writes of one command as a transaction, because they are too long to be joined.
    func submitLong(
        _ whole: Capture,
        from first: Int,
        argumentBytes: Int,
        reusing reserved: UInt64? = nil
    ) throws(RESPError) {
        guard argumentBytes <= shared.settings.argumentBytesMax else {
            batch.removeItems(from: first)
            throw .overAtomicBytes("the command", shared.settings.argumentBytesMax)
        }
        try submitCapture(whole, from: first, in: nil, mayBeUnlogged: false, reusing: reserved)
    }
}
