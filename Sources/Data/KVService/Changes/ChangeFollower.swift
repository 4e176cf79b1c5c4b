package import KVRequests
import Synchronization

/// Reads the change stream for one client, page by page, and retries through a failover.
///
/// It reads only on demand, so a slow client delays no one else. Call it from any thread, but ask for one page at a
/// time.
package final class ChangeFollower: Sendable {
    /// How long a failing query is retried.
    ///
    /// After this time the error is reported, so that the client can try another node.
    package static let patienceMilliseconds: UInt64 = 15_000
    package static let retryMilliseconds: UInt64 = 200

    private struct State {
        var query: ChangeQuery
        /// Whether the last page reported that more changes are waiting; nil before the first page.
        var hasMore: Bool?
        var isStopped = false
        /// The number of queries started so far.
        ///
        /// It identifies the latest query, which is the only one that may set the `wait` property.
        var queryCount = 0
        var wait: ChangeWait?
    }

    /// One request for a page, which can take several queries.
    private struct Attempt {
        /// How much longer to wait for an event; nil for no limit.
        var waitLeft: UInt64?
        var patience: UInt64
        var failingSince: UInt64?
        var completion: ChangeService.ChangeCompletion
    }

    private let service: any ChangeService
    private let timer: ServiceTimer
    private let state: Mutex<State>

    /// Creates a follower that starts at the query's position; the query's `waitMilliseconds` is ignored.
    package init(_ service: any ChangeService, _ query: ChangeQuery, timer: ServiceTimer = .system) {
        self.service = service
        self.timer = timer
        state = Mutex(State(query: query))
    }

    package var isStopped: Bool { state.withLock { $0.isStopped } }

    /// Ends the current wait.
    ///
    /// Later requests neither wait nor retry.
    package func stop() {
        let wait = state.withLock { state in
            state.isStopped = true
            return state.wait.take()
        }
        wait?.end()
    }

    /// Reads a page, waiting up to the given number of milliseconds for an event, or indefinitely if that number is
    /// nil.
    package func poll(waitMilliseconds wait: UInt64?, completion: @escaping ChangeService.ChangeCompletion) {
        ask(Attempt(waitLeft: wait, patience: min(wait ?? .max, Self.patienceMilliseconds), completion: completion))
    }

    package func poll(waitMilliseconds wait: UInt64?) async throws(ChangeFailure) -> ChangePage {
        try await page { poll(waitMilliseconds: wait, completion: $0) }
    }

    /// Reads the next page of a stream; an empty page only reports progress.
    ///
    /// The first call does not wait for changes, so that the client gets a position or an error immediately. If the
    /// previous page set `hasMore`, the call does not wait either. There may be no changes left, and the client should
    /// learn promptly that it has caught up.
    package func next() async throws(ChangeFailure) -> ChangePage {
        let hasMore = state.withLock { $0.hasMore }
        // End the wait on a whole second, so that all idle streams wake the thread together. Wake-ups are the main cost
        // of idle streams.
        let wait = hasMore == false ? ChangeLimits.progressMilliseconds - timer.now() % 1_000 : 0
        let patience = hasMore == nil ? 0 : Self.patienceMilliseconds
        return try await page { ask(Attempt(waitLeft: wait, patience: patience, completion: $0)) }
    }

    private func page(
        _ start: (@escaping ChangeService.ChangeCompletion) -> Void
    ) async throws(ChangeFailure) -> ChangePage {
        try await withTaskCancellationHandler {
            await withCheckedContinuation { continuation in start { continuation.resume(returning: $0) } }
        } onCancel: {
            stop()
        }.get()
    }

    private func ask(_ attempt: Attempt) {
        let share = min(attempt.waitLeft ?? .max, ChangeLimits.waitMillisecondsMax)
        let (query, number, isAnchored) = state.withLock { state in
            // Wait for changes only if the query starts at a fixed position. The starts `.now` and `.oldest` move over
            // time, so retrying a failed wait from either of them could skip changes.
            let isAnchored = state.query.start != .now && state.query.start != .oldest
            // After a failure, query without waiting for new changes. The reply then shows immediately whether the
            // service has recovered.
            let waits = isAnchored && !state.isStopped && attempt.failingSince == nil
            state.query.waitMilliseconds = waits ? share : 0
            state.queryCount += 1
            return (state.query, state.queryCount, isAnchored)
        }
        let wait = service.changes(query) { [self] result in
            switch result {
            case .success(let page): take(page, attempt, waited: isAnchored ? share : 0)
            case .failure(let failure): retry(after: failure, attempt)
            }
        }
        let isStopped = state.withLock { state in
            if state.queryCount == number, !state.isStopped { state.wait = wait }
            return state.isStopped
        }
        if isStopped { wait.end() }
    }

    private func take(_ page: ChangePage, _ attempt: Attempt, waited: UInt64) {
        let isStopped = state.withLock { state in
            (state.query.start, state.hasMore, state.wait) = (.after(page.position), page.hasMore, nil)
            return state.isStopped
        }
        var attempt = attempt
        attempt.waitLeft = attempt.waitLeft.map { $0 - waited }
        attempt.failingSince = nil
        if isStopped || !page.events.isEmpty || attempt.waitLeft == 0 {
            attempt.completion(.success(page))
        } else {
            ask(attempt)
        }
    }

    private func retry(after failure: ChangeFailure, _ attempt: Attempt) {
        let now = timer.now()
        let since = attempt.failingSince ?? now
        guard failure.error.isRetryable, !isStopped, !service.isCutOff, now - since < attempt.patience else {
            return attempt.completion(.failure(failure))
        }
        var attempt = attempt
        attempt.failingSince = since
        timer.after(Self.retryMilliseconds) { [self, attempt] in ask(attempt) }
    }
}
