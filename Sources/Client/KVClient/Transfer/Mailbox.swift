import Dispatch
import Synchronization

/// Where event loops and the reading thread leave what the import's own thread is to know.
final class Mailbox<Event: Sendable>: Sendable {
    private struct State {
        var events: [Event] = []
        /// Who gets what comes after the end.
        var heir: (@Sendable (Event) -> Void)?
    }

    private let state = Mutex(State())
    /// One signal for each time that there was nothing before.
    private let arrival = DispatchSemaphore(value: 0)

    func post(_ event: Event) {
        let (isFirst, heir) = state.withLock { state in
            if state.heir == nil { state.events.append(event) }
            return (state.heir == nil && state.events.count == 1, state.heir)
        }
        if isFirst { arrival.signal() }
        heir?(event)
    }

    /// Nobody takes anything any more: what is there, and what comes, goes to `heir`, on any thread.
    func end(_ heir: @escaping @Sendable (Event) -> Void) {
        let left = state.withLock { state in
            defer { state = State(heir: heir) }
            return state.events
        }
        for event in left { heir(event) }
    }

    /// Everything that was posted; waits for the first at most until `deadline`.
    func take(until deadline: ContinuousClock.Instant) -> [Event] {
        while true {
            let posted = state.withLock { state in
                defer { state.events = [] }
                return state.events
            }
            let left = deadline - ContinuousClock.now
            guard posted.isEmpty, left > .zero else { return posted }
            // What was taken without waiting leaves its signal: then this goes round once more.
            _ = arrival.wait(timeout: .now() + left / .seconds(1))
        }
    }
}
