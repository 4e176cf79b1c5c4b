package import KVBackup
package import KVBase
import KVCollections
import KVEnvironment
package import KVInspection
import KVRaft
import KVReplication
import KVRequests
import KVShard
import KVStorage

/// Opens the shards of a backup, in the state that a restored cluster would serve.
///
/// That state includes the backup's tail, and the writes of every transaction across groups that shard 0 has decided.
/// The backup is never changed: the tablets are opened in a scratch folder, one captured group at a time.
package struct BackupReader {
    package enum Moment: Equatable, Sendable {
        /// The backup without the log that was saved later.
        case backup
        case time(UInt64)
        /// Just before the flush of one of the databases that a node received at this time.
        case beforeFlush(UInt64, DatabaseSet, FlushSearch.Choice? = nil)
    }

    /// Receives the number of log entries that are applied, and of all entries in this pass over the log.
    package typealias Progress = (_ done: UInt64, _ total: UInt64) -> Void

    /// How many tablets share one pass over the logs; each has a memtable of up to 8 MiB.
    private static let tabletsPerPass = 16

    package let manifest: BackupManifest
    private let environment: ToolEnvironment
    private let supply: any BackupSupply
    private let point: RestorePoint
    private let scratch: String
    private var fileSystem: any FileSystem { environment.fileSystem }

    /// The folder `scratch` must be empty or absent.
    package init(
        _ environment: ToolEnvironment,
        from supply: any BackupSupply,
        at moment: Moment = .backup,
        scratch: String
    ) throws(BackupError) {
        (self.environment, self.supply, self.scratch) = (environment, supply, scratch)
        manifest = try supply.outline.manifest()
        switch moment {
        case .backup: point = try RestorePoint(supply.outline, manifest, at: nil)
        case .time(let timeMs): point = try RestorePoint(supply.outline, manifest, at: .time(timeMs))
        case .beforeFlush(let timeMs, let databases, let choice):
            point = try RestorePoint(
                supply.outline,
                manifest,
                at: .time(timeMs),
                beforeFlushOf: databases,
                choosing: choice
            )
        }
    }

    /// How the state differs from the requested one.
    package var warnings: [String] { point.warnings }
    package var hasEtcd: Bool { point.hasEtcd }

    /// The size of each tablet that can have selected keys, by shard; a tablet that the log splits counts twice.
    package func shardSizes(for selection: KeySelection?) -> [UInt32: UInt64] {
        Dictionary(uniqueKeysWithValues: routes(for: selection).map { ($0.shard, $0.bytes) })
    }

    /// Visits each shard that can have selected keys exactly once, unless it is among `finished`.
    ///
    /// - Throws: `BackupError`, or an error of the supply or of `body`.
    package func forEachShard(
        for selection: KeySelection?,
        except finished: Set<UInt32> = [],
        progress: Progress = { _, _ in },
        _ body: (ShardContents) throws -> Void
    ) throws {
        let wanted = routes(for: selection)
        let open = Set(wanted.map(\.shard)).subtracting(finished)
        // A valid manifest lists shard 0. It comes first, because it holds the decisions.
        let needsCoordinator = point.hasRounds && !open.isEmpty && wanted.first?.shard != 0
        let groups = Dictionary(grouping: (needsCoordinator ? [point.routes[0]] : []) + wanted) { $0.stays[0].group }
        // If this fails, the folder is removed later with the caller's scratch folder.
        defer { try? fileSystem.removeTree(decisions) }
        for (group, routes) in groups.ordered(by: { $0.value[0].shard < $1.value[0].shard }) {
            let due = routes.filter { open.contains($0.shard) || ($0.shard == 0 && point.hasRounds && !open.isEmpty) }
            do {
                // The sieve covers the finished shards too, so that a resumed run can keep the downloaded log.
                let sieve = LogSieve(replaying: routes, within: point.indexes)
                if !due.isEmpty {
                    try read(due, from: supply.portion(of: group, sieve), selection, open, progress, body)
                }
                try supply.release(group)
            } catch { throw Self.classified(error) }
        }
    }

    private func routes(for selection: KeySelection?) -> [ShardRoute] {
        point.routes.filter { [indexes = point.indexes] route in
            guard let slots = route.slots(within: indexes) ?? manifest.slots(of: route.tablet) else { return true }
            return selection?.mayBe(in: slots) != false
        }
    }

    /// Replays some shards of one captured group, and visits those that are among `open`.
    private func read(
        _ routes: [ShardRoute],
        from portion: any BackupPortion,
        _ selection: KeySelection?,
        _ open: Set<UInt32>,
        _ progress: Progress,
        _ body: (ShardContents) throws -> Void
    ) throws {
        let (tables, log) = (BorrowedTables(from: portion, in: scratch), portion.log ?? point.log)
        let borrowing = ToolEnvironment(
            fileSystem: tables,
            clock: environment.clock,
            randomness: environment.randomness
        )
        for start in stride(from: 0, to: routes.count, by: Self.tabletsPerPass) {
            let pass = routes[start...].prefix(Self.tabletsPerPass)
            let shared = SharedResources(blockCacheBytes: 32 << 20, tablesOpenMax: 128)
            var tablets: [WorkingTablet] = []
            defer {
                for tablet in tablets { tablet.close() }
                for route in pass { try? fileSystem.removeTree(tables.folder(of: route)) }
            }
            do {
                try tables.fetch(pass.flatMap { $0.tablet.files.filter { !$0.isTable }.map(\.name).map($0.path(of:)) })
                var likely: [String] = []
                for route in pass {
                    let path = tables.folder(of: route) + "/tablet"
                    let directory = WorkingTablet.firstFolder(at: path)
                    try tables.lend(route, into: directory)
                    if open.contains(route.shard) {
                        likely += likelyTables(in: directory, for: selection).map(route.path(of:))
                    }
                    tablets.append(
                        try WorkingTablet(borrowing, shared, at: path, following: route, within: point.indexes)
                    )
                }
                try tables.fetch(likely)
                let replay = LogReplay(tablets, log, through: point.indexes)
                var (done, total): (UInt64, UInt64) = (0, replay.remainingCount)
                try replay.run {
                    done += 1
                    progress(done, total)
                }
                for tablet in tablets {
                    let (shard, offline) = (tablet.route.shard, tablet.offline)
                    if shard == 0 { try saveDecisions(of: offline.tablet, for: open) }
                    guard open.contains(shard) else { continue }
                    try finishRound(in: offline, ShardID(shard))
                    try body(ShardContents(number: shard, bytes: tablet.route.bytes, tablet: offline.tablet))
                }
            } catch { throw tables.failure ?? error }
        }
    }

    /// The tables that are worth fetching in parallel, instead of one by one as they are opened.
    private func likelyTables(in directory: String, for selection: KeySelection?) -> [String] {
        let everything = [(lower: [TabletRows.userPrefix], upper: [CollectionFormat.end])]
        let ranges = selection.flatMap { $0.isEverything ? nil : $0.ranges } ?? everything
        let manifest = ManifestInspection.read(fileSystem, directory)
        // A value file has keys from everywhere, so it is likely to be needed only if all keys are.
        let valueFiles = selection?.isEverything == false ? [] : manifest.valueFiles.map(\.name)
        return valueFiles
            + manifest.tables.filter { table in
                ranges.contains {
                    table.smallest.lexicographicallyPrecedes($0.upper)
                        && !table.largest.lexicographicallyPrecedes($0.lower)
                }
            }.map(\.name)
    }

    /// Turns the errors of the storage layers into a `BackupError`.
    private static func classified(_ error: any Error) -> any Error {
        switch error {
        case StorageError.corruption, is DecodingError, is ApplyError, is BackedUpKey.Damage:
            BackupError(.damage, "\(error)")
        case is StorageError, is FileError: BackupError(.file, "\(error)")
        default: error
        }
    }

    // MARK: Transactions across groups

    /// The folder with shard 0's last decision for each shard, which is needed after shard 0 is closed.
    private var decisions: String { scratch + "/decisions" }

    private func saveDecisions(of coordinator: Tablet, for shards: Set<UInt32>) throws {
        try fileSystem.createDirectory(decisions)
        for shard in shards.ordered() {
            guard let row = try coordinator.get(RoundRows.decision(for: ShardID(shard))) else { continue }
            let file = try fileSystem.open("\(decisions)/\(shard)", .createNew)
            defer { file.close() }
            try row.withUnsafeBytes { try file.write($0, at: 0) }
        }
    }

    /// Applies the writes of the round that has locked the shard, as the node's `LockResolver` would.
    ///
    /// A round without a decision has written nothing, so its lock can stay.
    private func finishRound(in offline: OfflineTablet, _ shard: ShardID) throws {
        let (mark, path) = (offline.tablet.mark, "\(decisions)/\(shard.rawValue)")
        guard mark.flags.contains(.locked),
            let lock = try offline.tablet.get(RoundRows.lock)?.withUnsafeBytes({ try ShardLock($0) }),
            fileSystem.exists(path)
        else { return }
        let decision = try fileSystem.readAll(path).withUnsafeBytes { try RoundRows.decode($0) }
        guard lock.isHeld(by: decision.round) else { return }
        let batch = RoundCommand(decision.round, .finish(decision.writes)).batch(in: .ofCoordinator)
        var builder = EntryBuilder()
        builder.append(batch.items[0], of: batch, shard: shard, epoch: mark.epoch)
        let replay = TabletReplay(offline.tablet, shard: shard, epoch: mark.epoch) { offline.pool.runAll() }
        try replay.apply(
            Entry(
                index: mark.appliedIndex + 1,
                term: mark.appliedTerm,
                kind: .commands,
                time: mark.loggedTime,
                checksum: 0,
                payload: builder.payload
            )
        )
        guard !replay.mark.flags.contains(.locked) else {
            throw BackupError(.damage, "transaction \(decision.round) cannot be finished in shard \(shard)")
        }
    }
}
