import Dispatch
import Synchronization

/// A queue of events from the event loops and the reader thread to the import's thread.
final class Mailbox<Event: Sendable>: Sendable {
    private struct State {
        var events: [Event] = []
        /// Receives the events that are posted after `end`.
        var lateHandler: (@Sendable (Event) -> Void)?
    }

    private let state = Mutex(State())
    /// Signalled whenever the queue becomes non-empty.
    private let arrival = DispatchSemaphore(value: 0)

    func post(_ event: Event) {
        let (isFirst, lateHandler) = state.withLock { state in
            if state.lateHandler == nil { state.events.append(event) }
            return (state.lateHandler == nil && state.events.count == 1, state.lateHandler)
        }
        if isFirst { arrival.signal() }
        lateHandler?(event)
    }

    /// Closes the mailbox, and passes all queued and future events to `lateHandler`, on any thread.
    func end(_ lateHandler: @escaping @Sendable (Event) -> Void) {
        let left = state.withLock { state in
            defer { state = State(lateHandler: lateHandler) }
            return state.events
        }
        for event in left { lateHandler(event) }
    }

    /// Removes all queued events, waiting until `deadline` if there are none.
    func take(until deadline: ContinuousClock.Instant) -> [Event] {
        while true {
            let posted = state.withLock { state in
                defer { state.events = [] }
                return state.events
            }
            let left = deadline - ContinuousClock.now
            guard posted.isEmpty, left > .zero else { return posted }
            // The semaphore may still be signalled for events that were already taken. That only costs an extra
            // iteration.
            _ = arrival.wait(timeout: .now() + left / .seconds(1))
        }
    }
}
