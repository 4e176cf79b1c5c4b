import KVAccess
import KVBase
import KVRequests
import KVService
import NIOCore

/// Holds the dispatched commands that must wait for earlier ones, and sends them in as few steps as possible.
///
/// A step starts once all earlier commands are answered. It is a set of sequences if the `SequencePlan` finds any, and
/// otherwise the ordinary path of the first commands. See docs/design/sequences.md.
struct Sequencer: SessionPart {
    struct State {
        /// New commands must queue here until the commands before this number are answered; 0 if none must.
        fileprivate var end: UInt64 = 0
        /// In the order of their numbers; the commands of open sequences are included.
        fileprivate var waiting: [WaitingCommand] = []
        /// The last command that has taken its ordinary path alone.
        fileprivate var last: WaitingCommand?
        fileprivate var byteCount = 0
        fileprivate var openSequenceCount = 0
        fileprivate var messages = Messages.delivered
        fileprivate var pace = SequencePace()
        /// The functions as they were after this many bytes of input had arrived.
        fileprivate var catalog: (known: KnownCatalog, receivedBytes: Int)?
    }

    /// The state of the messages that the connection has published at this node.
    fileprivate enum Messages { case delivered, published, awaited }

    let session: RedisSession

    @inline(__always)
    var isActive: Bool { session.sequencerState.end != 0 && session.replies.head < session.sequencerState.end }
    var hasOpenSequence: Bool { session.sequencerState.openSequenceCount > 0 }
    var waiting: [WaitingCommand] { session.sequencerState.waiting }
    var byteCount: Int { session.sequencerState.byteCount }

    func add(_ command: WaitingCommand) {
        guard !session.isClosed else { return }
        // A command such as FUNCTION LOAD may have run since the last step.
        if !isActive { session.sequencerState.catalog = nil }
        assert(waiting.last.map { $0.number < command.number } ?? true, "invariant 1 of RedisSession")
        command.isAdmittedInPause = shared.oversight.pause.isOn
        session.sequencerState.waiting.append(command)
        session.sequencerState.byteCount += command.byteCount
        session.sequencerState.end = command.number + 1
    }

    /// The command with this number, if it waits or runs alone.
    func command(numbered number: UInt64) -> WaitingCommand? {
        let next = waiting.dropFirst(waiting.partitionPoint { $0.number >= number }).first
        return [next, session.sequencerState.last].first { $0?.number == number } ?? nil
    }

    @inline(__always)
    func forgetLast() { if session.sequencerState.last != nil { session.sequencerState.last = nil } }

    /// Drops the commands of a closed session, which retain that session.
    func discard() { session.sequencerState = State() }

    // MARK: Functions

    /// A catalog that was read after the current command had arrived; nil if there is none.
    var currentCatalog: KnownCatalog? {
        guard isActive, let catalog = session.sequencerState.catalog else { return nil }
        return catalog.receivedBytes == session.reader.receivedBytes ? catalog.known : nil
    }

    func keep(_ catalog: KnownCatalog, readAfter receivedBytes: Int) {
        session.sequencerState.catalog = (catalog, receivedBytes)
    }

    // MARK: Messages

    /// Notes that the connection may have published a message at this node.
    func noteMessage() {
        session.sequencerState.messages = .published
        session.replies.holdOutputForDelivery()
    }

    /// Whether the next step must wait, because a script's messages from the leader could overtake earlier ones.
    @inline(never)
    private func awaitsMessages(before first: WaitingCommand) -> Bool {
        guard session.sequencerState.messages == .published else { return true }
        guard !first.isMessage, waiting.contains(where: { $0.hasScript(in: session) }) else { return false }
        let isAwaited = session.awaitDelivery {
            session.sequencerState.messages = .delivered
            session.markDirty()
        }
        session.sequencerState.messages = isAwaited ? .awaited : .delivered
        return isAwaited
    }

    // MARK: Steps

    /// Starts the steps whose turn has come.
    @inline(never)
    func advance() {
        while session.sequencerState.openSequenceCount == 0, let first = waiting.first,
            first.number == session.replies.head, !session.isAborted, !session.hasOverflowed, !session.hasMuchUnread
        {
            assert(!session.pipeline.hasWritesInFlight, "invariant 3 of RedisSession")
            if case .unresolvedScript = first.work { return }
            if session.writeGuard.isActive { session.writeGuard.judgeWaitingCommands() }
            let isPaused = shared.oversight.restraints.isAny && shared.oversight.pause.holds(session, isWrite: true)
            if isPaused, !first.isAdmittedInPause, first.isMessage || session.replies.mayWrite(first.number) { return }
            if session.sequencerState.messages != .delivered, awaitsMessages(before: first) { return }
            if waiting.count > 1, !isPaused, session.sequencerState.pace.beginStep(), sendSequences() { return }
            takeOrdinaryPath(first)
            // Replies that came immediately must be written before the next step; they have scheduled a turn.
            if session.replies.outputBytes >= shared.settings.turnOutputBytesMax { return }
        }
    }

    private func takeOrdinaryPath(_ first: WaitingCommand) {
        if let kind = first.requestKind, kind != .alone { return submitRun(of: kind) }
        session.sequencerState.waiting.removeFirst()
        session.sequencerState.byteCount -= first.byteCount
        if let line = first.refusal { return session.writeGuard.refuse(first, with: line) }
        session.sequencerState.last = first
        switch first.work {
        case .requests(let requests, _):
            session.pipeline.countSubmitted(requests, of: first.number)
            service.submit(requests, to: session)
        case .script(let call): call.begin()
        case .message(let publish): publish()
        case .error(let line): session.replies.answer(first.number, .failed) { $0.writeError(line) }
        case .unresolvedScript: preconditionFailure("a script started without its code")
        }
    }

    /// Submits the leading reads, or the leading writes, as one batch.
    private func submitRun(of kind: SequencePlan.Kind) {
        var longCount = 0
        let run = waiting.prefix { command in
            guard command.requestKind == kind else { return false }
            if session.replies[command.number].source != nil { longCount += 1 }
            return Limit.longReplyCommands.admits(longCount)
        }
        session.pipeline.submit(run) { count in
            session.sequencerState.waiting.removeFirst(count)
            session.sequencerState.byteCount -= run.prefix(count).reduce(0) { $0 + $1.byteCount }
            // From here on, the pipeline's own counts keep later commands in order.
            if waiting.isEmpty { session.sequencerState.end = 0 }
        }
    }

    /// Returns false if the first command should take its ordinary path.
    private func sendSequences() -> Bool {
        let (layout, commands) = (service.shardLayout, waiting)
        let count = min(commands.count, session.sequencerState.pace.lengthMax)
        let waitsMax = mayBeOptional(in: layout) ? shared.settings.pipelineWaitsMax : nil
        guard shared.settings.sendsSequences,
            let plan = SequencePlan(count: count, waitsMax: waitsMax, { commands[$0].job(in: layout, of: session) })
        else { return false }
        session.sequencerState.openSequenceCount = plan.parts.count
        for part in plan.parts {
            let sequence = OpenSequence(
                session: session,
                commands: part.map { commands[$0] },
                target: plan.target,
                plantedBugs: layout.plantedBugs
            )
            sequence.send()
        }
        return true
    }

    /// A pipeline must not bypass the redirections of Redis Cluster.
    private func mayBeOptional(in layout: ShardLayout) -> Bool {
        layout.isDivided && session.sequencerState.pace.mayBeOptional && !shared.settings.isRedirecting
    }

    /// Removes the commands that a sequence has answered; the counts are those of its jobs.
    func endSequence(to target: SequencePlan.Target, sent: Int, answered: Int) {
        guard !session.isClosed else { return }
        if target == .coordinatorIfFree, let waitsMax = shared.settings.pipelineWaitsMax {
            session.sequencerState.pace.noteOptionalSequence(sent: sent, answered: answered, waitsMax: waitsMax)
        } else {
            session.sequencerState.pace.noteSequence(sent: sent, answered: answered)
        }
        assert(hasOpenSequence)
        session.sequencerState.openSequenceCount -= 1
        let rest = waiting.filter { !$0.isAnswered }
        session.sequencerState.waiting = rest
        session.sequencerState.byteCount = rest.reduce(0) { $0 + $1.byteCount }
        session.markDirty()
    }
}
