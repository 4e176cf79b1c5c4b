import KVBase
import KVListening
import KVRequests
import KVService
import KVTelemetry
import NIOCore

/// The state that the sessions of one event loop share.
///
/// At the end of each turn of the loop, it submits the sessions' requests, flushes their output, and updates the
/// metrics.
///
/// SENDABLE: used only on its event loop, except for `post` and the methods of `ConnectionLoop`.
final class LoopContext: ConnectionLoop, @unchecked Sendable {
    /// Consecutive calls with the same command, start time and outcome.
    private struct Run {
        var command: CommandTable.Index
        var outcome: OperationOutcome
        var startedAt: UInt64
        var count: UInt64
        /// The id of the client that sent the first call.
        var client: UInt64
    }

    /// A batch of writes of this size is submitted by itself.
    private static let sharedBytesMax = 64 << 10
    /// The requests of a turn are submitted early once they have this size.
    private static let turnBytesMax = 256 << 10

    let eventLoop: any EventLoop
    /// The subscribers on this event loop; nil until a client subscribes or enables tracking.
    var subscribers: LoopSubscribers?
    let scripts: ScriptPace
    let scriptBuffers = ScriptBuffers()
    /// An empty batch whose memory the next script for a leader reuses.
    var scriptBatch = RequestBatch()
    var popSources = PopSources()
    private let service: any KeyValueService
    private var turn = TurnBatch()
    private let mailbox = ReplyMailbox()
    private var letters = ReplyMailbox.Letters()
    private let operations: [OperationMetrics]
    private let isCounting: Bool
    private let slowLog: SlowLog
    private let wallClock: @Sendable () -> UInt64
    /// The listener, while there are `runs`; a weak reference would slow down all its reference counting.
    private var listener: RESPShared?
    private var dirty: [RedisSession] = []
    /// The sessions that have only pushes to flush.
    private var pushed = CircularBuffer<RedisSession>()
    /// The sessions that this turn flushes.
    private var spare: [RedisSession] = []
    private var runs: [Run] = []
    private var isScheduled = false
    private var cachedNow: UInt64 = 0

    init(_ eventLoop: any EventLoop, _ shared: RESPShared) {
        self.eventLoop = eventLoop
        scripts = ScriptPace(eventLoop)
        service = shared.service
        operations = shared.operations
        isCounting = shared.isCounting
        slowLog = shared.slowLog
        wallClock = shared.settings.now
    }

    /// The uptime in nanoseconds; the clock is read only once per turn of the event loop.
    func turnTime() -> UInt64 {
        if cachedNow == 0 {
            cachedNow = NIODeadline.now().uptimeNanoseconds
            schedule()
        }
        return cachedNow
    }

    /// The event loop's own clock and timer, which the simulator controls.
    var timer: ServiceTimer {
        ServiceTimer(
            now: { [eventLoop] in eventLoop.now.uptimeNanoseconds / 1_000_000 },
            after: { [eventLoop] delay, body in eventLoop.scheduleTask(in: .milliseconds(Int64(delay)), body) }
        )
    }

    var isCurrent: Bool { eventLoop.inEventLoop }

    func execute(_ job: @escaping @Sendable () -> Void) { eventLoop.executeFairly(.replies, job) }

    /// Submits a session's permitted requests, at the latest when the turn ends.
    func submit(_ batch: borrowing RequestBatch, from session: RedisSession) {
        eventLoop.assertInEventLoop()
        if isSubmittedAlone(batch) {
            // The session's earlier writes must go first.
            submitTurn()
            return service.submit(batch, to: session)
        }
        turn.add(batch, from: session)
        if turn.requests.bytes.count >= Self.turnBytesMax { submitTurn() } else { schedule() }
    }

    /// Large writes would be copied in vain, and a read of many keys is too long for the connection's thread.
    @inline(__always)
    private func isSubmittedAlone(_ batch: borrowing RequestBatch) -> Bool {
        if batch.items[0].isWrite { return batch.bytes.count >= Self.sharedBytesMax }
        return batch.joins && !Limit.directViewKeys.admits(batch.items.count)
    }

    /// Submits the requests of this turn so far.
    func submitTurn() {
        guard !turn.isEmpty else { return }
        // A service may answer immediately, and a reply can make a session submit again.
        var leaving = exchange(&turn, with: TurnBatch())
        service.submit(leaving, from: self)
        guard turn.isEmpty else { return }
        leaving.removeAll()
        turn = leaving
    }

    /// Takes a reply on another thread; one task delivers the replies to all sessions of the loop.
    func post(_ reply: borrowing Reply, _ tag: UInt64, to session: RedisSession) {
        if mailbox.post(reply, tag, to: session) { eventLoop.execute { self.openMailbox() } }
    }

    private func openMailbox() {
        var taken = exchange(&letters, with: ReplyMailbox.Letters())
        mailbox.take(into: &taken)
        taken.deliver { session, tag, reply in session.replies.receive(tag, reply) }
        letters = taken
    }

    /// Flushes the connection at the end of the turn.
    func flushLater(_ session: RedisSession) {
        eventLoop.assertInEventLoop()
        dirty.append(session)
        schedule()
    }

    func flushPushesLater(_ session: RedisSession) {
        eventLoop.assertInEventLoop()
        pushed.append(session)
        schedule()
    }

    /// Counts an answered command; its latency is measured at the end of the event loop's turn.
    func record(_ command: CommandTable.Index, _ outcome: OperationOutcome, startedAt: UInt64, of session: RedisSession)
    {
        guard isCounting || slowLog.isOn else { return }
        let last = runs.count - 1
        if last >= 0, runs[last].command == command, runs[last].outcome == outcome, runs[last].startedAt == startedAt {
            runs[last].count += 1
        } else {
            if runs.isEmpty { listener = session.shared }
            runs.append(
                Run(command: command, outcome: outcome, startedAt: startedAt, count: 1, client: session.info.id)
            )
            schedule()
        }
    }

    private func schedule() {
        if isScheduled { return }
        isScheduled = true
        // This is an inlined version of `executeFairly`, which saves an allocation.
        eventLoop.execute { [self] in
            guard let budget = TurnBudget.holding(.replies) else { return endTurn() }
            budget.hold(.replies, on: eventLoop) { self.endTurn() }
        }
    }

    private func endTurn() {
        isScheduled = false
        cachedNow = 0
        submitTurn()
        swap(&dirty, &spare)
        SendBatch.run(connections: spare.count + pushed.count, flushSessions)
        // Sessions that were paused may have run further commands.
        submitTurn()
        if runs.isEmpty, spare.isEmpty { return }
        let now = NIODeadline.now().uptimeNanoseconds
        for session in spare { session.statistics.noteAnswers(now: now) }
        spare.removeAll(keepingCapacity: true)
        var hasSlowRun = false
        for run in runs {
            let elapsed = now > run.startedAt ? now - run.startedAt : 0
            if isCounting {
                let metrics = operations[Int(run.command)]
                metrics.count(run.outcome, run.count)
                metrics.latency.observe(elapsed, times: run.count)
            }
            if slowLog.isSlow(nanoseconds: elapsed) { hasSlowRun = true }
        }
        if hasSlowRun { logSlowRuns(now: now) }
        runs.removeAll(keepingCapacity: true)
        listener = nil
    }

    /// Flushes as many sessions as the turn's budget allows, and leaves those in `spare`.
    private func flushSessions() {
        let receivers = pushed.isEmpty ? [] : flushPushes()
        var count = 0
        if spare.count == 1 {
            spare[0].turnEnded()
        } else if !spare.isEmpty {
            var slice = TurnBudget.beginSlice(of: .replies)
            for session in spare {
                session.turnEnded()
                count += 1
                guard slice.hasRoom() else { break }
            }
            if count < spare.count {
                dirty.insert(contentsOf: spare[count...], at: 0)
                spare.removeSubrange(count...)
                schedule()
            }
        }
        if !receivers.isEmpty { spare += receivers }
    }

    /// Returns the sessions that it has flushed.
    @inline(never)
    private func flushPushes() -> [RedisSession] {
        var (slice, flushed) = (TurnBudget.beginSlice(of: .pushes), [RedisSession]())
        for _ in 0..<pushed.count {
            let session = pushed.removeFirst()
            session.turnEnded()
            flushed.append(session)
            guard slice.hasRoom() else { break }
        }
        if !pushed.isEmpty { schedule() }
        return flushed
    }

    /// Adds the last slow runs of the turn to the slow log; any earlier ones would only be pushed out again.
    @inline(never)
    private func logSlowRuns(now: UInt64) {
        func elapsed(_ run: Run) -> UInt64 { now - min(now, run.startedAt) }
        let time = wallClock()
        var (id, client) = (UInt64?.none, SlowLog.Client(nil))
        for run in runs.filter({ slowLog.isSlow(nanoseconds: elapsed($0)) }).suffix(slowLog.lengthMax) {
            if run.client != id {
                (id, client) = (run.client, SlowLog.Client(listener?.clientInfo(withID: run.client)))
            }
            let microseconds = elapsed(run) / 1_000
            slowLog.add(
                .init(at: time, microseconds: microseconds, command: run.command, count: run.count, client: client)
            )
        }
    }
}
