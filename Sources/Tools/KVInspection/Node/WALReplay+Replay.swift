import KVBase
import KVEnvironment
import KVEtcd
import KVLog
import KVRaft
import KVReplication
import KVShard
import KVStandalone
import KVStorage

extension WALReplay {
    /// How far a replay goes.
    package enum ReplayEnd: Equatable, Sendable {
        /// Replays up to and including the commit index that the log records.
        case committed
        /// Replays up to and including this log index.
        case index(UInt64)
        /// Replays up to and including the last entry logged at or before this time, in milliseconds since 1970.
        case time(UInt64)
    }

    package struct ReplayOptions: Sendable {
        package var group: UInt32 = 1
        /// Nil selects all shards of the group.
        package var shard: UInt32?
        package var until = ReplayEnd.committed
        /// Where the log is, if not in the data directory.
        package var logDirectory: String?

        package init() {}
    }

    /// Copies a node's tablets, and applies the newer log entries with the same state machine that a node uses.
    ///
    /// If a shard is selected, that shard's tablet is written directly into `directory`. Otherwise each shard's tablet
    /// gets a subdirectory, named as in the node's data directory. So does each shard that the entries split off.
    package func replay(
        _ name: String,
        into directory: String,
        _ options: ReplayOptions,
        _ host: ToolEnvironment
    ) throws(ToolFailure) -> ToolExit {
        let source = try ReplaySource(fileSystem, Paths.trimmed(name), options)
        var chosen = try source.tablets(options.shard)
        let (index, notes) = try source.lastIndex(options.until, chosen)
        var warnings = notes
        try fileSystem.makeNewDirectory(directory)
        var rows: [[JSONValue]] = []
        while rows.count < chosen.count {
            let tablet = chosen[rows.count]
            let target = options.shard == nil ? directory + "/" + tablet.name.directory : directory
            let result: ReplaySource.Replayed
            do throws(ToolFailure) { result = try source.replay(tablet, into: target, through: index, host) } catch {
                // Delete the partial output. Otherwise it would look complete, and the next attempt would fail because
                // the directory is not empty.
                try? fileSystem.removeTree(directory)
                throw error
            }
            chosen += result.upperHalves
            if options.shard != nil, result.mark.slots != tablet.report.mark.slots {
                warnings.append("shard \(tablet.name.shard) is split by these entries; omit --shard to get both halves")
            }
            if let state = result.keyspace {
                let keys = SSTDump.count(Int(state.keyCount), "key")
                warnings.append("etcd keyspace \(tablet.name.shard) has \(keys) at revision \(state.revision)")
            }
            if result.mark.flags.contains(.locked) {
                warnings.append(RoundRow.warning(about: "shard \(tablet.name.shard)"))
            }
            rows.append([
                .number(UInt64(tablet.name.shard.rawValue)), .text(target), .number(tablet.report.mark.appliedIndex),
                .number(index), .number(result.entries), .number(result.mark.appliedIndex),
                .number(result.mark.revision),
                .text(hexadecimal(result.mark.chainedHash)), .number(result.keys),
            ])
        }
        let verdict = Verdict(
            [],
            tornTails: source.tornTails,
            "\(SSTDump.count(chosen.count, "shard")) of group \(options.group) as of index \(index)"
        )
        output.verdict(verdict)
        for warning in warnings { output.note(warning) }
        for group in otherGroups(Paths.trimmed(name), than: options.group) {
            output.note("group \(group) has shards too; replay them separately with --group \(group)")
        }
        output.table(
            "shard",
            ["shard", "tablet", "from", "through", "entries", "applied", "revision", "chainedHash", "keys"],
            rows
        )
        return verdict.exit
    }

    /// The node's groups that have tablets, except `chosen`.
    private func otherGroups(_ data: String, than chosen: UInt32) -> [UInt32] {
        // If the groups could not be listed, the replay has already failed.
        let names = (try? fileSystem.list(data + "/groups")) ?? []
        return names.compactMap { UInt32($0) }.ordered().filter { group in
            let state = GroupManifestInspection.read(fileSystem, "\(data)/groups/\(group)").state
            return group != 0 && group != chosen && state?.tablets.isEmpty == false
        }
    }
}

/// The input of a replay: a node's group manifest, tablets and log.
private struct ReplaySource {
    struct Tablet {
        let name: GroupManifestState.TabletName
        let path: String
        let report: ManifestReport
    }

    struct Replayed {
        let mark: TabletMark
        let entries: UInt64
        let keys: UInt64
        let keyspace: EtcdState?
        /// The new shards, as of their splits.
        let upperHalves: [Tablet]
    }

    let fileSystem: any FileSystem
    let group: GroupID
    let log: OfflineNodeLog
    let manifest: GroupManifestReport
    private let takesAllShards: Bool

    init(_ fileSystem: any FileSystem, _ directory: String, _ options: WALReplay.ReplayOptions) throws(ToolFailure) {
        self.fileSystem = fileSystem
        (group, takesAllShards) = (GroupID(options.group), options.shard == nil)
        guard group != .controller else {
            throw ToolFailure(.usage, "group 0 is the controller and has no shards; use --group 1")
        }
        guard Paths(fileSystem: fileSystem).isDataDirectory(directory) else {
            throw ToolFailure(
                .inputOutput,
                "\(directory) is not a data directory: it contains neither node.yaml nor groups"
            )
        }
        if fileSystem.exists(directory + "/LOCK") {
            do throws(FileError) { try fileSystem.lock(directory + "/LOCK").release() } catch {
                guard error.reason != .locked else {
                    throw ToolFailure(.inputOutput, "a node has \(directory) open: replay from a copy of it")
                }
            }
        }
        guard fileSystem.exists(directory + "/groups/\(group)") else {
            throw ToolFailure(.usage, "group \(group) is not on this node: \(directory)/groups/\(group) does not exist")
        }
        manifest = GroupManifestInspection.read(fileSystem, directory + "/groups/\(group)")
        if let finding = manifest.findings.first { throw Self.failure(finding) }
        do throws(LogError) {
            let truncation = TruncationPoint(
                index: manifest.state?.truncatedIndex ?? 0,
                term: manifest.state?.truncatedTerm ?? 0
            )
            log = try OfflineNodeLog(
                fileSystem,
                directory: options.logDirectory ?? directory + "/log",
                truncations: [group: truncation]
            )
        } catch {
            throw ToolFailure(
                .damage,
                "\(error); to recover the readable records, run: walreplay salvage \(directory)/log --into NEW_LOG"
            )
        }
        if case .inputOutput(let error) = log.contents.verdict { throw ToolFailure(.inputOutput, "\(error)") }
    }

    private static func failure(_ finding: InspectionFinding) -> ToolFailure {
        ToolFailure(finding.isInputOutput ? .inputOutput : .damage, "\(finding)")
    }

    var tornTails: [String] {
        if case .tornTail(let location) = log.contents.verdict { ["\(location)"] } else { [] }
    }

    /// The selected tablets, fully verified.
    func tablets(_ shard: UInt32?) throws(ToolFailure) -> [Tablet] {
        let names = (manifest.state?.tablets ?? []).filter { shard == nil || $0.shard.rawValue == shard }
            .ordered { $0.shard < $1.shard }
        guard !names.isEmpty else {
            throw ToolFailure(.usage, "group \(group) has no \(shard.map { "shard \($0)" } ?? "shards") on this node")
        }
        let directory = parentDirectory(of: manifest.path)
        var tablets: [Tablet] = []
        for name in names {
            let path = directory + "/" + name.directory
            var report = ManifestReport()
            if ManifestInspection.isTablet(fileSystem, path) {
                report = ManifestInspection.read(fileSystem, path)
                let whole = JournalInspection.verifyTablet(fileSystem, path)
                if let finding = whole.findings.first { throw Self.failure(finding) }
            } else if manifest.state?.truncatedIndex != 0 {
                throw ToolFailure(.damage, "\(path): the tablet is missing, and the log no longer holds all its data")
            }
            if report.path == nil { report.mark.epoch = name.epoch }
            tablets.append(Tablet(name: name, path: path, report: report))
        }
        return tablets
    }

    /// The index at which the replay ends, with any note for the user.
    func lastIndex(
        _ end: WALReplay.ReplayEnd,
        _ tablets: [Tablet]
    ) throws(ToolFailure) -> (LogIndex, [String]) {
        let held = max(tablets.map(\.report.mark.appliedIndex).max() ?? 0, manifest.state?.truncatedIndex ?? 0)
        let state = log.groups[group]
        let logEnd = max(state?.lastIndex ?? 0, held)
        let committed = max(held, min(state?.hardState.commit ?? 0, logEnd))
        try checkReach(tablets, held, state?.lastIndex ?? 0)
        var notes: [String] = []
        var index: LogIndex
        switch end {
        case .committed: index = committed
        case .index(let wanted): index = wanted
        case .time(let time): index = try lastIndex(at: time, held, logEnd)
        }
        guard index >= held else {
            throw ToolFailure(
                .usage,
                "the tablets already hold index \(held); --until must be between \(held) and \(logEnd)"
            )
        }
        guard index <= logEnd else {
            let why = log.contents.verdict.isUsable ? "" : ", where it is damaged: \(log.contents.verdict)"
            throw ToolFailure(
                log.contents.verdict.isUsable ? .usage : .damage,
                "the log of group \(group) ends at index \(logEnd)\(why); --until must be between \(held) and \(logEnd)"
            )
        }
        if !log.contents.verdict.isUsable {
            guard end != .committed else {
                throw ToolFailure(
                    .damage,
                    "\(log.contents.verdict); to replay the entries before the damage, use --until \(logEnd) or less"
                )
            }
            notes.append("the log is damaged after the replayed entries: \(log.contents.verdict)")
        }
        if index > committed {
            notes.append(
                "the log marks entries through \(committed) as committed; later entries may not have been committed"
            )
        }
        return (index, notes)
    }

    /// Throws if the log is damaged and too short to replay every tablet up to the highest applied index among the
    /// tablets.
    private func checkReach(_ tablets: [Tablet], _ held: LogIndex, _ logEnd: LogIndex) throws(ToolFailure) {
        let truncatedIndex = manifest.state?.truncatedIndex ?? 0
        let older = tablets.filter { max($0.report.mark.appliedIndex, truncatedIndex) < held }
        guard !log.contents.verdict.isUsable, logEnd < held, !older.isEmpty else { return }
        let shards = older.map { "\($0.name.shard)" }.joined(separator: ", ")
        throw ToolFailure(
            .damage,
            "\(log.contents.verdict); the log is readable through index \(logEnd), but a tablet already holds index \(held), so no index suits"
                + " all shards. Use --shard N --until \(logEnd) for each of shards \(shards); the other shards need no replay"
        )
    }

    private func lastIndex(at time: UInt64, _ held: LogIndex, _ logEnd: LogIndex) throws(ToolFailure) -> LogIndex {
        var index = held
        var isBefore = false
        do throws(LogReadError) {
            try log.forEachEntry(group, from: held + 1, through: logEnd) { entry throws(LogReadError) in
                guard entry.time <= time else { return false }
                index = entry.index
                isBefore = true
                return true
            }
        } catch {
            guard held < logEnd else { return held }
            throw ToolFailure(.damage, "cannot read the log of group \(group) from index \(held + 1): \(error)")
        }
        // If no log entry was selected, the tablets themselves may already be past the requested time.
        if !isBefore, let mark = manifestTime, mark > time {
            throw ToolFailure(
                .usage,
                "the tablets already hold entries from \(UTCTime.text(mark)); --until must be that time or later"
            )
        }
        return index
    }

    private var manifestTime: UInt64? {
        let directory = parentDirectory(of: manifest.path)
        return manifest.state?.tablets.map {
            ManifestInspection.read(fileSystem, directory + "/" + $0.directory).mark.loggedTime
        }.max()
    }

    func replay(
        _ source: Tablet,
        into directory: String,
        through index: LogIndex,
        _ host: ToolEnvironment
    ) throws(ToolFailure) -> Replayed {
        let mark = source.report.mark
        do {
            try fileSystem.createDirectory(directory)
            let exists = source.report.path != nil
            if exists, source.path != directory { try copy(source, to: directory) }
            let offline = try OfflineTablet(host, directory: directory, mark: mark, creates: !exists)
            let replay = TabletReplay(offline.tablet, shard: source.name.shard, epoch: source.name.epoch) {
                offline.pool.runAll()
            }
            var entries: UInt64 = 0
            var failure: (any Error)?
            var upperHalves: [Tablet] = []
            // A tablet contains every entry up to the group's truncation point, even if its recorded applied index is
            // lower.
            let held = max(mark.appliedIndex, manifest.state?.truncatedIndex ?? 0)
            if held < index {
                try log.forEachEntry(group, from: held + 1, through: index) { entry throws(LogReadError) in
                    do {
                        guard entry.holdsChecksum(group: group) else {
                            throw ApplyError.unreadableEntry(
                                index: entry.index,
                                .invalid(offset: 0, what: "its checksum does not match")
                            )
                        }
                        if entry.split?.shard == source.name.shard,
                            let upper = try splitOff(offline, at: entry, replay.mark, beside: directory)
                        {
                            upperHalves.append(upper)
                        }
                        try replay.apply(entry)
                        entries += 1
                        return true
                    } catch {
                        failure = error
                        return false
                    }
                }
            }
            if let failure { throw failure }
            let reader = offline.reader(of: source.name.shard)
            let keyspace = try reader.etcdSlot().map { try reader.etcdView(in: $0).state }
            try offline.finish()
            return Replayed(
                mark: replay.mark,
                entries: entries,
                keys: countKeys(directory),
                keyspace: keyspace,
                upperHalves: upperHalves
            )
        } catch let error as LogReadError {
            let first = (log.groups[group]?.truncation.index ?? 0) + 1
            throw ToolFailure(
                .damage,
                "shard \(source.name.shard) holds index \(mark.appliedIndex), but the log of group \(group) begins at \(first): \(error)"
            )
        } catch {
            throw ToolFailure(.inputOutput, "cannot replay shard \(source.name.shard) into \(directory): \(error)")
        }
    }

    /// Makes the tablet of a split's upper half, unless the node has already made it.
    private func splitOff(
        _ lower: OfflineTablet,
        at entry: Entry,
        _ mark: TabletMark,
        beside directory: String
    ) throws -> Tablet? {
        guard takesAllShards, let (shard, upper) = ShardOrderEntry(entry.payload)?.upperHalf(of: mark, at: entry),
            let state = manifest.state, !state.tablets.contains(where: { $0.shard == shard })
        else { return nil }
        let name = GroupManifestState.TabletName(shard: shard, epoch: upper.epoch, number: state.nextNumber)
        let path = parentDirectory(of: directory) + "/" + name.directory
        try fileSystem.createDirectory(path)
        try lower.checkpoint(into: path, as: upper)
        return Tablet(name: name, path: path, report: ManifestInspection.read(fileSystem, path))
    }

    private func copy(_ source: Tablet, to directory: String) throws {
        guard let manifest = source.report.path else { return }
        let names =
            source.report.files.map(\.name)
            + ["CURRENT", fileName(of: manifest)]
        for name in names { try fileSystem.copyFile(source.path + "/" + name, to: directory + "/" + name) }
        try fileSystem.synchronizeDirectory(directory)
    }

    /// The number of user keys visible in the new tablet.
    private func countKeys(_ directory: String) -> UInt64 {
        var keys: UInt64 = 0
        let tablet = Paths(fileSystem: fileSystem).tablet(directory)
        var merge = SSTableMerge(tablet.inspectors)
        while let key = merge.next() {
            if tablet.isForeign(key.key) { continue }
            if case .user = StoredKey(key.key), let entry = key.visible, !tablet.hasExpired(entry) { keys += 1 }
        }
        return keys
    }
}
