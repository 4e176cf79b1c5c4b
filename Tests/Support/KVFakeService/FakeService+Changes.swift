import KVAdminModel
import KVBase
package import KVRequests
package import KVService
import Synchronization

/// The fake's history, which has one shard; it finds changes by comparing the rows after each batch.
struct FakeChanges {
    struct Waiter {
        var query: ChangeQuery
        var completion: ChangeService.ChangeCompletion
    }

    var retention: ChangeRetention?
    var events: [ChangeEvent] = []
    /// Changes up to and including this revision have been trimmed.
    var floor: UInt64 = 0
    var seen: [[UInt8]: FakeService.Stored] = [:]
    var waiters: [Int: Waiter] = [:]
    var queries: [ChangeQuery] = []
}

// The stream is off until `keepChanges` or `startChanges`. Every write is reported as `set` and every removal as `del`.
// No clock runs here: a query that waits ends with a matching change, `ChangeWait.end` or `endWaits`.
extension FakeService {
    // MARK: The test's side

    /// Turns the stream on.
    package func startChanges() { keepChanges(.standard) { _ in } }

    /// Drops the whole history, so that queries from earlier positions fail with the `compacted` error.
    package func trimChanges() {
        state.withLock { ($0.changes.events, $0.changes.floor) = ([], $0.revision) }
    }

    /// Adds an event of any kind, such as a `flush`, with the next revision; the rows stay as they are.
    package func tell(_ event: ChangeEvent) {
        state.withLock { state in
            var event = event
            state.revision += 1
            event.revision = state.revision
            state.changes.events.append(event)
        }
        answerWaiters()
    }

    /// Times out all waiting queries.
    ///
    /// If `fail(with:)` has set an error, they get that error.
    package func endWaits() { answerWaiters { _ in true } }

    package var waitingQueryCount: Int { state.withLock { $0.changes.waiters.count } }

    package var changeQueries: [ChangeQuery] { state.withLock { $0.changes.queries } }

    // MARK: The service's side

    @discardableResult
    package func changes(_ query: ChangeQuery, completion: @escaping ChangeCompletion) -> ChangeWait {
        let id = state.withLock { state in
            state.changes.queries.append(query)
            var query = query
            if query.start == .now { query.start = .after(state.position(state.revision)) }
            state.changes.waiters[state.changes.queries.count] = .init(query: query, completion: completion)
            return state.changes.queries.count
        }
        answerWaiters()
        return ChangeWait { [self] in answerWaiters { $0 == id } }
    }

    package var keepsChanges: Bool { state.withLock { $0.changes.retention != nil } }

    package func changeStatus(completion: @escaping ChangeStatusCompletion) {
        completion(state.withLock { state in state.error.map { .failure($0) } ?? .success(state.changeStatus) })
    }

    package func keepChanges(_ retention: ChangeRetention?, completion: @escaping ChangeStatusCompletion) {
        state.withLock { state in
            guard state.error == nil else { return }
            if state.changes.retention == nil {
                (state.changes.events, state.changes.floor, state.changes.seen) = ([], state.revision, state.rows)
            }
            state.changes.retention = retention
        }
        answerWaiters()
        changeStatus(completion: completion)
    }

    /// Records new changes, and answers each waiting query that has results or has timed out.
    func answerWaiters(isOver: (Int) -> Bool = { _ in false }) {
        let answers = state.withLock { state in
            state.recordChanges()
            var answers: [(ChangeCompletion, Result<ChangePage, ChangeFailure>)] = []
            for (id, waiter) in state.changes.waiters.sorted(by: { $0.key < $1.key }) {
                let result = state.page(for: waiter.query)
                if (try? result.get())?.events == [], waiter.query.waitMilliseconds > 0, !isOver(id) { continue }
                state.changes.waiters[id] = nil
                answers.append((waiter.completion, result))
            }
            return answers
        }
        for (completion, result) in answers { completion(result) }
    }
}

extension FakeService.State {
    fileprivate func position(_ revision: UInt64) -> ChangePosition {
        ChangePosition(cluster: ClusterID(high: 1, low: 2), revisions: [revision])
    }

    fileprivate var changeStatus: ChangeStatus {
        var status = ChangeStatus(retention: changes.retention?.report)
        guard changes.retention != nil else { return status }
        status.keptBytes = UInt64(changes.events.reduce(0) { $0 + $1.key.count })
        status.oldestTime = changes.events.first?.time
        (status.oldest, status.newest) = (position(changes.floor).text, position(revision).text)
        status.watches = changes.waiters.count
        return status
    }

    fileprivate mutating func recordChanges() {
        guard changes.retention != nil else { return }
        let written = rows.filter { changes.seen[$0.key]?.version != $0.value.version }
        for (key, row) in written.sorted(by: { $0.value.version < $1.value.version }) { record(key, row) }
        for key in changes.seen.keys.filter({ rows[$0] == nil }).sorted(by: { $0.lexicographicallyPrecedes($1) }) {
            record(key, nil)
        }
        changes.seen = rows
    }

    private mutating func record(_ key: [UInt8], _ row: FakeService.Stored?) {
        if row == nil, revision == changes.events.last?.revision ?? changes.floor { revision += 1 }
        let event = ChangeEvent(
            shard: ShardID(0),
            revision: row?.version ?? revision,
            database: Database(of: key),
            key: Array(Database.name(of: key)),
            kind: row == nil ? .del : .set,
            type: row?.kind.type,
            time: now
        )
        changes.events.append(event)
    }

    fileprivate func page(for query: ChangeQuery) -> Result<ChangePage, ChangeFailure> {
        var after = changes.floor
        do throws(ServiceError) {
            if let error { throw error }
            try query.check()
            guard changes.retention != nil else { throw .changesOff }
            if case .after(let start) = query.start {
                try start.check(isOf: ClusterID(high: 1, low: 2), initialShardCount: 1)
                after = start.revisions[0]
            }
            guard after <= revision else { throw .futurePosition }
        } catch {
            return .failure(ChangeFailure(error))
        }
        guard after >= changes.floor else { return .failure(.compacted(oldest: position(changes.floor))) }
        let matching = changes.events.filter { $0.revision > after && query.filter.matches($0) }
        let events = matching.prefix(max(1, query.limit)).map { query.wantsValues ? withValue($0) : $0 }
        let hasMore = matching.count > events.count
        let through = hasMore ? events[events.count - 1].revision : revision
        return .success(ChangePage(events: events, position: position(through), hasMore: hasMore))
    }

    private func withValue(_ event: ChangeEvent) -> ChangeEvent {
        guard !event.isRemoval, event.value == nil, event.omittedValueBytes == 0 else { return event }
        var event = event
        if let row = rows[event.database.stored(event.key)], row.version == event.revision {
            (event.value, event.expiresAt) = (row.kind.type == .string ? row.value : nil, row.expiresAt)
        } else {
            event.isSuperseded = true
        }
        return event
    }
}
