package import KVAdminModel
import KVBackup
import KVBase
import KVObjectStore
package import KVRequests
import KVService
import Logging
import Synchronization

/// A node's part in the scheduled backups (docs/operations/backup.md).
///
/// Every node does jobs, answers operators and judges the backups' health. The leader of group 0 also directs.
package final class ArchiveService: BackupScheduling {
    private static let tick = Duration.milliseconds(500)
    private static let reportInterval = Duration.seconds(3)
    private static let reportPatience = Duration.seconds(2)

    /// How often a standby node tries the destination after a success, and after a failure.
    private static let probeIntervalsMs: (fit: UInt64, unfit: UInt64) = (600_000, 5_000)

    private struct State {
        var record: ScheduleRecord?
        var directing: (director: Director, task: Task<Void, Never>)?
        /// The newest report that this node has seen.
        var report: DirectorReport?
        /// The node that answered the latest request for a report.
        var reporter: String?
        /// Why this standby node could not write to the destination after a switch of sites.
        var unfitness: String?
    }

    private let host: ArchiveHost
    private let executor: (any TaskExecutor)?
    private let worker: ArchiveWorker
    private let startMs: UInt64
    private let state = Mutex(State())

    /// Starts to follow the schedule and to answer jobs; all work runs on `executor`.
    package init(_ host: ArchiveHost, on executor: (any TaskExecutor)?) {
        (self.host, self.executor, worker, startMs) = (host, executor, ArchiveWorker(host), host.clock.wallMilliseconds)
        host.cluster.observe(record: ArchiveFormat.recordName) { [weak self] in self?.follow($0) }
        host.cluster.serve(ArchiveFormat.serviceName) { [weak self] question, _, completion in
            Task(executorPreference: executor) { [self] in
                completion(await self?.serve(question) ?? .failure(ServiceError(.unavailable, "the node is stopping")))
            }
        }
    }

    /// Directs the scheduled backups whenever this node leads group 0, until the task is cancelled.
    ///
    /// Calls `alarm` when the text of the backup alarm changes, with nil if the alarm has ended.
    package func run(alarm: @escaping @Sendable (String?) -> Void) async {
        await withDiscardingTaskGroup { tasks in
            tasks.addTask(executorPreference: executor) { [self] in
                while await host.pause(Self.reportInterval) { await fetchReport() }
            }
            tasks.addTask(executorPreference: executor) { [self] in await probeFromStandby() }
            tasks.addTask(executorPreference: executor) { [self] in
                var shown: String?
                repeat {
                    let status = state.withLock { $0.record == nil } ? nil : await host.status()
                    direct(in: status?.directingTerm)
                    let text = status?.isRemoved == false ? health.status.alarm ?? state.withLock { $0.unfitness } : nil
                    if text != shown { alarm(text) }
                    shown = text
                } while await host.pause(Self.tick)
                direct(in: nil)
            }
        }
    }

    /// A standby node gets no jobs, so it would otherwise notice a missing key or mount only once it is needed.
    private func probeFromStandby() async {
        var last: (claim: Claim, dueMs: UInt64)?
        while await host.pause(Self.tick) {
            guard let claim = state.withLock({ $0.record?.claim }), case let status = await host.status(),
                status.standbyNodes.contains(status.node)
            else {
                last = nil
                state.withLock { $0.unfitness = nil }
                continue
            }
            guard last?.claim != claim || host.clock.wallMilliseconds >= last?.dueMs ?? 0 else { continue }
            var problem: String?
            do { _ = try await perform(.probe(claim: claim)) } catch {
                problem = "\(BackupScheduleStatus.unfitStandbyText): \(error.text)"
            }
            state.withLock { [problem] in $0.unfitness = problem }
            let interval = problem == nil ? Self.probeIntervalsMs.fit : Self.probeIntervalsMs.unfit
            last = (claim, host.clock.wallMilliseconds + interval)
        }
    }

    /// The health by this node's latest knowledge.
    package var health: BackupHealth {
        let (record, report, reporter) = state.withLock { ($0.record, $0.report, $0.reporter) }
        guard let record else { return BackupHealth() }
        return BackupHealth(record, report, director: reporter, nowMs: host.clock.wallMilliseconds, startMs: startMs)
    }

    package var hasSchedule: Bool { state.withLock { $0.record != nil } }

    /// The bytes that this node has written to destinations.
    package var uploadedBytes: UInt64 { worker.uploadedBytes }

    // MARK: Operators

    package func status() async -> BackupScheduleStatus {
        await fetchReport()
        return health.status
    }

    package func setSchedule(
        _ schedule: BackupSchedule?,
        mayDropEncryption: Bool = false
    ) async throws(ServiceError) -> BackupScheduleStatus {
        let editor = ScheduleEditor(host: host)
        do {
            if let schedule {
                try await editor.set(schedule, mayDropEncryption: mayDropEncryption)
            } else {
                try await editor.turnOff()
            }
        } catch { throw error as? ServiceError ?? ServiceError(.conflict, error.text) }
        return await status()
    }

    package func requestBackup(isFull: Bool) async throws(ServiceError) -> BackupScheduleStatus {
        do { try await ScheduleEditor(host: host).requestBackup(isFull: isFull) } catch {
            throw ServiceError(job: error)
        }
        return await status()
    }

    // MARK: Directing

    private func follow(_ bytes: [UInt8]) {
        var record: ScheduleRecord?
        do { record = bytes.isEmpty ? nil : try ScheduleRecord(decoding: bytes, "the schedule") } catch {
            host.log.error("this node takes no part in scheduled backups", metadata: ["error": "\(error)"])
        }
        let (hasMoved, director) = state.withLock { [record] state in
            let hasMoved = state.record?.claim.owner != record?.claim.owner
            state.record = record
            if hasMoved { (state.report, state.reporter) = (nil, nil) }
            return (hasMoved, state.directing?.director)
        }
        if hasMoved { worker.release() }
        if let record, record.claim == director?.claim { director?.ledger.withLock { $0.record = record } }
    }

    /// Makes sure that the director for this term and the current destination is running, and no other.
    private func direct(in term: UInt64?) {
        let ended = state.withLock { state -> Task<Void, Never>? in
            let old = state.directing
            guard old?.director.term != term || old?.director.claim != state.record?.claim else { return nil }
            if let report = old?.director.ledger.withLock({ $0.report }) { Self.keep(report, in: &state) }
            state.directing = nil
            if let term, let record = state.record {
                let director = Director(host, record, term: term, inheriting: state.report)
                state.directing = (director, Task(executorPreference: executor) { await director.run() })
            }
            return old?.task
        }
        ended?.cancel()
    }

    private func fetchReport() async {
        guard state.withLock({ $0.record != nil }) else { return }
        let leader = await host.status().controller?.leader
        var report: DirectorReport?
        // If the director does not answer, the old report stays, and its age eventually raises the alarm.
        if let leader {
            report = try? await host.within(Self.reportPatience) { [host] in try await host.call(.report, on: leader) }
        }
        state.withLock { [report] state in
            state.reporter = report == nil ? nil : leader
            if let report { Self.keep(report, in: &state) }
        }
    }

    private static func keep(_ report: DirectorReport, in state: inout State) {
        guard report.owner == state.record?.claim.owner, report.term >= state.report?.term ?? 0 else { return }
        // A restarted director cannot audit while the destination is down, so it may know less than this node. Keep the
        // audited report, and take only the failures.
        guard report.isAudited || state.report?.isAudited != true else {
            state.report?.failures = report.failures
            if let conflict = report.conflict { state.report?.conflict = conflict }
            return
        }
        state.report = report
    }

    // MARK: Jobs

    private func serve(_ question: [UInt8]) async -> Result<[UInt8], ServiceError> {
        do { return .success(try await perform(try ArchiveJob(decoding: question, "the job")).encoded()) } catch {
            return .failure(ServiceError(job: error))
        }
    }

    private func perform(_ job: ArchiveJob) async throws -> any Document {
        switch job {
        case .probe(let claim):
            try await ScheduleEditor(host: host).patiently(claim.destination) { [worker] in
                try await worker.probe(claim)
            }
        case .ship(let claim, let round, let reads): return try await worker.ship(reads, as: round, to: claim)
        case .capture(let backup, let groups): return try await worker.capture(groups, for: backup)
        case .upload(let claim, let backup, let file, let rate):
            return try await worker.upload(file, for: backup, to: claim, bytesPerSecond: rate)
        case .release(let snapshot): worker.release(snapshot)
        case .report:
            guard let director = state.withLock({ $0.directing?.director }) else {
                throw ServiceError(.notLeader, "this node does not direct the backups")
            }
            return director.ledger.withLock { $0.report }
        }
        return Done()
    }
}

extension ServiceError {
    fileprivate init(job error: any Error) {
        let code: Code = (error as? ObjectStoreError)?.kind == .full ? .diskFull : .conflict
        self = error as? ServiceError ?? ServiceError(code, error.text)
    }
}
