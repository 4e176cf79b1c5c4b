package import KVBase

/// Applies the commands that one log entry has for a keyspace.
///
/// The outcome depends only on the commands and the rows. Every replica also runs the reads inside transactions, so
/// that all reach a limit at the same step.
package final class EtcdWriter {
    /// The amount of work, in bytes, after which an entry accepts no further command.
    private static let entryBytesMax = 16 << 20
    /// How far the keyspace's revision jumps past the source store's revision when an import finishes.
    private static let importJump: Int64 = 1_000_000_000

    private let view: EtcdView
    private let rows: StagedEtcdRows
    private let initialState: EtcdState
    private var leaseChanges: [LeaseChange] = []
    private var entryBytes = 0
    /// The rows of a `deleteMany`, which must be written after those of `finish`.
    ///
    /// They are not staged, so no further command can run in this entry.
    package private(set) var deletion: RangeDeletion?

    package init(_ stored: any EtcdRowSource, slot: Slot, plantedBugs: PlantedBugs = []) throws {
        rows = StagedEtcdRows(over: stored, plantedBugs: plantedBugs)
        view = try EtcdView(rows, slot: slot, plantedBugs: plantedBugs)
        view.isApplying = true
        initialState = view.state
    }

    /// Whether further commands must wait for another entry.
    package var isFull: Bool { entryBytes >= Self.entryBytesMax || deletion != nil }

    /// Stages a command's changes, or none if the result is a refusal.
    ///
    /// - Throws: the errors of the row source, or a `DecodingError`. The writer must then be discarded.
    package func apply(_ command: EtcdCommand) throws -> EtcdResult {
        let (state, writeCount, leaseCount) = (view.state, rows.writes.count, leaseChanges.count)
        var result = EtcdResult()
        view.workBytes = 0
        do {
            result.message = try perform(command)
        } catch let refusal as EtcdRefusal {
            (result.refusal, view.state) = (refusal, state)
            rows.rollBack(toCount: writeCount)
            leaseChanges.removeSubrange(leaseCount...)
        }
        entryBytes += view.workBytes
        (result.revision, result.compacted) = (view.state.revision, view.state.compacted)
        return result
    }

    /// Returns the rows to write, or nil if nothing has changed.
    ///
    /// If `isCleared` is true, the caller must first delete all of the keyspace's rows.
    package func finish() -> (isCleared: Bool, writes: [EtcdRowWrite], news: EtcdNews)? {
        guard view.state != initialState || !rows.writes.isEmpty || rows.isCleared else { return nil }
        rows.write(view.format.state, view.state.encoded)
        return (rows.isCleared, rows.lastWrites, EtcdNews(state: view.state, leases: leaseChanges))
    }

    private func perform(_ command: EtcdCommand) throws -> [UInt8] {
        switch command {
        case .importing(let id, let step): try run(step, ofImport: id)
        case _ where view.state.isImporting: throw EtcdRefusal.importRunning
        case .step(let step):
            let before = view.state.revision
            defer { if view.plantedBugs.contains(.emptyWriteTakesRevision) { view.state.revision = before + 1 } }
            return try StepRun(view: view, editor: KeyEditor(view, rows)).run(step)
        case .compact(let revision, _):
            if revision == view.state.compacted { throw EtcdRefusal.compacted }
            try view.state.checkIsReadable(revision)
            view.state.compacted = revision
        case .grant(let id, let seconds): return try grant(id, seconds: seconds)
        case .renew(let id): return renew(id, try view.lease(id))
        case .revoke(let id): try revoke(id)
        case .expire(let id, let renewal):
            if try view.lease(id)?.renewal == renewal || view.plantedBugs.contains(.expiresRenewedLease) {
                try revoke(id)
            }
        case .collect(let garbage): garbage.remove(from: rows, view)
        case .deleteMany(let keys, let bytesMax):
            let found = try RangeDeletion(of: keys, bytesMax: bytesMax, view, rows)
            if found.count > 0 { deletion = found }
            var message: [UInt8] = []
            message.append(field: 2, found.count)
            return message
        case .timeToLive, .leases, .state, .events: throw DecodingError.misplacedCommand
        }
        return []
    }

    // MARK: Leases

    private func grant(_ id: Int64, seconds: Int64) throws -> [UInt8] {
        guard id != 0 else { throw EtcdRefusal.leaseNotFound }
        guard seconds <= EtcdLimits.leaseSeconds.upperBound else { throw EtcdRefusal.leaseTooLong }
        guard try view.lease(id) == nil else { throw EtcdRefusal.leaseExists }
        guard view.state.leaseCount < EtcdLimits.leasesMax else { throw EtcdRefusal.tooManyLeases }
        view.state.leaseCount += 1
        return renew(id, EtcdLease(seconds: max(seconds, EtcdLimits.leaseSeconds.lowerBound)))
    }

    /// Restarts a lease's TTL; the response for an unknown lease has no TTL.
    @discardableResult
    private func renew(_ id: Int64, _ lease: EtcdLease?) -> [UInt8] {
        var message: [UInt8] = []
        message.append(field: 2, id)
        guard var lease else { return message }
        view.state.lastRenewal += 1
        lease.renewal = view.state.lastRenewal
        rows.write(view.format.lease(id), lease.encoded)
        leaseChanges.append(.renewed(id, lease))
        message.append(field: 3, lease.seconds)
        return message
    }

    /// Deletes a lease and its keys; the size limits of a lease ensure that this fits the limits of a transaction.
    private func revoke(_ id: Int64) throws {
        guard let lease = try view.lease(id) else { throw EtcdRefusal.leaseNotFound }
        let editor = KeyEditor(view, rows)
        for key in lease.keyCount > 0 ? try view.keys(ofLease: id) : [] {
            try view.charge(2 * key.count)
            if let head = try view.head(of: key) { try editor.delete(key, head) }
        }
        rows.write(view.format.lease(id), nil)
        view.state.leaseCount -= 1
        leaseChanges.append(.ended(id))
    }

    // MARK: Importing

    private func run(_ step: EtcdImportStep, ofImport id: Int64) throws {
        let state = view.state
        let isOwn = id != 0 && id == state.importID
        // A restore or recovery skips its revision jump while an import is unfinished, so make up for that here.
        let revisionMin = max(state.revision, rows.firstRevision)
        switch step {
        case .begin where isOwn, .finish where isOwn && !state.isImporting, .cancel where !state.isImporting: break
        case .begin, .cancel:
            guard state.isImporting || state.isUnused else { throw EtcdRefusal.keyspaceInUse }
            rows.clear()
            leaseChanges.append(.allEnded)
            view.state = EtcdState(unusedAt: revisionMin)
            view.state.lastRenewal = state.lastRenewal
            if step == .begin { (view.state.importID, view.state.isImporting) = (id, true) }
        case _ where !isOwn || !state.isImporting: throw EtcdRefusal.importReplaced
        case .add(let leases, let keys):
            for lease in leases where try view.lease(lease.id) == nil {
                _ = try grant(lease.id, seconds: lease.seconds)
            }
            for key in keys where try view.head(of: key.put.key) == nil { try add(key) }
        case .finish(let revision, let keyCount):
            guard keyCount == state.keyCount, EtcdLimits.importedNumbers.contains(revision),
                revision >= state.collected.revision
            else { throw EtcdRefusal.importInconsistent }
            view.state.jump(to: max(revision, revisionMin) + Self.importJump)
            (view.state.collected, view.state.isImporting) = (EtcdPlace(view.state.revision), false)
            // Renew all leases, because clients could not renew them during the import.
            for (id, lease) in try view.leases() { renew(id, lease) }
        }
    }

    private func add(_ key: EtcdImportStep.Key) throws {
        guard [key.createRevision, key.modRevision, key.version].allSatisfy(EtcdLimits.importedNumbers.contains),
            let position = UInt32(exactly: view.state.keyCount)
        else { throw EtcdRefusal.importInconsistent }
        let place = EtcdPlace(key.modRevision, position)
        var head = EtcdHead(place: place, createRevision: key.createRevision, version: key.version)
        (head.lease, head.valueBytes) = (key.put.lease, key.put.value.count)
        try KeyEditor(view, rows).stage(EtcdChange(key: key.put.key, head: head), key.put.value[...], at: place)
        view.state.collected = max(view.state.collected, place)
    }
}
