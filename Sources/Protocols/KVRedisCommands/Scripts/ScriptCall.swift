import KVAccess
import KVBase
import KVListening
import KVRequests
import KVScript
import KVService
import KVTelemetry
import NIOCore
import Synchronization

/// One running EVAL or FCALL; it carries out the decisions of `ScriptPlacement`.
///
/// A script that writes is normally sent to the leader (`ScriptRunner`). A script that runs at this node takes three steps:
///
/// 1. The named keys are read from one snapshot. Other keys of their slot are assumed to be absent.
/// 2. The script runs on that copy: `redis.call` changes `OptimisticKeys`, and nothing is sent.
/// 3. The changes are committed in one transaction if no key has changed. Otherwise the script starts again.
///
/// That works for short scripts on the strings of one slot, and others move to the leader. With a
/// `busy-reply-threshold`, a long script first gets one run on a thread of this node, where it can be killed.
///
/// See docs/design/scripts.md.
///
/// SENDABLE: after `begin`, used only on its session's event loop, except for the methods of `ReplySink`.
final class ScriptCall: ReplySink, @unchecked Sendable {
    let order: ScriptOrder
    private let session: RedisSession
    /// The random seed, which all retries share so that a script generates the same random key names each time.
    private lazy var seed = session.shared.settings.random()
    private let sequence: UInt64
    /// The script's KEYS, with the database's prefix; only a run at this node needs the copies.
    private lazy var keys = order.storedKeys
    private var slot: Slot? { keys.first.map { Slot(key: $0) } }
    private var placement: ScriptPlacement
    private var room: AnswerRoom
    /// Set once the leader has asked for the slots that the script lists.
    private var scope: ListingScope?
    private var isInGate = false
    private var hasStoppedSequence = false
    /// How the script was last sent to a leader; only one attempt is in flight at a time.
    private var attempt: (key: [UInt8]?, slot: Slot, hasSource: Bool) = (nil, Slot(rawValue: 0), false)
    /// The memory that is reserved for that attempt until it is answered.
    private let charges = Mutex<[ReplyCharge]>([])

    /// Command statistics for the latest local run only, so that retries are not counted twice.
    private var tally = CallTally()
    /// The current run, and the timer that fires when it exceeds `busy-reply-threshold`.
    private var watch: (script: WatchedScript, timer: Scheduled<Void>)?

    init(_ order: ScriptOrder, _ session: RedisSession, _ sequence: UInt64) {
        (self.order, self.session, self.sequence) = (order, session, sequence)
        // The leader would give other scripts the lower limits of `ScriptSettings.brief`.
        let mayStartAtLeader = order.words.keyCount > 0 || session.service.mayUse(.empty)
        let argumentCount = mayStartAtLeader ? order.words.argumentCount : 0
        placement = ScriptPlacement(keyCount: order.words.keyCount, argumentCount: argumentCount)
        room = AnswerRoom(for: order.script, session.shared.settings.replies, session.shared.scriptSenders)
    }

    /// Whether the leader is known to accept scripts; if not, each script is first tried at this node.
    private var isUpgraded: Bool { session.shared.service.featureLevel >= FeatureLevel.applications }

    private var busy: BusyScripts { session.shared.oversight.busy }

    private var engine: ScriptEngine {
        order.function == nil ? session.shared.scripts.engine : session.shared.scripts.functionEngine
    }

    private var prefersHere: Bool { busy.threshold != nil }

    /// Whether the connection's later commands must wait undispatched, because they could be refused as BUSY.
    var holdsCommands: Bool { busy.threshold != nil }

    /// The script as a job of a sequence; nil if it must run on its own.
    private(set) lazy var sequencedRequest: RequestBatch? = makeSequencedRequest(withSource: false)

    func makeSequencedRequest(withSource: Bool) -> RequestBatch? {
        guard order.words.keyCount > 0, isUpgraded, !prefersHere, room.shortfall(of: AnswerRoom.freeBytes) == nil else {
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
    func noteStopInSequence() {
        let bytes = order.script.source.count + (sequencedRequest?.bytes.count ?? 0)
        hasStoppedSequence = bytes < session.shared.settings.argumentBytesMax
    }

    func begin() {
        let history = ScriptPlacement.History(
            neededLeader: hasStoppedSequence || order.script.needsLeader.load(ordering: .relaxed),
            preferredLeader: order.script.prefersLeader.load(ordering: .relaxed)
        )
        let place = placement.start(history, isUpgraded: isUpgraded, prefersHere: prefersHere, slot: order.commonSlot)
        if place == .leader { return sendToLeader(of: nil, withSource: hasStoppedSequence) }
        // A run at this node uses the session, so the current command must end first.
        session.loop.eventLoop.execute { self.start(at: place) }
    }

    private func start(at place: ScriptPlacement.Place) {
        switch place {
        case .hereWithoutKeys: run(emptyKeys())
        case .here(let slot): if placement.writesHere { enterGate(of: slot) } else { read(Array(Set(keys))) }
        case .leader: sendToLeader(of: nil)
        }
    }

    private func enterGate(of slot: Slot) {
        isInGate = true
        // The previous script on this slot calls this closure when it ends. Continue in a new task, so that a series of
        // failing scripts does not cause deep recursion.
        session.shared.scriptGate.enter(slot) { [self] in
            session.loop.eventLoop.executeFairly { [self] in read(Array(Set(keys))) }
        }
    }

    private func end(_ whole: [UInt8]) {
        session.shared.count(tally)
        session.tracking.extractReply(in: whole, to: order).withUnsafeBytes { end($0, heldBytes: whole.count) }
    }

    private func end(_ answer: UnsafeRawBufferPointer, heldBytes: Int) {
        endWatch()
        if let charge = room.end(answerBytes: heldBytes) { session.keep(charge, for: sequence << 20) }
        session.replies.finishHere(sequence, answer.first == UInt8(ascii: "-") ? .failed : .ok) { output, _ in
            output.writeBytes(answer)
        }
        leaveGate()
    }

    private func fail(_ line: String) {
        endWatch()
        session.shared.count(tally)
        _ = room.end(answerBytes: 0)
        session.replies.answer(sequence, .failed) { $0.writeError(line) }
        leaveGate()
    }

    private func failAtLimit(_ line: String) {
        session.writeGuard.noteFailure(of: sequence, WriteGuard.limit)
        fail(line)
    }

    private func leaveGate() {
        if exchange(&isInGate, with: false), let slot { session.shared.scriptGate.leave(slot) }
    }

    /// Sends a batch and calls `next` with the replies; a failure ends the script or moves it to the leader.
    private func submit(
        _ batch: RequestBatch,
        bytesMax: Int = .max,
        _ next: @escaping @Sendable ([OwnedReply]) -> Void
    ) {
        let changesNothing = order.isReadOnly || !batch.items.contains(where: \.isWrite)
        session.pipeline.gather(batch, from: session.service, bytesMax: bytesMax) { [self] result in
            switch result {
            case .success(let replies): next(replies)
            case .failure(let error): moveOrFail(after: error, changesNothing: changesNothing)
            }
        }
    }

    private func moveOrFail(after error: ServiceError, changesNothing: Bool) {
        if let move = placement.move(after: error) { return moveToLeader(move) }
        let shown = session.replies.moved(error) ?? (changesNothing ? error.withoutEffect : error)
        session.writeGuard.noteFailure(of: sequence, shown)
        fail(shown.respLine)
    }

    // MARK: At this node

    private func emptyKeys() -> OptimisticKeys {
        var known = OptimisticKeys(
            time: session.shared.settings.now(),
            slot: slot,
            countMax: ScriptPlacement.keysMax,
            strings: session.service.stringPolicy
        )
        // Such a script moves to the leader anyway, so a long run here would only hold up the event loop.
        if !placement.writesHere { known.writingBytesMax = 4 << 20 }
        return known
    }

    /// Runs the script on the current values of these keys.
    private func read(_ keys: [[UInt8]]) {
        var batch = RequestBatch()
        batch.strings = session.service.stringPolicy
        for (index, key) in keys.enumerated() {
            key.withUnsafeBytes { batch.get($0, tag: UInt64(index), inParts: keys.count == 1) }
        }
        // Read all keys from one snapshot. Inconsistent reads would normally be detected at commit, but a script that
        // fails never reaches the commit.
        batch.joinLast(keys.count)
        // If the values exceed a quarter of the reply budget, the script moves to the leader. The leader needs less
        // memory, because it runs one script at a time and reads keys on demand.
        let budget = session.shared.settings.replies
        let bytesMax = isUpgraded ? budget.map { $0.bytesMax / 4 } : nil
        submit(batch, bytesMax: bytesMax ?? .max) { [self, empty = emptyKeys()] replies in
            if replies.contains(where: empty.isTooLong) { return moveToLeader(placement.moveForLongString()) }
            var known = empty
            for (key, reply) in zip(keys, replies) { known.learn(key, reply) }
            run(known, charge: budget?.charge(for: replies))
        }
    }

    /// Runs the script as soon as `ScriptPace` allows.
    ///
    /// While the script waits, the `charge` argument keeps memory reserved for the values in `known`.
    private func run(_ known: OptimisticKeys, charge: ReplyCharge? = nil) {
        session.loop.scripts.run { [self] in
            charge?.end()
            let host = ScriptHost(
                order,
                session,
                session.loop.scriptBuffers,
                known,
                session.shared.scriptSettings.brief
            )
            conclude(session.databases.withoutStoredKeys { host.run(engine, seed: seed) }, of: host, on: known)
        }
    }

    /// Handles the outcome of a run; `known` holds the keys as they were before the run.
    private func conclude(
        _ outcome: ScriptOutcome,
        of host: ScriptHost<OptimisticKeys>,
        on known: OptimisticKeys,
        isLast: Bool = false
    ) {
        tally = host.tally
        var (answer, actions): ([UInt8], [@Sendable () -> Void]) = ([], [])
        let end: ScriptPlacement.RunEnd
        switch outcome {
        case .answer(let bytes, let afterCommit):
            (answer, actions) = (bytes, afterCommit)
            end = .answered(hasRoom: room.admits(bytes: answer.count))
        case .interrupted where host.keys.handledBytes > known.writingBytesMax:
            return moveToLeader(placement.moveByPreference())
        case .interrupted(let interruption): end = .interrupted(interruption)
        case .failure(let line), .refused(let line): end = .failed(line)
        case .exhausted(let line):
            end = .exhausted(line, mayRunLonger: !isLast && (keys.first ?? []).withUnsafeBytes(session.service.mayUse))
        }
        switch placement.step(after: end, hasGuessed: host.keys.hasGuessed, isUpgraded: isUpgraded) {
        case .commit: commit(host.keys, answer, actions)
        case .waitForRoom(let place):
            tally = CallTally()
            leaveGate()
            reserve(answer.count) { [self] in start(at: place) }
        case .readAgain: read(host.keys.keys)
        case .runOnThread: if !runOnThread(known) { moveToLeader(placement.moveByPreference()) }
        case .move(let move): moveToLeader(move)
        case .fail(let line): if case .refused = outcome { failAtLimit(line) } else { fail(line) }
        case .failAtLimit(let line):
            session.shared.scriptOverruns.add()
            failAtLimit(line)
        }
    }

    private func commit(_ known: OptimisticKeys, _ answer: [UInt8], _ actions: [@Sendable () -> Void]) {
        let succeed: @Sendable () -> Void = { [self] in
            for action in actions { action() }
            if !actions.isEmpty { session.sequencer.noteMessage() }
            end(answer)
        }
        guard let count = known.changedBytes else { return succeed() }
        if let move = placement.move(forChangedBytes: count) { return moveToLeader(move) }
        var batch = RequestBatch()
        known.commit(to: &batch)
        // Combining the requests into a transaction cannot fail, because all keys are in one slot.
        _ = batch.joinAsTransaction(from: 0, flags: .allOrNothing, tag: 0)
        submit(batch) { [self] replies in
            guard replies.first?.outcome == .conditionFailed else { return succeed() }
            if let line = placement.failureAfterConflict() { return fail(line) }
            // The answer is discarded. If its memory stayed reserved, the read could wait for that memory forever.
            room.release()
            read(known.keys)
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
    private func runOnThread(_ start: OptimisticKeys) -> Bool {
        guard let script = beginWatch() else { return false }

        var known = start
        // Stop treating unread keys as absent, because a wrong guess could make the script loop forever.
        known.stopGuessing()
        let (shared, eventLoop) = (session.shared, session.loop.eventLoop)
        let translator = RedisSession(
            detachedFrom: shared,
            LoopContext(eventLoop, shared),
            user: session.service.principal
        )
        // SENDABLE: only the long-script thread uses the `ScriptHost`, until that thread hands it back to the event
        // loop.
        nonisolated(unsafe) let host = ScriptHost(
            order,
            translator,
            ScriptBuffers(),
            known,
            shared.scriptSettings.cancellable,
            watched: script
        )
        let isStarted = busy.runOnThread(script) { [self, engine, seed, known] in
            let outcome = host.run(engine, seed: seed)
            eventLoop.execute { [self] in
                endWatch()
                // Check for cancellation after `endWatch`, so that a script never takes effect after KILL has answered
                // OK.
                if let line = script.cancellationLine { return fail(line) }
                // A script that timed out is not retried. A script that hit any other limit may still succeed on the
                // leader, which counts bytes differently.
                conclude(outcome, of: host, on: known, isLast: host.isOutOfTime)
            }
        }
        if !isStarted { endWatch() }
        return isStarted
    }

    /// Starts the timer for `busy-reply-threshold`; returns nil if there is no threshold.
    private func beginWatch() -> WatchedScript? {
        guard let threshold = busy.threshold else { return nil }
        let eventLoop = session.loop.eventLoop
        let script = WatchedScript(order, user: session.service.name, startedAt: eventLoop.now)
        watch = (script, eventLoop.scheduleTask(in: threshold) { [busy] in busy.markOverdue(script) })
        return script
    }

    private func endWatch() {
        guard let (script, timer) = watch.take() else { return }
        timer.cancel()
        busy.end(script)
    }

    // MARK: At the leader

    private func moveToLeader(_ move: ScriptPlacement.Move) {
        tally = CallTally()
        if move.isPreference {
            order.script.prefersLeader.store(true, ordering: .relaxed)
        } else {
            order.script.needsLeader.store(true, ordering: .relaxed)
        }
        leaveGate()
        // This is probably the script's first call, so the leader lacks its source.
        sendToLeader(of: move.key, withSource: move.isPreference)
    }

    /// Sends the script to the leader of a key's group, or to the coordinator.
    ///
    /// A `key` of nil stands for the script's first key. If the leader lacks the script's source code, the script is
    /// sent again with it.
    private func sendToLeader(of key: [UInt8]?, withSource hasSource: Bool = false) {
        let offer = room.offer()
        if let bytes = room.shortfall(of: offer) {
            return reserve(bytes) { [self] in sendToLeader(of: key, withSource: hasSource) }
        }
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
        if watch == nil { _ = beginWatch() }
        session.service.submit(batch, to: self)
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
        let program = try session.scripts.program(
            order,
            scope: scope ?? session.scripts.initialScope,
            undeclaredKey: checked,
            answerBytesMax: answerBytesMax
        )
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
        batch.requireForLast(placement.featureLevel)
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
            if let error { return moveOrFail(after: error, changesNothing: order.isReadOnly) }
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
