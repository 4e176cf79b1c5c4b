import KVBase
import KVListening
import KVRequests
import KVTelemetry
import NIOCore

/// Keeps the writes of a closed connection ahead of later commands on their keys.
///
/// Redis has run a client's commands by the time that it sees the close. Here they may still wait, and would overwrite
/// the writes of that client's next connection. See "Closed connections" in docs/design/core.md.
struct Succession: SessionPart {
    struct State {
        /// Set while this connection is closed and has unfinished writes.
        fileprivate var departure: Departure?
        /// The last wait of a command.
        fileprivate var wait: Wait?
    }

    fileprivate final class Departure {
        let number: UInt64
        var writes: LeftWrites
        var isQueued = false
        /// Whether the client has closed only its side, and has been found to read slowly.
        var isSlow = false
        /// Set until `writes` are known.
        var survey: WriteSurvey?

        init(_ number: UInt64, _ writes: LeftWrites) { (self.number, self.writes) = (number, writes) }
    }

    fileprivate final class Wait {
        /// Connections that close later are not waited for, by any command that had arrived.
        let horizon: UInt64
        let receivedBytes: Int
        let deadline: NIODeadline
        var obstacle: UInt64?
        var timer: ConnectionTimer?

        init(horizon: UInt64, receivedBytes: Int, deadline: NIODeadline) {
            (self.horizon, self.receivedBytes, self.deadline) = (horizon, receivedBytes, deadline)
        }
    }

    private static let overdue = ServiceError(
        .timeout,
        "a closed connection still has writes to these keys waiting, so nothing was done; try again"
    )

    let session: RedisSession
    private var state: State {
        get { session.successionState }
        nonmutating _modify { yield &session.successionState }
    }
    private var departures: Departures { shared.oversight.departures }

    @inline(__always)
    var hasDeparted: Bool { session.successionState.departure != nil }
    /// Whether a command waits for another connection.
    var isWaiting: Bool { state.wait?.obstacle != nil && shared.oversight.restraints.contains(.departures) }

    // MARK: The closed connection

    /// Announces the writes that the session has yet to finish, now that its input has ended.
    func depart() {
        guard !session.isClosed, !session.isAborted,
            !session.replies.isEmpty || session.reader.isPaused || session.reader.isProcessing,
            state.departure.map({ $0.isSlow && session.hasClientLeft }) ?? true
        else { return }
        beginSurvey()
    }

    /// Whether the client has closed only its side, and sets the pace by reading.
    ///
    /// If the client has closed completely, the replies cause a reset, and `depart` is called again.
    private var awaitsClient: Bool { !session.hasClientLeft && session.backlog.isSocketFull }

    private func beginSurvey() {
        advance(WriteSurvey(of: session, isSlow: awaitsClient))
        state.departure?.isSlow = awaitsClient
    }

    /// Holds all keys until the survey is complete, and then the keys that it has found.
    private func advance(_ survey: WriteSurvey) {
        let found = survey.advance()
        let writes = found ?? .unknown
        if writes.isEmpty { return withdraw() }
        if let departure = state.departure {
            departures.replace(departure.writes.places, with: writes.places, of: departure.number)
            departure.writes = writes
        } else {
            state.departure = Departure(departures.add(writingTo: writes.places), writes)
        }
        state.departure?.survey = found == nil ? survey : nil
        if found == nil { session.markDirty() }
    }

    @inline(never)
    func noteCommand(at offset: Int) {
        state.departure?.writes.noteDispatched(before: offset, tail: session.replies.tail)
    }

    /// Lets other connections use the keys whose writes have finished; call it at the end of a turn.
    @inline(never)
    func noteProgress() {
        if awaitsClient, state.departure?.isSlow == false {
            beginSurvey()
        } else if let survey = state.departure?.survey {
            advance(survey)
        }
        guard let departure = state.departure else { return }
        if let handled = session.reader.handledBytes { noteCommand(at: handled) }
        let finished = departure.writes.takeFinished(head: session.replies.head)
        if !finished.isEmpty { departures.release(finished, of: departure.number, isLast: departure.writes.isEmpty) }
        if departure.writes.isEmpty {
            state.departure = nil
        } else if !departure.isQueued, !session.reader.isPaused, session.pipeline.hasOnlyPlainWrites {
            departure.isQueued = true
            loop.submitTurn()
            departures.noteQueued(departure.number)
        }
    }

    /// Ends all waits for this session and of this session.
    func end() {
        stopWaiting()
        withdraw()
    }

    private func withdraw() {
        guard let departure = state.departure.take() else { return }
        departures.release(departure.writes.places, of: departure.number, isLast: true)
    }

    // MARK: Later connections

    /// Checks whether a closed connection has unfinished writes to a command's keys.
    ///
    /// - Returns: true if the command was refused, false if it must wait, and nil if it may run.
    func restrain(_ index: Int, _ arguments: Arguments) -> Bool? {
        let entry = session.table.entries[index]
        guard !session.transaction.isOpen || entry.flags.contains(.transaction),
            case let reach = session.writeGuard.reach(index, arguments), !reach.isEmpty
        else { return nil }
        // A new command has not waited yet, unless it had arrived when an earlier one began to wait.
        if let wait = state.wait, session.reader.commandOffset >= wait.receivedBytes {
            stopWaiting()
            state.wait = nil
        }
        let horizon = min(state.wait?.horizon ?? departures.horizon, state.departure?.number ?? .max)
        // Clients that write and close without reading would otherwise take one commit each.
        let passesQueued =
            hasDeparted && entry.order == .write && entry.isPlain && reach.isOneSlot
            && !session.pipeline.hasReadsInFlight
            && !session.sequencer.isActive
        stopWaiting()
        guard let obstacle = departures.obstacle(to: reach, of: session, before: horizon, passingQueued: passesQueued)
        else { return nil }
        let wait = state.wait ?? beginWait(before: horizon)
        wait.obstacle = obstacle
        // Nobody could learn of a refusal after the input has ended.
        guard !session.hasClientLeft, !hasDeparted else { return false }
        let left = wait.deadline - loop.eventLoop.now
        guard left <= .zero else {
            wait.timer = ConnectionTimer(on: loop.eventLoop, in: left) { session.markDirty() }
            return false
        }
        stopWaiting()
        return giveUp(index, reach)
    }

    private func beginWait(before horizon: UInt64) -> Wait {
        shared.departureWaits.add()
        let deadline = loop.eventLoop.now + TimeAmount(shared.settings.requestTimeout)
        let wait = Wait(horizon: horizon, receivedBytes: session.reader.receivedBytes, deadline: deadline)
        state.wait = wait
        return wait
    }

    private func stopWaiting() {
        guard let wait = state.wait, let obstacle = wait.obstacle.take() else { return }
        wait.timer.take()?.cancel()
        departures.stopWaiting(session, for: obstacle)
    }

    /// A read may see the older state, because nobody has acknowledged the closed connection's writes.
    private func giveUp(_ index: Int, _ reach: CommandReach) -> Bool? {
        guard session.table.entries[index].flags.contains(.write), !session.transaction.onlyReads else { return nil }
        shared.reject(Self.overdue)
        session.dispatcher.rejectOrAbort(index, Self.overdue.respLine)
        if session.transaction.isOpen { session.transaction.reset() }
        session.writeGuard.noteRefusal(reach, Self.overdue)
        return true
    }
}
