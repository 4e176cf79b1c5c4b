import KVArchive
import KVBackup
import KVBase
import KVClient
import KVEnvironment
import KVInspection
import KVPosix
import KVRedisFormat
import KVRestore

/// Reads the selected keys from a backup, and writes them to the cluster in batches.
///
/// Its methods block, so it runs on its own thread.
final class UndoRun {
    struct Outcome: Sendable {
        var ledger: UndoLedger
        /// The time of the copied state; nil if the backup could not be opened.
        var timeMs: UInt64?
        var warnings: [String] = []
        var hasEtcd = false
        /// The data that a preview would add.
        var demands: [Database: ClusterRoom.Demand] = [:]
        var error: (any Error)?
    }

    /// The keys since the ledger's position.
    private struct Batch {
        var values: [UndoValue] = []
        var bytes = 0
        /// Includes the keys that need no write.
        var keyCount = 0
        var counts = UndoLedger.Counts()
        var lines = ""
        var last: [UInt8] = []
    }

    private static let batchBytesMax = 8 << 20
    private static let inFlightMax = 1_024
    /// A key in doubt is compared over HTTP, which needs a connection for each request.
    private static let comparisonsMax = 16

    private let request: UndoRequest
    private let folder: WorkFolder
    private let clock: ClusterClock
    private let target: BlockingTarget
    private let writer: KeyWriter
    private let rules: UndoWriter
    private var outcome: Outcome
    private var batch = Batch()
    private var room: LimitGuard
    private var line = ProgressLine(unit: "keys")
    /// The size of the finished shards.
    private var position: UInt64 = 0

    init(
        _ request: UndoRequest,
        _ ledger: UndoLedger,
        in folder: WorkFolder,
        writingWith client: KVClient,
        _ clock: ClusterClock
    ) {
        (self.request, self.folder, self.clock, outcome) = (request, folder, clock, Outcome(ledger: ledger))
        (target, writer) = (BlockingTarget(client: client), KeyWriter(client, inFlightMax: Self.inFlightMax))
        room = LimitGuard(mayEvict: request.mayEvict)
        rules = UndoWriter(replaces: request.replaces, job: ledger.id, run: ledger.run, clock: clock)
    }

    func run(from source: UndoSource) -> Outcome {
        defer { line.end() }
        var losses: [ArchiveLoss] = []
        while true {
            do {
                try copy(from: source, avoiding: losses)
                return outcome
            } catch let loss as ArchiveLoss where !losses.contains(where: { $0.name == loss.name }) {
                line.tell("warning: \(loss.cause); trying an older backup")
                losses.append(loss)
            } catch {
                outcome.error = (error as? ArchiveLoss)?.cause ?? error
                return outcome
            }
        }
    }

    private func copy(from source: UndoSource, avoiding losses: [ArchiveLoss]) throws {
        let (timeMs, scratch) = (outcome.ledger.timeMs, folder.download + "/shards")
        try PosixFileSystem().removeTree(scratch)
        let list = try KeyList(KeyList.path(of: outcome.ledger, in: folder), keeping: outcome.ledger.listBytes)
        let supply = try source.supply(
            at: timeMs,
            marginMs: request.marginMs,
            in: folder.download,
            avoiding: losses,
            target
        )
        let moment: BackupReader.Moment =
            timeMs.map {
                request.isBeforeFlush ? .beforeFlush($0, request.selection.databases, request.whichFlush) : .time($0)
            } ?? .backup
        let reader = try BackupReader(.system, from: supply, at: moment, scratch: scratch)
        (outcome.timeMs, outcome.warnings) = (timeMs ?? reader.manifest.timeMs, reader.warnings)
        outcome.hasEtcd = reader.hasEtcd
        let (sizes, finished) = (reader.shardSizes(for: request.selection), outcome.ledger.finishedShards)
        line = ProgressLine(unit: "keys", total: sizes.values.reduce(0, +))
        position = sizes.filter { finished.contains($0.key) }.values.reduce(0, +)
        func replaying(_ done: UInt64, _ total: UInt64) {
            if done.isMultiple(of: 256) { show(", replaying the log: \(done) of \(total) entries") }
        }
        try reader.forEachShard(for: request.selection, except: finished, progress: replaying) { shard in
            try copy(shard, list)
            position += shard.bytes
        }
    }

    private func copy(_ shard: ShardContents, _ list: KeyList) throws {
        var start = outcome.ledger.start(of: shard.number)
        let thenMs = max(shard.loggedTimeMs, outcome.timeMs ?? 0)
        batch = Batch()
        try shard.forEachKey(in: request.selection, after: start.after) { key in
            // Such a key was absent at the time, or belonged to an undo that was running then.
            guard !key.isExpired(at: thenMs), !key.name.starts(with: StagedValue.prefix.utf8) else { return }
            start.doubtfulCount -= 1
            try add(key, isInDoubt: start.doubtfulCount >= 0, in: shard.number, list)
            if batch.keyCount == UndoLedger.batchKeysMax || batch.bytes >= Self.batchBytesMax {
                try finishBatch(in: shard.number, list)
            }
        }
        try finishBatch(in: shard.number, list)
        outcome.ledger.finish(shard.number)
        try save()
    }

    private func add(_ key: BackedUpKey, isInDoubt: Bool, in shard: UInt32, _ list: KeyList) throws {
        let (nowMs, stored) = (clock.nowMs, (request.target ?? key.database).stored(key.name))
        var isLarge = false
        do {
            if key.isExpired(at: nowMs) {
                batch.counts.expired += 1
            } else {
                let sparse = try key.sparseString()
                let first = sparse == nil ? try key.part(at: 0, timeMs: nowMs) : (elements: [], next: 0)
                var value = UndoValue(key: stored, DumpPayload(key.type, first.elements), key.expiresAt, isInDoubt)
                value.sparse = sparse
                isLarge = first.next != 0
                if isLarge {
                    // A large value takes long, so it gets a batch of its own.
                    try finishBatch(in: shard, list)
                    try begin(shard)
                    try copyLarge(value, from: key, next: first.next, nowMs: nowMs)
                } else {
                    batch.values.append(value)
                    batch.bytes += value.byteCount
                }
            }
        } catch let damage as BackedUpKey.Damage {
            note(.leftOut(reason: damage.description), of: stored)
        }
        (batch.last, batch.keyCount) = (Array(key.stored), batch.keyCount + 1)
        if isLarge { try finishBatch(in: shard, list) }
    }

    // MARK: Writing

    private func finishBatch(in shard: UInt32, _ list: KeyList) throws {
        guard batch.keyCount > 0 else { return }
        if !batch.values.isEmpty {
            try begin(shard)
            try write(batch.values)
        }
        try list.append(batch.lines)
        outcome.ledger.finishBatch(in: shard, through: batch.last, batch.counts, listBytes: list.size)
        try save()
        batch = Batch()
        show("")
    }

    private func write(_ values: [UndoValue]) throws {
        try check(values)
        let writes = values.map { request.isPreview ? rules.preview(of: $0.key) : rules.write($0) }
        let concurrencyMax = values[0].isInDoubt && !request.replaces ? Self.comparisonsMax : .max
        let outcomes = try target.wait { [writer] _ in try await writer.perform(writes, concurrencyMax: concurrencyMax)
        }
        _ = writer.takeOmissions()
        for (value, result) in zip(values, outcomes) {
            note(result, of: value.key)
            if case .written = result { count(value) }
        }
    }

    private func copyLarge(_ first: UndoValue, from key: BackedUpKey, next: UInt64, nowMs: UInt64) throws {
        func forEachPart(_ body: (UndoValue) throws -> Void) throws {
            var (part, cursor) = (first, next)
            try body(part)
            while cursor != 0 {
                (part.payload.elements, cursor) = try key.part(at: cursor, timeMs: nowMs)
                try body(part)
                show(", copying \(request.keyFormat.show(stored: first.key))")
            }
        }
        let (rules, staged) = (rules, rules.staged(first))
        if first.isInDoubt {
            try target.wait { [earlier = rules.staged(first, earlier: true)] in try await earlier.discard($0) }
        }
        // This check only saves work; `publish` makes the check that counts.
        let exists = try target.wait { try await $0.exists(first.key) }
        var result = KeyWrite.Outcome.kept
        if request.isPreview {
            try check([first])
            if !exists {
                try forEachPart(count)
                result = .written
            }
        } else if exists, !request.replaces {
            guard first.isInDoubt else { return note(.kept, of: first.key) }
            var print = rules.fingerprint(of: first)
            try forEachPart { print.add($0.elements) }
            if try target.wait({ [print] in try await rules.holds(first.key, print, $0) }) { result = .written }
        } else {
            result = try stage(staged, forEachPart)
        }
        note(result, of: first.key)
    }

    private func stage(
        _ staged: StagedValue,
        _ forEachPart: ((UndoValue) throws -> Void) throws -> Void
    ) throws -> KeyWrite.Outcome {
        var (isFirst, entries) = (true, LongStreamEntries())
        do {
            try forEachPart { part in
                // A part of a hash is empty if all its fields have expired.
                guard !part.payload.elements.isEmpty else { return }
                try check([part])
                let elements = entries.restating(part.elements, of: KeyType(part.payload.type))
                try target.wait { [isFirst] in try await staged.add(elements, isFirst: isFirst, $0) }
                count(part)
                isFirst = false
            }
            if isFirst { return .uncounted }
            return try target.wait { [clock] in try await staged.publish($0, clock) }
        } catch {
            // If the cluster cannot delete the temporary key now, the next run or the key's expiry does.
            try? target.wait { try await staged.discard($0) }
            guard let message = KeyWriter.refusal(in: error) else { throw error }
            return .leftOut(reason: LeftOut.refused, detail: message)
        }
    }

    /// Throws if writing these values would exceed a limit; a preview checks the user's rights instead.
    private func check(_ values: [UndoValue]) throws {
        if request.isPreview {
            var rights = WriteRights(target)
            try rights.check(values[0].key, KeyType(values[0].payload.type))
            try rights.flush()
            guard let denied = rights.deniedKey else { return }
            let problem = "this user may not write the key \(request.keyFormat.show(stored: denied))"
            throw CtlFailure(.notAuthorised, "not_authorised", "\(problem); log in as another user")
        }
        guard let memory = try target.ask(["INFO", "memory"].map { Array($0.utf8) })?.text else {
            let warning = "this user may not run INFO, so the eviction limits were not checked"
            if !outcome.warnings.contains(warning) { outcome.warnings.append(warning) }
            return
        }
        guard let problem = room.obstacle(to: values, ServerInfo(memory)) else { return }
        let remedy = "make room, or pass --evict if a cache may evict other keys"
        throw CtlFailure(.partial, "full", "the next keys would exceed a limit. \(problem)").adding(remedy)
    }

    // MARK: Accounting

    /// Counts data that the cluster got, or would get.
    private func count(_ value: UndoValue) {
        if request.isPreview {
            value.add(to: &outcome.demands)
        } else if !request.replaces {
            room.noteAddition(of: value)
        }
    }

    private func note(_ result: KeyWrite.Outcome, of key: [UInt8]) {
        var name: String { "\(Database(of: key).number)\t\(request.keyFormat.show(Array(Database.name(of: key))))" }
        switch result {
        case .written: batch.counts.restored += 1
        case .deleted, .uncounted: batch.counts.expired += 1
        case .kept:
            batch.counts.existing += 1
            batch.lines += "\(request.replaces ? "replace" : "kept")\t\(name)\n"
        case .leftOut(let reason, let detail):
            batch.counts.refused += 1
            batch.lines += "refused\t\(name)\t\(shownText(Array((detail ?? reason).utf8)))\n"
        }
    }

    private func begin(_ shard: UInt32) throws {
        if !request.isPreview, outcome.ledger.begin(shard) { try save() }
    }

    private func save() throws {
        if !request.isPreview { try folder.save(outcome.ledger) }
    }

    private func show(_ note: String) {
        line.show(count: UInt64(outcome.ledger.counts.total), position: position, note: note, isAwaited: true)
    }
}

extension BackedUpKey {
    /// Reads a string that is in pages; nil for any other value.
    fileprivate func sparseString() throws -> SparseString? {
        var string = SparseString()
        guard let length = try forEachStoredPage({ string.append($1, at: $0) }) else { return nil }
        string.extend(to: length)
        return string
    }
}
