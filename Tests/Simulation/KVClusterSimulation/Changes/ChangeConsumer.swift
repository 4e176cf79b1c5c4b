import KVBase
import KVNode
import KVRequests
import KVSimulation

/// A client that keeps a copy of some keys by listing them and then following their changes.
///
/// After a `compacted` error, the consumer lists the keys again. Every request goes to a random node. At random, the
/// consumer also drops a page, cancels a wait, or takes a pause.
// SENDABLE: the simulator runs in one thread.
final class ChangeConsumer: @unchecked Sendable {
    let filter: ChangeFilter
    /// The consumer's copy of the rows, indexed by stored key.
    private(set) var copy: [[UInt8]: ScanPage.Row] = [:]
    private(set) var stretches: [ChangeLedger.Stretch] = []
    /// If set, the consumer only catches up, and then stops.
    var isFinishing = false
    private(set) var isFinished = false
    private unowned let workload: ChangeWorkload

    private var random: SeededRandomness { workload.caller.random }

    init(_ filter: ChangeFilter, in workload: ChangeWorkload) { (self.filter, self.workload) = (filter, workload) }

    func list() {
        let earlier = workload.ledger.writes
        workload.caller.ask { [workload] node, done in
            node.listingPosition(.linearizable, completion: workload.learningRanges(from: node, done))
        } then: { [self] (result: Result<ChangePosition?, ServiceError>?) in
            guard let position = try? result?.get() else { return rest(then: list) }
            let refined = workload.ledger.refined(position)
            if let write = earlier.first(where: { $0.version > refined[workload.ledger.shard(of: $0.key)] }) {
                workload.caller.report(
                    "now is after every acknowledged write",
                    "\(position.revisions) is before \(write)"
                )
            }
            workload.list { [self] rows in
                copy = rows.filter { filter.matches(stored: $0.key) }
                stretches.append(ChangeLedger.Stretch(start: position, end: position))
                follow()
            }
        }
    }

    /// Restarts a finished consumer, so that it catches up again.
    func finishAgain() {
        isFinished = false
        follow()
    }

    private func follow() {
        guard let position = stretches.last?.end else { return }
        let isLast = isFinishing
        let query = ChangeQuery(
            filter,
            from: .after(position),
            limit: [1, 5, 1_000, 1_000][random.below(4)],
            waitMilliseconds: isLast ? 0 : [0, 30, 400, 3_000][random.below(4)]
        )
        let endsAfter = random.chance(0.1) ? UInt64(random.below(50_000_000)) : nil
        workload.caller.ask { [workload, world = workload.caller.cluster.world] node, done in
            let wait = node.changes(query, completion: workload.learningRanges(from: node, done))
            if let endsAfter, !isLast { world.after(endsAfter) { wait.end() } }
        } then: { [self] (result: Result<ChangePage, ChangeFailure>?) in
            switch result {
            case .success(let page):
                if random.chance(0.05) { workload.count(.dropped) } else { take(page, after: position) }
                isFinished = isLast && !page.hasMore && page.events.isEmpty && stretches.last?.end == page.position
                if !isFinished { rest(then: follow) }
            case .failure(let failure) where failure.error.code == .compacted:
                workload.count(.compacted)
                list()
            case .failure(let failure):
                workload.count(failure.error.code == .changesOff ? .off : .failed)
                if failure.error.code == .badPosition {
                    workload.caller.report("positions stay valid", "\(failure.error)")
                }
                workload.caller.judge(failure.error, mayBeInvalid: false)
                rest(then: follow)
            case nil: follow()
            }
        }
    }

    private func take(_ page: ChangePage, after position: ChangePosition) {
        let start = workload.ledger.refined(position)
        var passed = start
        for event in page.events {
            let shards = workload.ledger.shards(of: event)
            let isInOrder = shards.allSatisfy {
                event.revision > passed[$0] || (event.kind == .flush && event.revision > start[$0])
            }
            if !isInOrder || !filter.matches(event) {
                workload.caller.report("changes are told in order", "\(event) follows \(passed.revisions)")
            }
            for shard in shards { passed[shard] = event.revision }
            stretches[stretches.count - 1].events[event.database.stored(event.key), default: [:]][event.revision] =
                event
            apply(event)
        }
        if zip(workload.ledger.refined(page.position).revisions, passed.revisions).contains(where: { $0 < $1 }) {
            workload.caller.report(
                "changes are told in order",
                "\(page.position.revisions) follows \(passed.revisions)"
            )
        }
        if page.events.isEmpty, page.position != position { workload.count(.progress) }
        stretches[stretches.count - 1].end = page.position
    }

    private func apply(_ event: ChangeEvent) {
        workload.count(event.isSuperseded ? .superseded : event.kind == .flush ? .flush : .event)
        if let slots = event.slots {
            copy = copy.filter {
                Database(of: $0.key) != event.database || !slots.contains(Int(Slot(key: $0.key).rawValue))
            }
            return
        }
        let key = event.database.stored(event.key)
        copy[key] = event.type.map {
            ScanPage.Row(
                key: key,
                value: event.value ?? [],
                version: event.revision,
                expiresAt: event.expiresAt,
                type: $0
            )
        }
    }

    /// Pauses briefly, or sometimes for so long that the history is trimmed past the consumer's position.
    private func rest(then next: @escaping () -> Void) {
        let longest = !isFinishing && random.chance(0.02) ? 3_000_000_000 : 20_000_000
        workload.caller.cluster.world.after(UInt64(random.below(longest))) { next() }
    }
}
