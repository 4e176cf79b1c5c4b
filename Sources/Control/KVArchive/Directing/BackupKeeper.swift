import KVBase
import KVObjectStore
import KVRequests
import Logging

/// Audits the destination, deletes what has expired, and writes a backup whenever one is needed.
///
/// One step follows another, so a director never deletes while it uploads.
struct BackupKeeper {
    private static let auditDelaysMs: ClosedRange<UInt64> = 30_000...3_600_000
    /// Spaces the audits so that they list about one page in 15 seconds.
    private static let auditMsPerObject: UInt64 = 15
    private static let auditRetryMs: UInt64 = 5_000
    private static let retryMsMax: UInt64 = 120_000
    /// How many attempts, one second apart, may fail because a shard is moving before the failure is reported.
    ///
    /// Dividing a group takes about half a minute, and no snapshot can be taken meanwhile.
    private static let quietAttemptsMax = 60

    private let director: Director
    private var uploader: BackupUploader
    /// A backup whose files are stored, but which is not restorable until more of the log has been shipped.
    private var uploaded: (stamp: Stamp, record: BackupRecord)?
    private var auditDueMs: UInt64 = 0
    private var backupAllowedMs: UInt64 = 0
    /// The number of failed or useless backups since an audit last found that no backup was needed; it sets the
    /// backoff.
    private var attemptCount: UInt64 = 0
    private var quietCount = 0
    private var host: ArchiveHost { director.host }

    init(_ director: Director) { (self.director, uploader) = (director, BackupUploader(director)) }

    mutating func step() async {
        guard director.ledger.withLock({ $0.hasResumed && $0.report.conflict == nil }) else { return }
        await commit()
        guard cause != nil || host.steadyMs >= auditDueMs || director.ledger.withLock({ $0.wantsAudit }),
            let survey = await audit(), survey.fork == nil
        else { return }
        do {
            if try await Retention(director, survey, protecting: uploaded?.record.base).apply() {
                director.ledger.withLock { $0.wantsAudit = true }
            }
            director.note(.retention, nil)
        } catch { director.note(.retention, error) }
        if let cause {
            await backUp(because: cause, survey)
        } else if director.ledger.withLock({ [host] in $0.cause(nowMs: host.clock.wallMilliseconds) }) == nil {
            attemptCount = 0
            director.note(.backup, nil)
        }
    }

    /// Why a backup must start now, if it can.
    private var cause: BackupRecord.Cause? {
        guard uploaded == nil, host.steadyMs >= backupAllowedMs else { return nil }
        let nowMs = host.clock.wallMilliseconds
        return director.ledger.withLock { $0.base == nil ? nil : $0.cause(nowMs: nowMs) }
    }

    private mutating func audit() async -> Survey? {
        let head = director.ledger.withLock { $0.beginAudit() }
        var survey: Survey?
        do {
            let store = try await director.store()
            let found = try await Survey(store, through: head, flaws: try await flaws(in: store))
            let delay = UInt64(found.objectCount) * Self.auditMsPerObject
            auditDueMs = host.steadyMs + min(max(delay, Self.auditDelaysMs.lowerBound), Self.auditDelaysMs.upperBound)
            survey = found
            director.note(.audit, nil)
        } catch {
            auditDueMs = host.steadyMs + Self.auditRetryMs
            backupAllowedMs = max(backupAllowedMs, auditDueMs)
            director.note(.audit, error)
        }
        let (isWriting, nowMs) = (uploaded != nil, host.clock.wallMilliseconds)
        let newProblems = director.ledger.withLock { [survey] ledger in
            let known = ledger.report.problems
            ledger.endAudit(survey, nowMs: nowMs)
            // A finished backup is shown as running until the timeline has it.
            if !isWriting { ledger.endBackup() }
            return ledger.report.problems.filter { !known.contains($0) }
        }
        for problem in newProblems {
            host.log.warning("the destination of backups has lost an object", metadata: ["problem": "\(problem)"])
        }
        return survey
    }

    /// Tries the unreadable objects again.
    private func flaws(in store: any ObjectStore) async throws -> ObjectFlaws {
        var flaws = ObjectFlaws(triesArchived: true)
        for name in director.ledger.withLock({ $0.unreadable }) {
            if try await store.isUnreadable(name) {
                flaws.known[name.description] = .unreadable
            } else {
                director.ledger.withLock { $0.note(name, isReadable: true) }
            }
        }
        return flaws
    }

    private mutating func backUp(because cause: BackupRecord.Cause, _ survey: Survey) async {
        guard let base = director.ledger.withLock({ $0.beginBackup(cause.reason) }) else { return }
        do {
            uploaded = try await uploader.upload(because: cause, from: base, survey)
            quietCount = 0
            director.ledger.withLock { $0.wantsRound = true }
        } catch let failure as JobFailure where failure.cause.code == .moving && quietCount < Self.quietAttemptsMax {
            (quietCount, backupAllowedMs) = (quietCount + 1, host.steadyMs + 1_000)
            director.ledger.withLock { $0.endBackup() }
        } catch { abandon(error) }
    }

    /// Writes the backup's record once the log has made the backup restorable.
    private mutating func commit() async {
        guard let stamp = uploaded?.stamp, var record = uploaded?.record else { return }
        let (draft, reachedMs) = director.ledger.withLock { ($0.draft, $0.reachedMs) }
        guard draft != .broken else { return abandon(nil) }
        guard case .sealed(let first, let fromMs) = draft else { return }
        (record.first, record.fromMs) = (first, max(fromMs, record.fromMs))
        guard reachedMs >= record.fromMs else { return }
        do {
            let store = try await director.store()
            try await director.confirm()
            try await store.store(try record.encoded(), as: .backup, stamp)
            host.log.info("wrote a scheduled backup", metadata: ["reason": "\(record.cause.reason)"])
            director.note(.backup, nil)
            uploaded = nil
            delayNextBackup()
        } catch { abandon(error) }
        director.ledger.withLock { $0.wantsAudit = true }
    }

    /// Gives up the current backup; the next attempt reuses the tables that were already uploaded.
    private mutating func abandon(_ error: (any Error)?) {
        if let error { director.note(.backup, error) }
        uploaded = nil
        director.ledger.withLock { $0.endBackup() }
        delayNextBackup()
    }

    /// Backs off if backups keep failing, or keep turning out to be useless.
    private mutating func delayNextBackup() {
        backupAllowedMs = host.steadyMs + min(500 << min(attemptCount, 10), Self.retryMsMax)
        attemptCount += 1
    }
}
