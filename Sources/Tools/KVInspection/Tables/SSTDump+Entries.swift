import KVBase
import KVCollections
import KVEnvironment
import KVReplication
import KVRequests
import KVStandalone
import KVStorage

extension SSTDump {
    package struct EntrySelection: Sendable {
        /// The first key, as the user typed it; nil starts at the beginning.
        package var from: String?
        /// The exclusive end key.
        package var to: String?
        /// The maximum number of entries to print.
        package var limit: UInt64?
        /// Whether values are shown, not only their lengths.
        package var showsValues = false
        /// Shows only each key's newest entry, and omits deleted, expired and foreign keys.
        package var onlyVisible = false

        package init() {}
    }

    /// Converts a key from the command line to its stored form.
    func storedKey(_ text: String) throws(ToolFailure) -> [UInt8] {
        let key = try output.keyFormat.parse(text)
        return output.showsRawKeys ? key : [1] + key
    }

    /// Prints the entries of the given tables and tablets in key order.
    package func entries(_ names: [String], _ selection: EntrySelection) throws(ToolFailure) -> ToolExit {
        let targets = try paths.keyTargets(names)
        let from = try selection.from.map { text throws(ToolFailure) in try storedKey(text) }
        let to = try selection.to.map { text throws(ToolFailure) in try storedKey(text) }
        let counts = readAll(targets)
        let exit = conclude(
            targets,
            "\(counts.entries) entries are stored, \(counts.deletions) of them deletions"
        )
        var left = selection.limit ?? .max
        var merge = TargetMerge(targets, from: from, to: to)
        while left > 0, let (target, key) = merge.next() {
            let isForeign = target.isForeign(key.key)
            if selection.onlyVisible {
                if isForeign { continue }
                guard let entry = key.visible, !target.hasExpired(entry, isRaw: output.showsRawKeys) else { continue }
                show(entry, "entry", nil, selection.showsValues)
                left -= 1
                continue
            }
            for (entry, table) in key.entries where left > 0 {
                // Table names are unique only within a tablet, so include the directory if there are several targets.
                let path = target.inspectors[table].path
                let name = targets.count == 1 ? fileName(of: path) : lastTwo(path)
                show(entry, "entry", (path, name), selection.showsValues, isForeign: isForeign)
                left -= 1
            }
        }
        for target in targets {
            if !selection.onlyVisible {
                for range in target.inspectors.flatMap(\.ranges) { show(range) }
            }
            if let directory = target.directory, let manifest = target.manifest { noteOwnLog(directory, manifest) }
        }
        finish(targets)
        return exit
    }

    private func lastTwo(_ path: String) -> String {
        fileName(of: parentDirectory(of: path)) + "/" + fileName(of: path)
    }

    func show(
        _ entry: InspectedEntry,
        _ type: String,
        _ table: (path: String, name: String)?,
        _ showsValues: Bool,
        isForeign: Bool = false
    ) {
        let row = StoredRow(key: entry.key, value: entry.value, isRaw: output.showsRawKeys)
        var fields = output.keyFields(entry.key)
        fields += [("sequence", .number(entry.sequence)), ("operation", .text(entry.isDeletion ? "delete" : "put"))]
        var text = "\(output.shownKey(entry.key))  @\(entry.sequence) \(entry.isDeletion ? "delete" : "put")"
        if entry.isValueElsewhere {
            fields.append(("lost", .flag(true)))
            text += "  (its value is unreadable)"
        } else if !entry.isDeletion {
            let about = row.description(output.keyFormat)
            fields += about.fields + [("valueBytes", .count(row.bytes.count))]
            text += " \(row.bytes.count) bytes" + about.text
            if showsValues {
                let content = row.content(output.keyFormat)
                fields += content.fields
                text += content.text
            }
        }
        if isForeign {
            fields.append(("foreign", .flag(true)))
            text += "  (foreign)"
        }
        if let table {
            fields.append(("table", .text(table.path)))
            text += "  in \(table.name)"
        }
        output.row(type, fields, text)
    }

    func show(_ range: InspectedRange) {
        output.row(
            "range",
            output.keyFields(range.start, "start").prefix(1) + output.keyFields(range.end, "end").prefix(1)
                + [("sequence", .number(range.sequence)), ("operation", .text("deleteRange"))],
            "\(output.shownKey(range.start)) ..< \(output.shownKey(range.end))  @\(range.sequence) delete range"
        )
    }

    private func noteOwnLog(_ directory: String, _ manifest: ManifestReport) {
        var batches = 0
        _ = JournalInspection.read(fileSystem, tablet: directory, identity: manifest.identity) { batch, _ in
            if batch.firstSequence > manifest.lastSequence { batches += 1 }
        }
        guard batches > 0 else { return }
        output.note(
            "\(directory)/log holds \(batches) batches that are not in tables yet; list them with: walreplay records \(directory)/log"
        )
    }

    // MARK: One key

    /// Prints a key's value from the tables and the journal, and counts newer commands in the node's log.
    package func get(
        _ names: [String],
        key text: String,
        logDirectory: String? = nil
    ) throws(ToolFailure) -> ToolExit {
        let targets = try paths.keyTargets(names)
        let key = try storedKey(text)
        var best: (entry: InspectedEntry, target: SSTableTarget)?
        var rangeSequence: UInt64 = 0
        for target in targets where !target.isForeign(key) {
            var merge = SSTableMerge(target.inspectors, from: key, to: key + [0])
            if let found = merge.next() {
                rangeSequence = max(rangeSequence, found.rangeSequence)
                if let newest = found.entries.first?.entry, newest.sequence > best?.entry.sequence ?? 0 {
                    best = (newest, target)
                }
            } else {
                for range in target.inspectors.flatMap(\.ranges) where range.covers(key) {
                    rangeSequence = max(rangeSequence, range.sequence)
                }
            }
            for (operation, _) in ownLogOperations(target, key) {
                if operation.kind == .deleteRange {
                    rangeSequence = max(rangeSequence, operation.sequence)
                } else if operation.sequence > best?.entry.sequence ?? 0 {
                    let entry = InspectedEntry(
                        key: key,
                        sequence: operation.sequence,
                        isDeletion: operation.kind == .delete,
                        value: operation.value
                    )
                    best = (entry, target)
                }
            }
        }
        if let found = best, found.entry.isDeletion || found.entry.sequence <= rangeSequence { best = nil }
        let hasExpired = best.map { $0.target.hasExpired($0.entry, isRaw: output.showsRawKeys) } ?? false
        let state = hasExpired ? "has expired" : best == nil ? "is absent" : "is there"
        let logs = nodeLogs([], targets, logDirectory).map { read($0, for: key) }
        let newer = logs.reduce(0) { sum, log in sum + targets.reduce(0) { $0 + log.newerCount($1) } }
        let findings = targets.flatMap(\.findings) + logs.flatMap(\.findings)
        let exit = conclude(
            findings,
            targets,
            "\(output.shownKey(key)) \(state)"
                + (newer == 0 ? "" : " in the tables, and the log has \(Self.count(newer, "newer command")) for it")
        )
        if let best { show(best.entry, hasExpired ? "expired" : "value", nil, true) }
        if let entry = best?.entry, !hasExpired,
            let kind = StoredRow(key: key, value: entry.value, isRaw: output.showsRawKeys).keyRow?.kind, kind.isSpread
        {
            let parts = kind.type == .string ? "the bytes of this string" : "the elements of this collection"
            output.note("\(parts) are in rows of their own; list them with sstdump export")
        }
        if best == nil, output.format == .json { output.row("absent", output.keyFields(key), "") }
        if targets.allSatisfy({ $0.isForeign(key) }) {
            output.note("the key's slot belongs to another shard; specify that shard's tablet, or the data directory")
        }
        if newer > 0 {
            output.note("use sstdump find to show the commands, or walreplay replay to apply the committed ones")
        }
        for log in logs { if let note = log.note { output.note(note) } }
        output.findings(findings.advised())
        return exit
    }

    /// The operations on a key in a tablet's journal, oldest first.
    func ownLogOperations(_ target: SSTableTarget, _ key: [UInt8]) -> [(InspectedOperation, String)] {
        guard let directory = target.directory, let manifest = target.manifest else { return [] }
        var found: [(InspectedOperation, String)] = []
        _ = JournalInspection.read(fileSystem, tablet: directory, identity: manifest.identity) { batch, record in
            for operation in batch.operations {
                let isHit =
                    operation.kind == .deleteRange
                    ? InspectedRange(start: operation.key, end: operation.value, sequence: 0).covers(key)
                    : operation.key == key
                if isHit {
                    found.append((operation, "log segment \(record.location.number), offset \(record.location.offset)"))
                }
            }
        }
        return found
    }
}

extension InspectedRange {
    func covers(_ key: [UInt8]) -> Bool {
        !key.lexicographicallyPrecedes(start) && key.lexicographicallyPrecedes(end)
    }
}
