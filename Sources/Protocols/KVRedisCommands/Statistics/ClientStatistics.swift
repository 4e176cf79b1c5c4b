import KVAccess
import KVBase
import KVRequests
import NIOCore
import Synchronization

/// Records a client's activity for CLIENT LIST, for the timeouts and for the node's list of slow requests.
struct ClientStatistics: SessionPart {
    struct State {
        fileprivate var times = CommandTimes()
        /// Whether the `ClientUsage.Load` that was last recorded for this client had any nonzero sizes.
        fileprivate var isLoaded = false
        fileprivate var commandAt = NIODeadline.now().uptimeNanoseconds
        fileprivate var answeredAt: UInt64 = 0
    }

    let session: RedisSession
    private var state: State {
        get { session.statisticsState }
        nonmutating _modify { yield &session.statisticsState }
    }

    /// Only a command with one of these flags can name a key, a pattern or a channel.
    private static var flagsWithSubject: Command.Flags { [.readOnly, .write, .script, .container, .publishes] }

    var isTiming: Bool { shared.slowNanoseconds.load(ordering: .relaxed) > 0 }

    var activity: ClientActivity {
        ClientActivity(
            commandAt: state.commandAt,
            answeredAt: state.answeredAt,
            incompleteSince: session.reader.inputBytes > 0 ? session.reader.partSince ?? state.commandAt : nil,
            isWaiting: session.isWaiting,
            expectsPushes: session.subscriber.expectsPushes
        )
    }

    /// Prevents the latest command from being reported as slow, because it is a blocking command.
    func excuseLastCommand() { state.times.excuseLast() }

    /// Updates the client's activity after a series of commands was read.
    ///
    /// It takes a lock only if the client has buffered data or a transaction.
    func noteBurst() {
        state.commandAt = session.dispatcher.current.startedAt
        // A command's latency is measured when the output is flushed. Schedule a flush explicitly, in case the commands
        // produce no output.
        if session.replies.isEmpty || session.dispatcher.replyMode != .on { session.markDirty() }
        session.usage.command.store(session.dispatcher.current.command, ordering: .relaxed)
        session.usage.burstAt.store(session.dispatcher.current.startedAt, ordering: .relaxed)
        session.usage.outputCapacity.store(session.replies.outputCapacity, ordering: .relaxed)
        if state.isLoaded || session.reader.inputBytes > 0 || session.transaction.isOpen
            || session.transaction.watchedCount > 0
        {
            noteLoad()
        }
    }

    /// Records the sizes of the client's buffers and transaction.
    func noteLoad() {
        let hasInput = session.reader.hasInput
        let load = ClientUsage.Load(
            queued: session.transaction.queue?.commands.count ?? -1,
            queuedBytes: session.transaction.queue?.byteCount ?? 0,
            watched: session.transaction.watchedCount,
            inputBytes: session.reader.inputBytes + session.readAhead.byteCount,
            inputCapacity: hasInput ? session.reader.inputCapacity + session.readAhead.byteCount : 0,
            outputBytes: session.replies.outputBytes,
            unreadBytes: session.backlog.unreadBytes + session.replies.stashedBytes
        )
        state.isLoaded =
            hasInput || session.transaction.isOpen || load.watched + load.outputBytes + load.unreadBytes > 0
        info.usage.load.withLock { $0 = load }
        session.memory.charge()
    }

    /// Starts timing the command that is about to run.
    func startTiming(_ index: Int, _ entry: CommandTable.Entry, _ arguments: Arguments) {
        var key = KeyStart()
        if entry.firstKey == 1, arguments.count > 1 {
            key = KeyStart(arguments[1])
        } else if !entry.flags.isDisjoint(with: Self.flagsWithSubject.union(.transaction)) {
            key = subject(index, arguments)
        }
        state.times.append(
            .init(
                sequence: session.replies.tail,
                startedAt: session.dispatcher.current.startedAt,
                key: key,
                command: session.dispatcher.current.command
            ),
            countMax: 2 * shared.requestsInFlightMax.load(ordering: .relaxed)
        )
    }

    /// Reports slow commands once they are answered or their client has disconnected.
    func noteAnswers(now: UInt64) {
        state.answeredAt = now
        guard !state.times.isEmpty else { return }
        for (entry, count) in state.times.takeSlow(
            before: session.replies.isEmpty || session.isClosed ? .max : session.replies.head,
            now: now,
            slowNanoseconds: shared.slowNanoseconds.load(ordering: .relaxed)
        ) {
            let name = shared.table.commands[Int(entry.command)].name
            var request = ServedRequest(
                .resp,
                name,
                key: entry.key,
                user: service.name,
                nanoseconds: now - entry.startedAt
            )
            request.count = count
            service.noteSlow(request)
        }
    }

    /// The command's first key, pattern or channel.
    ///
    /// No other argument is ever returned, because it could be a value or a password.
    @inline(never)
    private func subject(_ index: Int, _ arguments: Arguments) -> KeyStart {
        guard shared.table.entries[index].flags.contains(.transaction) else {
            return ownSubject(index, arguments) ?? KeyStart()
        }
        var key: KeyStart?
        for queued in session.transaction.queue?.commands ?? [] {
            queued.withArguments { key = ownSubject(queued.index, $0) }
            if key != nil { break }
        }
        return key ?? KeyStart()
    }

    private func ownSubject(_ index: Int, _ arguments: Arguments) -> KeyStart? {
        let entry = shared.table.entries[index]
        guard arguments.count > 1, !entry.flags.isDisjoint(with: Self.flagsWithSubject)
        else { return nil }
        if entry.firstKey == 1 { return KeyStart(arguments[1]) }
        if entry.flags.contains(.script) {
            return arguments.count > 3 && ((try? arguments.scriptKeyCount()) ?? 0) > 0 ? KeyStart(arguments[3]) : nil
        }
        let command = shared.table.commands[index]
        let position: Int? =
            switch command.name {
            case "keys", "publish", "spublish": 1
            case "scan": stride(from: 3, to: arguments.count, by: 2).first { arguments.matches($0 - 1, "MATCH") }
            default: (try? command.keyIndices(in: arguments))?.first
            }
        return position.flatMap { $0 < arguments.count ? KeyStart(arguments[$0]) : nil }
    }
}
