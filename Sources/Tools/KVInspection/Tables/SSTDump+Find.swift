import KVBase
import KVEnvironment
import KVLog
import KVRaft
import KVReplication
import KVStorage

extension SSTDump {
    /// Traces a key through deleted tables, live tables and logs, and prints its current value.
    package func find(
        _ names: [String],
        key text: String,
        logDirectory: String? = nil
    ) throws(ToolFailure) -> ToolExit {
        let targets = try paths.keyTargets(names)
        let key = try storedKey(text)
        var traces: [(target: SSTableTarget, lines: [Trace])] = []
        for target in targets {
            let lines = history(target, key) + live(target, key) + ownLog(target, key)
            traces.append((target, target.isForeign(key) ? lines.map(\.asForeign) : lines))
        }
        let logs = nodeLogs(names, targets, logDirectory).map { read($0, for: key) }
        let fromLogs = logs.flatMap { log in log.commands.map { trace($0, log.directory) } }
        let hits = traces.reduce(0) { $0 + $1.lines.count(where: \.isHit) } + fromLogs.count
        let findings = targets.flatMap(\.findings) + logs.flatMap(\.findings)
        let exit = conclude(
            findings,
            targets,
            "\(output.shownKey(key)): \(hits) stored \(hits == 1 ? "entry" : "entries")"
        )
        for (target, lines) in traces where lines.contains(where: \.isHit) || targets.count == 1 {
            output.heading("")
            output.heading("\(target.directory ?? target.tables.first?.path ?? ""):")
            for line in lines { show(line) }
        }
        if !fromLogs.isEmpty { output.heading("") }
        for line in fromLogs { show(line) }
        for log in logs { if let note = log.note { output.note(note) } }
        output.findings(findings.advised())
        return exit
    }

    struct Trace {
        var fields: [(String, JSONValue)]
        var text: String
        /// Whether the key itself was found, and not just a table that may hold it.
        var isHit: Bool

        fileprivate var asForeign: Trace {
            isHit ? Trace(fields: fields + [("foreign", .flag(true))], text: text + "  (foreign)", isHit: true) : self
        }
    }

    private func show(_ trace: Trace) { output.row("trace", trace.fields, "  " + trace.text) }

    private func history(_ target: SSTableTarget, _ key: [UInt8]) -> [Trace] {
        var held: Set<UInt64> = []
        var traces: [Trace] = []
        for (number, edit) in (target.manifest?.edits ?? []).enumerated() {
            for table in edit.removed where held.remove(table) != nil {
                traces.append(
                    Trace(
                        fields: [("where", .text("manifest")), ("edit", .count(number)), ("removed", .number(table))],
                        text: "manifest, edit \(number): table \(table) is removed",
                        isHit: false
                    )
                )
            }
            for table in edit.added where table.mayHold(key) {
                held.insert(table.number)
                traces.append(
                    Trace(
                        fields: [
                            ("where", .text("manifest")), ("edit", .count(number)), ("added", .number(table.number)),
                            ("level", .count(table.level)),
                        ],
                        text:
                            "manifest, edit \(number): table \(table.number) is added to level \(table.level); its key range includes the key",
                        isHit: false
                    )
                )
            }
        }
        return traces
    }

    private func live(_ target: SSTableTarget, _ key: [UInt8]) -> [Trace] {
        target.tables.flatMap { table -> [Trace] in
            guard let inspector = table.inspector, table.expected?.mayHold(key) ?? true else { return [] }
            return live(SSTableLocation(table), inspector, key)
        }
    }

    private func live(_ location: SSTableLocation, _ inspector: SSTableInspector, _ key: [UInt8]) -> [Trace] {
        var traces: [Trace] = []
        var merge = SSTableMerge([inspector], from: key, to: key + [0])
        let found = merge.next()?.entries ?? []
        if found.isEmpty {
            let passes = inspector.filterMayContain(key)
            let filter =
                passes.map { $0 ? "the filter matches the key" : "the filter excludes the key" }
                ?? "the filter is unreadable"
            traces.append(
                location.trace(
                    "not in this table; \(filter)",
                    [("filter", passes.map { .flag($0) } ?? .null)],
                    isHit: false
                )
            )
        }
        for (entry, _) in found {
            guard !entry.isValueElsewhere else {
                let fields: [(String, JSONValue)] = [
                    ("sequence", .number(entry.sequence)), ("operation", .text("put")), ("lost", .flag(true)),
                ]
                traces.append(location.trace("@\(entry.sequence) put (its value is unreadable)", fields, isHit: true))
                continue
            }
            let row = StoredRow(key: key, value: entry.value, isRaw: output.showsRawKeys)
            let about = row.description(output.keyFormat)
            let what = entry.isDeletion ? "delete" : "put \(row.bytes.count) bytes" + about.text
            let fields: [(String, JSONValue)] = [
                ("sequence", .number(entry.sequence)),
                ("operation", .text(entry.isDeletion ? "delete" : "put")),
                ("valueBytes", .count(row.bytes.count)),
            ]
            traces.append(location.trace("@\(entry.sequence) \(what)", fields + about.fields, isHit: true))
        }
        for range in inspector.ranges where range.covers(key) {
            let bounds = "from \(output.shownKey(range.start)) to \(output.shownKey(range.end))"
            traces.append(
                location.trace(
                    "@\(range.sequence) delete range \(bounds)",
                    [("sequence", .number(range.sequence)), ("operation", .text("deleteRange"))],
                    isHit: true
                )
            )
        }
        return traces
    }

    private func ownLog(_ target: SSTableTarget, _ key: [UInt8]) -> [Trace] {
        ownLogOperations(target, key).map { operation, location in
            Trace(
                fields: [
                    ("where", .text("own log")), ("place", .text(location)), ("sequence", .number(operation.sequence)),
                    ("operation", .text("\(operation.kind)")), ("valueBytes", .count(operation.value.count)),
                ],
                text: "own log, \(location): @\(operation.sequence) \(operation.kind) \(operation.value.count) bytes",
                isHit: true
            )
        }
    }

    private func trace(_ found: FoundCommand, _ log: String) -> Trace {
        Trace(
            fields: [
                ("where", .text("log")), ("log", .text(log)), ("place", .text(found.location)),
                ("group", .number(UInt64(found.group.rawValue))), ("index", .number(found.index)),
                ("term", .number(found.term)), ("time", .number(found.time)),
            ] + found.command.fields(showsValue: false),
            text:
                "log \(log), \(found.location): group \(found.group), entry \(found.index) (term \(found.term)): "
                + found.command.text(showsValue: false, output),
            isHit: true
        )
    }
}

/// The table that a trace is about.
private struct SSTableLocation {
    private let path: String
    private let text: String

    init(_ table: SSTableLook) {
        path = table.path
        let name = fileName(of: table.path)
        var text = "table \(name)"
        if let level = table.level { text += ", level \(level)" }
        self.text = text
    }

    func trace(_ what: String, _ fields: [(String, JSONValue)], isHit: Bool) -> SSTDump.Trace {
        SSTDump.Trace(
            fields: [("where", .text("table")), ("table", .text(path))] + fields,
            text: "\(text): \(what)",
            isHit: isHit
        )
    }
}
