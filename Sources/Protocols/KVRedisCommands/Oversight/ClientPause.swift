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
        /// The paused sessions; there is at most one for each connection.
        var waiting: [ObjectIdentifier: RedisSession] = [:]
    }

    /// The raw value of the current pause's `Scope`; written only while `state` is locked.
    private let current = Atomic<UInt8>(Scope.none.rawValue)
    private let state = Mutex(State())
    private let restraints: Restraints
    private let listeners = Mutex<[@Sendable () -> [RedisSession]]>([])

    init(_ restraints: Restraints) { self.restraints = restraints }

    var isOn: Bool { current.load(ordering: .relaxed) != Scope.none.rawValue }
    var scope: Scope { Scope(rawValue: current.load(ordering: .relaxed)) ?? .none }

    /// The sessions of all listeners that a pause holds back.
    var sessions: [RedisSession] { listeners.withLock { $0 }.flatMap { $0() } }

    func cover(listenerWith sessions: @escaping @Sendable () -> [RedisSession]) {
        listeners.withLock { $0.append(sessions) }
    }

    /// Starts a pause.
    ///
    /// If one is already active, the wider scope and the later deadline win.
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
        for session in ended.waiting.values { session.loop.eventLoop.execute { session.markDirty() } }
    }

    /// Whether a command must wait; if so, its connection is woken when the pause ends.
    func holds(_ session: RedisSession, isWrite: Bool) -> Bool {
        state.withLock { state in
            guard scope == .all || (scope == .write && isWrite) else { return false }
            state.waiting[ObjectIdentifier(session)] = session
            return true
        }
    }

    /// Forgets a connection that has closed.
    func forget(_ session: RedisSession) {
        if isOn { _ = state.withLock { $0.waiting.removeValue(forKey: ObjectIdentifier(session)) } }
    }
}
