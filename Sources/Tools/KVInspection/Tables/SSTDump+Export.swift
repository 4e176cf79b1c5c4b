import KVBase
import KVCollections
import KVEnvironment
import KVReplication
import KVRequests
import KVShard
import KVStorage

extension SSTDump {
    /// The summary lists at most this many keys that could not be exported completely.
    private static let namedKeysMax = 20
    /// The size limit for the elements on one line, so that an import can send the line in one request.
    ///
    /// A larger element gets a line of its own.
    private static let partBytesMax = 1 << 20

    /// Prints the tables' current contents in the format of `kvctl export`.
    ///
    /// The verdict is returned instead of printed, so that the output can be imported. It warns if a node's log has
    /// newer entries.
    package func export(_ names: [String], _ host: ToolEnvironment) throws(ToolFailure) -> Verdict {
        let targets = newestOfEachShard(try paths.keyTargets(names))
        var merge = TargetMerge(targets, from: [TabletRows.userPrefix], to: [TabletRows.userEnd])
        let now = host.clock.wallMilliseconds
        var lookups: [String: TableLookup] = [:]
        var (count, incompleteCount, incomplete) = (0, 0, [String]())
        while let (target, key) = merge.next() {
            guard let entry = key.visible, !target.isForeign(key.key) else { continue }
            let time = max(now, target.manifest?.mark.loggedTime ?? 0)
            let stored = StoredRow(key: entry.key, value: entry.value, isRaw: false)
            if stored.keyRow?.isExpired(at: time) == true { continue }
            let name = Array(entry.key.dropFirst())
            if name.isUploadKey { continue }
            count += 1
            guard let row = stored.keyRow, row.kind.type != .string || row.kind.isSpread else {
                let expiresAt = stored.keyRow?.expiresAt ?? 0
                output.record(key: name, value: stored.bytes, expiresAt: expiresAt == 0 ? nil : expiresAt)
                continue
            }
            let path = target.directory ?? target.tables[0].path
            let tables = lookups[path] ?? TableLookup(target.inspectors)
            lookups[path] = tables
            let value = TableCollection(key: name, row: row, tables: tables)
            guard let problem = row.kind.isPagedString ? export(string: value) : export(value, at: time) else {
                continue
            }
            incompleteCount += 1
            guard incomplete.count < Self.namedKeysMax else { continue }
            incomplete.append("the \(row.kind.type.name) '\(ByteText.escaped(name))' in \(path) (\(problem))")
        }
        let verdict = Verdict(
            targets.flatMap(\.findings),
            tornTails: targets.flatMap(\.tornTails),
            "\(Self.count(count, "key"))" + whatLogsHave(beyond: targets) + unfinishedRounds(in: targets)
                + keyspaces(in: targets)
        )
        guard incompleteCount > 0 else { return verdict }
        return Verdict(
            verdict.kind == .unreadable ? .unreadable : .damaged,
            "\(verdict.message); \(Self.count(incompleteCount, "value")) could not be exported whole, because rows are"
                + " missing or stale. Export a whole tablet of a healthy replica if you can. Incomplete: "
                + incomplete.joined(separator: ", ") + (incompleteCount > incomplete.count ? ", and others" : "")
        )
    }

    /// Writes a string in pages; if it is damaged, leaves it out and returns a description of the damage.
    private func export(string value: TableCollection) -> String? {
        do {
            try output.record(key: value.key, value.intactString(), expiresAt: value.row.expiresAt)
            return nil
        } catch {
            return "left out: \(error)"
        }
    }

    /// Writes the readable elements, and returns a description of any damage.
    private func export(_ collection: TableCollection, at time: UInt64) -> String? {
        var part = 0
        return collection.forEachPage(at: time) { elements in
            var rest = elements[...]
            while !rest.isEmpty {
                var bytes = 0
                let fitting = rest.prefix {
                    bytes += $0.member.count + $0.value.count
                    return bytes <= Self.partBytesMax
                }
                let count = max(1, fitting.count)
                part += 1
                output.record(key: collection.key, collection.row, part: part, rest.prefix(count))
                rest = rest.dropFirst(count)
            }
        }
    }

    /// Drops outdated tablets, whose shard has since moved to another group of the same node.
    private func newestOfEachShard(_ targets: [SSTableTarget]) -> [SSTableTarget] {
        /// Parses a tablet's directory name; `shard` includes the node's path, so that different nodes never match.
        func shardAndEpoch(_ target: SSTableTarget) -> (shard: String, epoch: UInt64)? {
            guard let directory = target.directory else { return nil }
            let parts = fileName(of: directory).split(separator: "-")
            guard parts.count == 3, let epoch = UInt64(parts[1]) else { return nil }
            return ("\(parentDirectory(of: parentDirectory(of: directory)))/\(parts[0])", epoch)
        }
        var newest: [String: UInt64] = [:]
        for case (let shard, let epoch)? in targets.map(shardAndEpoch) {
            newest[shard] = max(newest[shard] ?? 0, epoch)
        }
        return targets.filter { target in shardAndEpoch(target).map { newest[$0.shard] == $0.epoch } ?? true }
    }

    private func keyspaces(in targets: [SSTableTarget]) -> String {
        targets.contains { $0.manifest?.mark.flags.contains(.holdsEtcd) == true }
            ? "; etcd keyspaces are left out, but 'sstdump entries' shows them" : ""
    }

    private func unfinishedRounds(in targets: [SSTableTarget]) -> String {
        let locked = targets.filter { $0.manifest?.mark.flags.contains(.locked) == true }.compactMap(\.directory)
        return locked.isEmpty ? "" : "; " + RoundRow.warning(about: locked.joined(separator: ", "))
    }

    /// Returns a hint for the user if a node's log has entries that are not yet in the exported tables.
    private func whatLogsHave(beyond targets: [SSTableTarget]) -> String {
        var logs: [String: OfflineNodeLog] = [:]
        var behind: Set<String> = []
        for target in targets {
            guard let directory = target.directory, let manifest = target.manifest else { continue }
            let group = parentDirectory(of: directory)
            let data = parentDirectory(of: parentDirectory(of: group))
            guard fileSystem.exists(data + "/node.yaml"), let number = UInt32(fileName(of: group)) else { continue }
            // An unreadable log is skipped here; `walreplay verify` explains the problem.
            if logs[data] == nil { logs[data] = try? OfflineNodeLog(fileSystem, directory: data + "/log") }
            let last = logs[data]?.groups[GroupID(number)]?.lastIndex ?? 0
            if last > manifest.mark.appliedIndex { behind.insert("\(data) --group \(number)") }
        }
        guard !behind.isEmpty else { return "" }
        return
            " in the tables; the node's log may hold newer writes. To include them, export the result of 'walreplay replay' on "
            + behind.ordered().joined(separator: " and ")
    }
}
