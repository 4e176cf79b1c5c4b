import DequeModule
import KVBase
import KVRequests

/// The callers that wait for entries which this replica has proposed.
///
/// They keep waiting after a step-down, because the next leader may commit those entries.
struct LoggedWrites {
    /// A proposed entry and the callers that wait for it.
    struct Waiter {
        let index: LogIndex
        let term: Term
        let bytes: Int
        /// The callers that wait for the entry; nil if they were already answered with "outcome unknown".
        var origins: OriginList?
        /// The requests, in the order of `origins`; empty for a control command.
        let items: [RequestBatch.Item]
        let deadline: UInt64
    }

    private var waiters: Deque<Waiter> = []
    /// The total size of the waiters' requests.
    private(set) var bytes = 0

    var isEmpty: Bool { waiters.isEmpty }

    /// Registers the callers of a proposed entry, to be answered when it is applied.
    mutating func wait(_ filled: Proposals.Filling, index: LogIndex, term: Term) {
        // Fail the waiters from an earlier term whose entries another leader has overwritten.
        while let last = waiters.last, last.index >= index {
            waiters.removeLast()
            bytes -= last.bytes
            fail(last)
        }
        let deadline = filled.origins.last?.deadline ?? UInt64.max
        waiters.append(
            Waiter(
                index: index,
                term: term,
                bytes: filled.bytes,
                origins: filled.origins,
                items: filled.items,
                deadline: deadline
            )
        )
        bytes += filled.bytes
    }

    /// Takes the callers of the entry at `index`.
    ///
    /// Callers that waited for an earlier index, or for another term at this index, get "outcome unknown".
    mutating func takeWaiter(at index: LogIndex, term: Term) -> Waiter? {
        while let first = waiters.first, first.index <= index {
            waiters.removeFirst()
            bytes -= first.bytes
            if first.index == index, first.term == term { return first }
            fail(first)
        }
        return nil
    }

    /// Fails the writes whose deadline has passed with "outcome unknown", since they may still take effect.
    ///
    /// If no `cause` is known, the error says that no majority has confirmed them.
    mutating func expire(at now: UInt64, cause: String? = nil) {
        for position in waiters.indices {
            guard waiters[position].deadline <= now else { break }
            guard waiters[position].origins != nil else { continue }
            fail(waiters[position], cause: cause)
            waiters[position].origins = nil
        }
    }

    /// Answers all writes with "outcome unknown"; called on a snapshot, a quarantine or a stop.
    mutating func failAll() {
        while let first = waiters.popFirst() {
            bytes -= first.bytes
            fail(first)
        }
    }

    private func fail(_ waiter: Waiter, cause: String? = nil) {
        let problem = cause.map { "the write timed out because, \($0)" } ?? "no majority confirmed the write in time"
        let error = ServiceError(.unknownOutcome, "\(problem); it may or may not take effect: read before a retry")
        for origin in waiter.origins ?? OriginList() { origin.fail(error) }
    }
}
