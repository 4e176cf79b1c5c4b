import NIOCore
import Synchronization

/// CLIENT PAUSE: holds back the commands of a node's Redis clients until a deadline.
final class ClientPause: Sendable {
    /// Which commands wait; a greater scope includes the lesser ones.
    enum Scope: UInt8, Sendable {
        case none
        case write
        case all
    }

    private struct State {
        var deadline = NIODeadline.distantPast
        var timer: Scheduled<Void>?
        /// At most all connections.
        var waiting: [ObjectIdentifier: RESPConnection] = [:]
    }

    /// Changed only under the lock.
    private let current = Atomic<UInt8>(Scope.none.rawValue)
    private let state = Mutex(State())
    private let restraints: Restraints

    init(_ restraints: Restraints) { self.restraints = restraints }

    var isOn: Bool { current.load(ordering: .relaxed) != Scope.none.rawValue }
    var scope: Scope { Scope(rawValue: current.load(ordering: .relaxed)) ?? .none }

    /// Starts a pause; if there is one already, the greater scope and the later deadline count.
    func begin(_ scope: Scope, for duration: TimeAmount, on loop: any EventLoop) {
        let deadline = loop.now + duration
        let timer = loop.scheduleTask(deadline: deadline) { [self] in end(unlessLaterThan: deadline) }
        let needless = state.withLock { state -> Scheduled<Void>? in
            current.store(max(scope.rawValue, self.scope.rawValue), ordering: .relaxed)
            restraints.set(.pause, true)
            guard state.timer == nil || deadline > state.deadline else { return timer }
            state.deadline = deadline
            return exchange(&state.timer, with: timer)
        }
        needless?.cancel()
    }

    /// Ends the pause and wakes the connections that wait.
    func end(unlessLaterThan deadline: NIODeadline = .distantFuture) {
        let ended = state.withLock { state -> State? in
            guard state.deadline <= deadline else { return nil }
            current.store(Scope.none.rawValue, ordering: .relaxed)
            restraints.set(.pause, false)
            return exchange(&state, with: State())
        }
        guard let ended else { return }
        ended.timer?.cancel()
        for connection in ended.waiting.values { connection.loop.eventLoop.execute { connection.markDirty() } }
    }

    /// Whether a command must wait; if so, its connection is woken when the pause ends.
    func holds(_ connection: RESPConnection, isWrite: Bool) -> Bool {
        state.withLock { state in
            guard scope == .all || (scope == .write && isWrite) else { return false }
            state.waiting[ObjectIdentifier(connection)] = connection
            return true
        }
    }

    /// Forgets a connection that has closed.
    func forget(_ connection: RESPConnection) {
        if isOn { _ = state.withLock { $0.waiting.removeValue(forKey: ObjectIdentifier(connection)) } }
    }
}

extension RESPConnection {
    /// Longer pauses are cut to a year, so that a deadline cannot overflow.
    private static let pauseMillisecondsMax: Int64 = 365 * 86_400_000

    /// CLIENT PAUSE milliseconds [WRITE|ALL], and CLIENT UNPAUSE.
    func pauseClients(_ arguments: Arguments) throws(RESPError) {
        guard service.isAdministrator else { throw .line("NOPERM only administrators may pause clients") }
        if arguments.matches(1, "UNPAUSE") {
            shared.oversight.pause.end()
        } else {
            let isWrite = arguments.count == 4 && arguments.matches(3, "WRITE")
            guard arguments.count == 3 || isWrite || (arguments.count == 4 && arguments.matches(3, "ALL")) else {
                throw .line("ERR CLIENT PAUSE mode must be WRITE or ALL")
            }
            let duration = TimeAmount.milliseconds(min(try arguments.timeout(2), Self.pauseMillisecondsMax))
            shared.oversight.pause.begin(isWrite ? .write : .all, for: duration, on: loop.eventLoop)
        }
        audit(
            action: "CLIENT \(arguments.text(1).uppercased())",
            subject: (2..<arguments.count).map(arguments.text).joined(separator: " ")
        )
        replyOK()
    }

    /// Whether the present pause holds a command back.
    func isHeldByPause(_ index: Int, _ arguments: Arguments) -> Bool {
        let command = shared.table.commands[index]
        // An administrator must be able to log in and end the pause.
        let isUnpause = command.name == "client" && arguments.count == 2 && arguments.matches(1, "UNPAUSE")
        if isUnpause || command.flags.contains(.open) { return false }
        let isWrite =
            switch command.name {
            case "exec": queue?.onlyReads == false
            case "publish", "spublish": true
            default: command.flags.contains(.write)
            }
        return shared.oversight.pause.holds(self, isWrite: isWrite)
    }
}
