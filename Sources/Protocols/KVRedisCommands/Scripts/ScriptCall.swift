import KVAccess
import KVBase
import KVListening
import KVRequests
import KVScript
import KVService
import KVTelemetry
import NIOCore
import Synchronization

/// One running EVAL or FCALL.
///
/// A script that declares keys is sent to their leader (`ScriptRunner`). Any other script begins on its client's event
/// loop, and moves to a leader when it uses a key or reaches the limits of `ScriptSettings.brief`. With a
/// `busy-reply-threshold`, such a long script first gets an extended run on a thread of this node. A script never moves back.
///
/// See docs/design/scripts.md.
///
/// SENDABLE: after `begin`, used only on its session's event loop, except for the methods of `ReplySink`.
final class ScriptCall: ReplySink, @unchecked Sendable {
    let order: ScriptOrder
    private let session: RedisSession
    private let sequence: UInt64
    private var hasHadThread = false
    private var room: AnswerRoom
    /// Set once the leader has asked for the slots that the script lists.
    private var scope: ListingScope?
    private var hasStoppedSequence = false
    /// How the script was last sent to a leader; only one attempt is in flight at a time.
    private var attempt: (key: [UInt8]?, slot: Slot, hasSource: Bool) = (nil, Slot(rawValue: 0), false)
    /// The memory that is reserved for that attempt until it is answered.
    private let charges = Mutex<[ReplyCharge]>([])

    /// The current run, and the timer that fires when it exceeds `busy-reply-threshold`.
    private var watch: (script: WatchedScript, timer: Scheduled<Void>)?

    init(_ order: ScriptOrder, _ session: RedisSession, _ sequence: UInt64) {
        (self.order, self.session, self.sequence) = (order, session, sequence)
        room = AnswerRoom(for: order.script, session.shared.settings.replies, session.shared.scriptSenders)
    }

    private var busy: BusyScripts { session.shared.oversight.busy }

    private var engine: ScriptEngine {
        order.function == nil ? session.shared.scripts.engine : session.shared.scripts.functionEngine
    }

    /// Whether the connection's later commands must wait undispatched, because they could be refused as BUSY.
    var holdsCommands: Bool { busy.threshold != nil }

    /// The script as a job of a sequence; nil if it must run on its own.
    private(set) lazy var sequencedRequest: RequestBatch? = makeSequencedRequest(withSource: false)

    func makeSequencedRequest(withSource: Bool) -> RequestBatch? {
        guard order.words.keyCount > 0, !holdsCommands, room.shortfall(of: AnswerRoom.freeBytes) == nil else {
            return nil
        }
        var batch = RequestBatch()
        // A refused script gets its error on the ordinary path.
        do {
            try encode(for: nil, withSource: withSource, answerBytesMax: AnswerRoom.freeBytes, into: &batch)
        } catch {
            return nil
        }
        return batch
    }

    /// Makes `begin` send the source to the leader, which may have lacked it, unless the request would be too long.
    func noteStopInSequence() { hasStoppedSequence = sourceFits }

    private var sourceFits: Bool {
        // The rest of the request has its first key once more, a user's name and a few numbers.
        order.script.source.count + order.words.encoded.count + Limits.keyBytesMax + 1_024
            < session.shared.settings.argumentBytesMax
    }

    func begin() {
        // Lua takes all arguments in one step, which no limit on instructions interrupts.
        let isLong = !Limit.stepKeys.admits(order.words.argumentCount) && mayRunLonger
        guard order.words.keyCount == 0, !isLong else { return sendToLeader(of: nil, withSource: hasStoppedSequence) }
        // A run at this node uses the session, so the current command must end first.
        session.loop.eventLoop.execute { self.runHere() }
    }

    /// Whether a leader would give the script more than the limits of `ScriptSettings.brief`, although it has no keys.
    private var mayRunLonger: Bool { session.service.mayUse(.empty) }

    private func end(_ whole: [UInt8]) {
        session.tracking.extractReply(in: whole, to: order).withUnsafeBytes { end($0, heldBytes: whole.count) }
    }

    private func end(_ answer: UnsafeRawBufferPointer, heldBytes: Int) {
        endWatch()
        if let charge = room.end(answerBytes: heldBytes) { session.keep(charge, for: sequence << 20) }
        session.replies.finishHere(sequence, answer.first == UInt8(ascii: "-") ? .failed : .ok) { output, _ in
            output.writeBytes(answer)
        }
    }

    private func fail(_ line: String) {
        endWatch()
        _ = room.end(answerBytes: 0)
        session.replies.answer(sequence, .failed) { $0.writeError(line) }
    }

    private func failAtLimit(_ line: String) {
        session.writeGuard.noteFailure(of: sequence, WriteGuard.limit)
        fail(line)
    }

    private func fail(after error: ServiceError) {
        if error == .scriptKilled, let script = watch?.script {
            let stopped = "ERR the script was ended because the node is stopping, so nothing was done; use another node"
            endWatch(wasKilled: true)
            return fail(busy.isKilled(script.ticket) ? script.killedLine : stopped)
        }
        let shown = session.replies.moved(error) ?? (order.isReadOnly ? error.withoutEffect : error)
        session.writeGuard.noteFailure(of: sequence, shown)
        fail(shown.respLine)
    }

    // MARK: At this node

    private func runHere() {
        session.loop.scripts.run { [self] in
            let (shared, buffers) = (session.shared, session.loop.scriptBuffers)
            let keys = NoKeys(time: shared.settings.now())
            let host = ScriptHost(order, session, buffers, keys, shared.scriptSettings.brief)
            conclude(session.databases.withoutStoredKeys { host.run(engine, seed: shared.settings.random()) }, of: host)
        }
    }

    private func conclude(_ outcome: ScriptOutcome, of host: ScriptHost<NoKeys>) {
        switch outcome {
        // An extended run is not repeated for lack of room, because it might then exceed the leader's limits.
        case .answer(let answer, _) where !room.admits(bytes: answer.count) && !hasHadThread:
            return reserve(answer.count) { [self] in runHere() }
        case .interrupted(.needsLeader(let key)): return sendToLeader(of: key)
        // A leader counts bytes differently, but has no more time than the thread.
        case .exhausted where mayRunLonger && !(hasHadThread && host.isOutOfTime):
            if exchange(&hasHadThread, with: true) || !runOnThread() { sendToLeader(of: []) }
            return
        default: session.shared.count(host.tally)
        }
        switch outcome {
        case .answer(let answer, let actions):
            for action in actions { action() }
            if !actions.isEmpty { session.sequencer.noteMessage() }
            end(answer)
        case .failure(let line): fail(line)
        case .refused(let line): failAtLimit(line)
        case .exhausted(let line):
            session.shared.scriptOverruns.add()
            failAtLimit(line)
        case .interrupted(.undone(let error)): fail(after: error)
        case .interrupted: preconditionFailure("only a leader's keys have slots and scopes")
        }
    }

    /// Continues once there is room for an answer of about this size.
    private func reserve(_ bytes: Int, then next: @escaping @Sendable () -> Void) {
        endWatch()
        room.note(bytes: bytes)
        room.release()
        session.shared.service.reserve(bytes + bytes / 4, for: session, tag: sequence << 20) { [self] charge in
            session.loop.eventLoop.executeFairly { [self] in
                room.keep(charge)
                next()
            }
        }
    }

    // MARK: Long runs

    /// Restarts the script on the long-script thread; returns false if that thread is unavailable.
    private func runOnThread() -> Bool {
        guard let script = beginWatch() else { return false }
        let (shared, eventLoop) = (session.shared, session.loop.eventLoop)
        let translator = RedisSession(
            detachedFrom: shared,
            LoopContext(eventLoop, shared),
            user: session.service.principal
        )
        let (keys, limits) = (NoKeys(time: shared.settings.now()), shared.scriptSettings.cancellable)
        // SENDABLE: only the long-script thread uses the `ScriptHost`, until that thread hands it back to the event
        // loop.
        nonisolated(unsafe) let host = ScriptHost(order, translator, ScriptBuffers(), keys, limits)
        host.isKilled = { [busy] in busy.isStopping || busy.isKilled(script.ticket) }
        return busy.runOnThread(script) { [self, engine, seed = shared.settings.random()] in
            let outcome = host.run(engine, seed: seed)
            eventLoop.execute { [self] in
                busy.leaveThread()
                conclude(outcome, of: host)
            }
        }
    }

    /// Starts the timer for `busy-reply-threshold`, unless it runs already; returns nil if there is no threshold.
    private func beginWatch() -> WatchedScript? {
        guard watch == nil, let threshold = busy.threshold else { return watch?.script }
        let eventLoop = session.loop.eventLoop
        let ticket = session.shared.settings.random()
        let script = WatchedScript(order, user: session.service.name, startedAt: eventLoop.now, ticket: ticket)
        watch = (script, eventLoop.scheduleTask(in: threshold) { [busy] in busy.markOverdue(script) })
        return script
    }

    private func endWatch(wasKilled: Bool = false) {
        guard let (script, timer) = watch.take() else { return }
        timer.cancel()
        busy.end(script, wasKilled: wasKilled)
    }

    // MARK: At the leader

    /// Sends the script to the leader of a key's group, or to the coordinator.
    ///
    /// A `key` of nil stands for the script's first key. If the leader lacks the script's source code, the script is
    /// sent again with it.
    private func sendToLeader(of key: [UInt8]?, withSource isAsked: Bool = false) {
        let offer = room.offer()
        if let bytes = room.shortfall(of: offer) {
            return reserve(bytes) { [self] in sendToLeader(of: key, withSource: isAsked) }
        }
        let hasSource = isAsked || takeFirstSending()
        _ = beginWatch()
        var batch = exchange(&session.loop.scriptBatch, with: RequestBatch())
        defer {
            batch.removeAll(keepingAtMost: RedisSession.keptBytesMax)
            swap(&batch, &session.loop.scriptBatch)
        }
        do throws(RESPError) {
            try encode(for: key, withSource: hasSource, answerBytesMax: offer, into: &batch)
        } catch {
            return error.isKVsOwn ? failAtLimit(error.text) : fail(error.text)
        }
        if session.scripts.needsCoordinator(order, routedBy: attempt.slot) { batch.coordinateLast() }
        session.service.submit(batch, to: self)
    }

    /// Whether this is the script's first call from this node, and has room for the source.
    private func takeFirstSending() -> Bool {
        guard !order.script.wasSent.load(ordering: .relaxed), sourceFits else { return false }
        order.script.wasSent.store(true, ordering: .relaxed)
        return true
    }

    /// Adds the next attempt to an empty batch.
    private func encode(
        for key: [UInt8]?,
        withSource hasSource: Bool,
        answerBytesMax: Int?,
        into batch: inout RequestBatch
    ) throws(RESPError) {
        // DBSIZE and `KEYS *` name no key. For a user with ACL selectors, the selectors authorize these commands, so no
        // key is checked here. The script then keeps the lower limits of `ScriptSettings.brief`.
        let checked = key.flatMap { session.service.permit == nil || !Database.name(of: $0).isEmpty ? $0 : nil }
        var program = try session.scripts.program(
            order,
            scope: scope ?? session.scripts.initialScope,
            undeclaredKey: checked,
            answerBytesMax: answerBytesMax
        )
        program.ticket = watch?.script.ticket
        var start = 0
        func add(routedBy key: UnsafeRawBufferPointer) {
            batch.program(key: key, tag: 0) { bytes in
                start = bytes.count
                program.append(to: &bytes, withSource: hasSource)
            }
        }
        if key == nil, order.words.keyCount > 0 {
            order.visitStoredKeys(first: 1, add)
        } else {
            (key ?? []).withUnsafeBytes(add)
        }
        try session.scripts.requireRoom(forProgramOf: batch.bytes.count - start)
        attempt = (key, batch.items[0].slot, hasSource)
    }

    func demand(for tag: UInt64, bytes: Int) -> ReplyDemand { charges.withLock { $0.isEmpty ? .ready : .blocked } }

    func writers(of tag: UInt64) -> Writers? { session.writers(of: tag) }

    func keep(_ charge: ReplyCharge, for tag: UInt64) { charges.withLock { $0.append(charge) } }

    /// Takes the leader's reply, on any thread.
    func complete(_ tag: UInt64, _ reply: borrowing Reply) {
        let reserved = charges.withLock { exchange(&$0, with: []) }
        defer { withExtendedLifetime(reserved) {} }
        let eventLoop = session.loop.eventLoop
        if eventLoop.inEventLoop, let answer = reply.value, AnswerRoom.isShortAndFinal(answer), reply.integer == 0,
            order.trackingMark == nil, !session.subscriber.isListening
        {
            return end(answer, heldBytes: answer.count)
        }
        let (owned, error) = (OwnedReply(copying: reply), reply.error)
        let charge = session.shared.settings.replies?.charge(for: [owned])
        // Continue in a later task, because a retry must not start while an entry is being applied.
        eventLoop.executeFairly { [self] in
            defer { withExtendedLifetime(charge) {} }
            if let error { return fail(after: error) }
            let (answer, (key, slot, hasSource)) = (owned.value ?? [], attempt)
            if owned.integer == 1 { noteSeveralGroups(routedBy: slot) }
            if let bytes = AnswerRoom.refusedBytes(in: answer) {
                return reserve(bytes) { [self] in sendToLeader(of: key) }
            }
            if answer == ListingScope.question {
                return findScope { [self] in sendToLeader(of: key, withSource: hasSource) }
            }
            if answer.isEmpty, !hasSource { sendToLeader(of: key, withSource: true) } else { end(answer) }
        }
    }

    private func findScope(then next: @escaping @Sendable () -> Void) {
        let (shared, eventLoop) = (session.shared, session.loop.eventLoop)
        shared.findMap(on: eventLoop) { [self] map in
            eventLoop.executeFairly { [self] in
                scope = shared.listingScope(of: session.info, by: map)
                next()
            }
        }
    }

    private func noteSeveralGroups(routedBy slot: Slot) {
        // Do not remember a call whose declared keys span groups. With other keys, the same script may stay within one
        // group.
        guard !session.service.shardLayout.needsCoordinator(for: order.slots) else { return }
        session.shared.spanningScripts.note(order.call(routedBy: slot), now: session.shared.settings.now())
    }
}
