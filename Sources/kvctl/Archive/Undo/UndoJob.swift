import KVBackup
import KVBase
import KVClient
import KVController
import KVEnvironment
import KVPosix

/// Prepares an undo, runs it, and reports on it.
struct UndoJob {
    private let command: UndoCommand
    private let request: UndoRequest
    private let session: Session
    private let path: String
    private var client: KVClient { session.client }

    init(_ command: UndoCommand, _ request: UndoRequest, _ session: Session) {
        (self.command, self.request, self.session) = (command, request, session)
        path = WorkFolder.resolved(command.workDir ?? (request.isPreview ? "kv-undo-preview" : "kv-undo"))
    }

    func run() async throws {
        let clock = try await ClusterClock(asking: client)
        let status = try await backupStatus()
        let source = try await UndoSource(command.backup, command.scheduled, schedule: status?.schedule)
        let isScheduled = status?.schedule?.destination == source.location
        let cluster = await client.clusterID()
        let isOwn = try await checkOrigin(of: source, cluster, isScheduled: isScheduled)
        let outside = source.location.hasPrefix("/") ? source.location : nil
        let folder = try WorkFolder(path, flag: "--work-dir", outside: outside)
        defer { folder.unlock() }
        let earlier = try earlierLedger(request.identity(source: source.location), cluster)
        var ledger: UndoLedger
        do {
            if let earlier {
                if request.replaces {
                    try confirm(
                        "This erases what was written to the remaining keys, and to up to \(UndoLedger.batchKeysMax) keys"
                            + " that the interrupted run may have replaced already."
                    )
                }
                ledger = earlier
            } else {
                ledger = try await begin(source, cluster, nowMs: clock.nowMs)
                // If the status is hidden from this user, the backups may still be growing.
                if let timeMs = ledger.timeMs, isOwn, request.time != .end, isScheduled || status == nil {
                    try await awaitUpload(through: timeMs + request.marginMs, source, asksCluster: isScheduled)
                }
                try folder.removeDownload()
            }
            if request.isPreview { try folder.save(Nothing()) } else { try folder.save(ledger) }
        } catch {
            if earlier == nil { try? discard(folder) }
            throw error
        }
        try await copy(source, ledger, folder, clock)
    }

    // MARK: Preparing

    /// Nil if the user may not read the status, and has named the backups.
    private func backupStatus() async throws -> BackupScheduleStatus? {
        do { return try await client.backupStatus() } catch {
            guard error.isAboutLogin else { throw error }
            guard command.backup == nil else { return nil }
            throw CtlFailure(error).adding("reading the schedule needs the right to back up, or name the destination")
        }
    }

    /// Refuses the backups of an unrelated cluster, and returns whether they may be this cluster's.
    private func checkOrigin(of source: UndoSource, _ target: String?, isScheduled: Bool) async throws -> Bool {
        let owner = try await source.cluster()
        let origin = BackupOrigin(backups: owner, target: target, isScheduled: isScheduled)
        let fact = "\(source.location) has the backups of cluster \(owner ?? ""), and this is cluster \(target ?? "")"
        switch origin {
        case .own: break
        case .unknown: tell("warning: cannot read the cluster's id, so the backups may be another cluster's")
        case .foreign where !command.otherCluster && !request.isPreview:
            throw CtlFailure.badRequest(
                "\(fact); check the addresses, or pass --other-cluster, for example if this cluster was restored from them"
            )
        case .foreign: tell(fact)
        case .predecessor: tell("\(fact), which was recovered from that cluster")
        case .possiblePredecessor:
            tell("\(fact), whose schedule names that destination")
            if !command.otherCluster { try confirm("Copy keys from the backups of that cluster?") }
        }
        return origin == .own || origin == .unknown
    }

    /// Refuses a time at which the cluster that made the backups had already parted from this one.
    private func checkSharedHistory(of source: UndoSource, _ target: String?, at timeMs: UInt64?) async throws {
        guard let timeMs, let own = target.flatMap({ ClusterID($0) }),
            let old = try await source.cluster().flatMap({ ClusterID($0) }),
            own.descends(from: old)
        else { return }
        let risk = "later backups may have writes that only the abandoned site had"
        guard let untilMs = own.sharedUntilMs, timeMs > untilMs else {
            if own.sharedUntilMs == nil || !own.isChild(of: old) {
                tell("warning: choose a time before the recovery, because \(risk)")
            }
            return
        }
        let fact = "this cluster has the history of those backups only until \(backupTimeText(untilMs)), and \(risk)"
        guard command.otherCluster || request.isPreview else {
            throw CtlFailure.badRequest("\(fact); choose an earlier time, or pass --other-cluster to copy such writes")
        }
        tell("warning: \(fact)")
    }

    private func earlierLedger(_ identity: [String], _ cluster: String?) throws -> UndoLedger? {
        guard var ledger = WorkFolder.note(UndoLedger.self, in: path) else { return nil }
        switch ledger.succession(by: request.isPreview ? [] : identity, into: cluster) {
        case .replace: return nil
        case .refuse:
            throw CtlFailure.badRequest(
                "\(path) has an unfinished undo with other options; repeat that command, choose another --work-dir, or"
                    + " delete the folder"
            )
        case .resume:
            let time = ledger.timeMs.map { " to \(backupTimeText($0))" } ?? ""
            tell("resuming the undo\(time) in \(path); to start again instead, delete that folder")
            ledger.resume()
            return ledger
        }
    }

    private func begin(_ source: UndoSource, _ cluster: String?, nowMs: UInt64) async throws -> UndoLedger {
        var timeMs = try request.time.resolved(nowMs: nowMs)
        if timeMs == nil { timeMs = try await source.latestMs() }
        try await checkSharedHistory(of: source, cluster, at: timeMs)
        if request.replaces {
            let time = timeMs.map(backupTimeText) ?? "the backup"
            try confirm("This erases what was written to the selected keys since \(time).")
        }
        let id = String(hexadecimal(.random(in: 0 ... .max)).suffix(8))
        return UndoLedger(request: request.identity(source: source.location), cluster: cluster, id: id, timeMs: timeMs)
    }

    /// Waits until the cluster has uploaded its log through a time, unless that cannot happen.
    private func awaitUpload(through timeMs: UInt64, _ source: UndoSource, asksCluster: Bool) async throws {
        guard case .scheduled(_, let reader) = source else { return }
        let deadline = ContinuousClock.now + command.giveUpAfter.duration
        for attempt in 0... {
            let reach: UploadReach
            var cause = ""
            // Listing a large destination takes long, so prefer the cluster's answer.
            if asksCluster, case let status = try await client.backupStatus(), !status.spans.isEmpty {
                reach = UploadReach(spans: status.spans, gaps: status.gaps)
                if let error = status.lastError, !error.resolved { cause = " (\(error.message))" }
            } else {
                let contents = try await reader.contents()
                reach = UploadReach(spans: contents.spans, gaps: contents.gaps)
            }
            guard reach.isWorthWaiting(for: timeMs) else { return }
            guard ContinuousClock.now < deadline else {
                throw CtlFailure(
                    .error,
                    "timeout",
                    "the log is uploaded only through \(backupTimeText(reach.untilMs ?? 0))\(cause), so nothing was"
                        + " changed; see 'kvctl snapshot status' and try again, or give that time with --at"
                )
            }
            if attempt == 0 { tell("waiting until the cluster has uploaded its log through \(backupTimeText(timeMs))") }
            try await Task.sleep(for: .milliseconds(asksCluster ? 250 : 2_000))
        }
    }

    private func confirm(_ question: String) throws {
        if !command.yes, !request.isPreview { try Confirmation.require(question) }
    }

    private func tell(_ remark: String) { write("kvctl: \(remark)\n", to: .standardError) }

    // MARK: Copying

    private func copy(
        _ source: UndoSource,
        _ ledger: UndoLedger,
        _ folder: WorkFolder,
        _ clock: ClusterClock
    ) async throws {
        let configuration = session.patientConfiguration(command.global, giveUpAfter: command.giveUpAfter)
        let patient = KVClient(configuration)
        let outcome = await onOwnThread { [request] in
            UndoRun(request, ledger, in: folder, writingWith: patient, clock).run(from: source)
        }
        await patient.shutdown()
        let list = KeyList.path(of: ledger, in: folder)
        var report = try UndoReport(request, source: source.location, outcome, list: list)
        if request.isPreview, outcome.error == nil {
            let findings = await ClusterRoom(asking: session).judge(outcome.demands)
            report.warnings += findings.obstacles + findings.notes
        }
        // An undo that has not begun has nothing to resume but its download, which a wrong request does not need.
        let isWrong = (outcome.error as? BackupError)?.kind == .usage && !outcome.ledger.hasBegun
        let isOver = outcome.error == nil || request.isPreview || isWrong
        let stop = outcome.error.map { Self.explained($0, resumesIn: isOver ? nil : path) }
        defer {
            if isOver {
                // The keys are copied, so a folder that cannot be deleted is no failure.
                if report.listFile == nil { try? PosixFileSystem().remove(list) }
                try? discard(folder)
            }
        }
        try report.show(stoppedBy: stop)
    }

    private func discard(_ folder: WorkFolder) throws {
        // Drop the ledger first, so that no run resumes with a half-deleted download.
        try folder.save(Nothing())
        try folder.removeDownload()
        try folder.removeIfEmpty()
    }

    /// Says why an undo has stopped, and how to continue.
    static func explained(_ error: any Error, resumesIn path: String?) -> CtlFailure {
        var failure = CtlFailure(error)
        let words = failure.message.split { !$0.isLetter }
        if error is ClientError, words.contains("OOM") || words.contains("DISKFULL") {
            failure = CtlFailure(.partial, "full", "the cluster is full: \(failure.message)").adding("make room")
        } else if error is ClientError, failure.exit == .notAuthorised {
            failure = failure.adding(
                "an undo needs the right to read and write the selected keys and those that start with"
                    + " '\(StagedValue.prefix)', with RESTORE among the commands"
            )
        } else if error is FileError || (error as? BackupError)?.kind == .file {
            failure = failure.adding(
                "the work folder needs room for one group and its log: free space, or move the folder and name it with"
                    + " --work-dir"
            )
        }
        guard let path else { return failure }
        let advice = "Run the same command again to resume; until then, \(path) holds unencrypted data"
        return CtlFailure(failure.exit, failure.code, "\(failure.message). \(advice)")
    }
}

extension UndoRequest {
    /// How much of the log is needed on both sides of the time.
    var marginMs: UInt64 { isBeforeFlush ? FlushSearch.toleranceMs : 0 }
}

/// The cluster's time, which decides what has expired and what "ten minutes ago" means.
struct ClusterClock: Sendable {
    private let startMs: UInt64
    private let started = ContinuousClock.now

    /// Uses this host's clock if the user may not run TIME.
    init(asking client: KVClient) async throws {
        var parts: [UInt64] = []
        do {
            let reply = try await client.execute([Array("TIME".utf8)], isRead: true)
            parts = reply.elements.compactMap { UInt64($0.text ?? "") }
        } catch {
            guard case .rejected("NOPERM", _) = error else { throw error }
        }
        startMs = parts.count == 2 ? parts[0] &* 1_000 &+ parts[1] / 1_000 : PosixClock().wallMilliseconds
    }

    var nowMs: UInt64 { startMs + UInt64((.now - started) / .milliseconds(1)) }
}
