import KVBase
package import KVEnvironment
import KVReplication
import KVShard
import KVStorage

/// The commands of `sstdump`, which read tables or tablets and print their verdict first.
///
/// Only `salvage` writes files, and only into a new directory.
package struct SSTDump {
    package static let commands = [
        "summary", "properties", "blocks", "entries", "export", "verify", "get", "find", "manifest", "stats", "salvage",
    ]

    let fileSystem: any FileSystem
    let output: Output

    package init(_ fileSystem: any FileSystem, _ output: Output) {
        self.fileSystem = fileSystem
        self.output = output
    }

    var paths: Paths { Paths(fileSystem: fileSystem) }

    /// Prints an overall verdict for the findings of all targets, and returns the matching exit code.
    func conclude(_ targets: [SSTableTarget], _ message: String) -> ToolExit {
        conclude(targets.flatMap(\.findings), targets, message)
    }

    func conclude(_ findings: [InspectionFinding], _ targets: [SSTableTarget], _ message: String) -> ToolExit {
        let verdict = Verdict(findings, tornTails: targets.flatMap(\.tornTails), message)
        output.verdict(verdict)
        return verdict.exit
    }

    func finish(_ targets: [SSTableTarget]) { output.findings(targets.flatMap(\.findings).advised()) }

    /// Reads every byte of the targets' tables.
    func readAll(_ targets: [SSTableTarget]) -> SSTableCounts {
        var total = SSTableCounts()
        for inspector in targets.flatMap(\.inspectors) {
            let counts = inspector.verify()
            total.blocks += counts.blocks
            total.entries += counts.entries
            total.deletions += counts.deletions
        }
        return total
    }

    static func count(_ number: Int, _ noun: String) -> String { "\(number) \(noun)\(number == 1 ? "" : "s")" }

    // MARK: Summary

    /// Summarizes tablets and tables without reading their data blocks.
    package func summary(_ names: [String]) throws(ToolFailure) -> ToolExit {
        let targets = try paths.targets(names)
        let tables = targets.reduce(0) { $0 + $1.tables.count }
        let judged = targets + [paths.missingValueFiles(of: targets)]
        let exit = conclude(
            judged,
            "\(Self.count(tables, "table")) in \(Self.count(targets.count, "location")); data blocks were not read (use sstdump verify to check them)"
        )
        for target in targets {
            if let directory = target.directory, let manifest = target.manifest {
                tabletSummary(directory, manifest, target)
            }
        }
        output.table(
            "table",
            ["table", "level", "live", "bytes", "entries", "deletions", "smallest", "largest"],
            targets.flatMap(\.tables).map { table in
                let counts = table.inspector?.statedCounts
                let bounds = table.inspector?.bounds
                return [
                    .text(table.path), table.level.map { .count($0) } ?? .null, table.isLive.map { .flag($0) } ?? .null,
                    .optional(table.inspector?.size), .optional(counts?.entries), .optional(counts?.deletions),
                    output.keyCell(bounds?.smallest), output.keyCell(bounds?.largest),
                ]
            }
        )
        finish(judged)
        return exit
    }

    private func tabletSummary(_ directory: String, _ manifest: ManifestReport, _ target: SSTableTarget) {
        let bytes = manifest.tables.reduce(UInt64(0)) { $0 &+ $1.size }
        let mark = manifest.mark
        output.row(
            "tablet",
            [
                ("directory", .text(directory)), ("manifest", manifest.path.map { .text($0) } ?? .null),
                ("closed", .flag(manifest.isClosed)), ("tables", .count(manifest.tables.count)),
                ("bytes", .number(bytes)),
                ("lastSequence", .number(manifest.lastSequence)), ("appliedIndex", .number(mark.appliedIndex)),
                ("appliedTerm", .number(mark.appliedTerm)), ("revision", .number(mark.revision)),
                ("loggedTime", .number(mark.loggedTime)), ("epoch", .number(mark.epoch.rawValue)),
                ("frozen", .flag(mark.flags.contains(.frozen))), ("locked", .flag(mark.flags.contains(.locked))),
            ],
            "tablet \(directory): \(Self.count(manifest.tables.count, "table")), \(bytes) bytes, applied index \(mark.appliedIndex)"
                + " (term \(mark.appliedTerm)), revision \(mark.revision), sequence \(manifest.lastSequence)"
                + (manifest.isClosed ? ", closed" : ", not closed cleanly")
        )
        if !manifest.valueFiles.isEmpty { valueSummary(manifest) }
        if mark.flags.contains(.locked) { output.heading("locked: a transaction across groups has not finished here") }
        if let slots = mark.slots {
            let unclean = manifest.tables.count { $0.mayHoldRows(outside: slots, TabletRows.slots) }
            output.row(
                "slots",
                [
                    ("first", .count(slots.lowerBound)), ("last", .count(slots.upperBound - 1)),
                    ("tablesToClean", .count(unclean)),
                ],
                "slots: \(slots.lowerBound) to \(slots.upperBound - 1); \(Self.count(unclean, "table")) may hold foreign rows"
            )
        }
        guard mark.flags.contains(.keepsHistory) else { return }
        output.row(
            "history",
            [("after", .number(mark.history.start)), ("bytes", .number(mark.history.keptBytes))],
            "history: the changes after revision \(mark.history.start), \(mark.history.keptBytes) bytes"
        )
    }

    private func valueSummary(_ manifest: ManifestReport) {
        let (files, dead) = (manifest.valueFiles, manifest.deadBytes.values.reduce(0, &+))
        let (bytes, all) = (files.reduce(UInt64(0)) { $0 &+ $1.size }, files.reduce(UInt64(0)) { $0 &+ $1.valueBytes })
        output.row(
            "valueFiles",
            [
                ("files", .count(files.count)), ("bytes", .number(bytes)), ("rawBytes", .number(all)),
                ("deadBytes", .number(dead)),
            ],
            "\(Self.count(files.count, "value file")): \(bytes) bytes; \(dead) of their \(all) uncompressed bytes are garbage"
        )
    }

    // MARK: Properties and blocks

    package func properties(_ names: [String]) throws(ToolFailure) -> ToolExit {
        let targets = try paths.targets(names)
        let exit = conclude(targets, Self.count(targets.reduce(0) { $0 + $1.tables.count }, "table"))
        for table in targets.flatMap(\.tables) {
            guard let inspector = table.inspector else { continue }
            var fields: [(String, JSONValue)] = [
                ("table", .text(table.path)), ("bytes", .number(inspector.size)),
                ("uid", inspector.uid.map { .text("\(String($0, radix: 16))") } ?? .null),
                (
                    "created",
                    output.format == .json
                        ? .optional(inspector.createdMilliseconds)
                        : inspector.createdMilliseconds.map { .text(UTCTime.text($0)) } ?? .null
                ),
            ]
            if let level = table.level { fields.append(("manifestLevel", .count(level))) }
            for (name, value) in inspector.propertyRows {
                switch value {
                case .number(let number): fields.append((name, .number(number)))
                case .text(let text): fields.append((name, .text(text)))
                case .flag(let flag): fields.append((name, .flag(flag)))
                case .key(let key): fields.append((name, output.keyCell(key)))
                }
            }
            if output.format == .json {
                output.row("properties", fields, "")
            } else {
                output.heading("")
                output.table("property", ["property", "value"], fields.map { [.text($0.0), asText($0.1)] })
            }
        }
        finish(targets)
        return exit
    }

    /// Converts a number to text, so that a mixed column is left-aligned.
    private func asText(_ value: JSONValue) -> JSONValue {
        if case .number(let number) = value { .text("\(number)") } else { value }
    }

    /// Lists every block, and whether it is readable.
    package func blocks(_ names: [String]) throws(ToolFailure) -> ToolExit {
        let targets = try paths.targets(names)
        var rows: [[JSONValue]] = []
        for table in targets.flatMap(\.tables) {
            guard let inspector = table.inspector else { continue }
            for block in inspector.blocks {
                let before = inspector.findings.count
                let entries = block.kind == .data ? inspector.entries(of: block) : nil
                let isGood =
                    inspector.findings.count == before && !inspector.findings.contains { $0.offset == block.offset }
                rows.append([
                    .text(table.path), .text(block.name), .number(block.offset), .number(UInt64(block.length)),
                    .flag(isGood), entries.map { .count($0.count) } ?? .null, output.keyCell(entries?.first?.key),
                    output.keyCell(entries?.last?.key),
                ])
            }
        }
        let exit = conclude(targets, Self.count(rows.count, "block"))
        output.table("block", ["table", "block", "offset", "length", "good", "entries", "first", "last"], rows)
        finish(targets)
        return exit
    }

    // MARK: Manifest

    /// Prints the manifest's edits, and the current tables by level.
    package func manifest(_ names: [String]) throws(ToolFailure) -> ToolExit {
        let targets = try paths.targets(names)
        guard targets.contains(where: { $0.directory != nil }) else {
            throw ToolFailure(.usage, "a single table has no manifest; specify the tablet's directory")
        }
        let edits = targets.reduce(0) { $0 + ($1.manifest?.edits.count ?? 0) }
        let findings = targets.flatMap { $0.manifest?.findings ?? [] }
        let exit = conclude(findings, targets, Self.count(edits, "edit"))
        for target in targets {
            guard let manifest = target.manifest else { continue }
            output.heading("")
            output.heading("\(manifest.path ?? target.directory ?? ""):")
            for (number, edit) in manifest.edits.enumerated() { show(edit, number, manifest.path ?? "") }
            output.heading("now:")
            output.table(
                "table",
                [
                    "level", "table", "bytes", "entries", "deletions", "sequences", "smallest", "largest", "format",
                    "memory",
                ],
                manifest.tables.map { table in
                    [
                        .count(table.level), .text(table.name), .number(table.size), .number(table.entryCount),
                        .number(table.deletionCount), .text("\(table.sequenceMin)..\(table.sequenceMax)"),
                        output.keyCell(table.smallest), output.keyCell(table.largest), .number(table.formatVersion),
                        .count(table.memoryBytes),
                    ]
                }
            )
            guard !manifest.valueFiles.isEmpty else { continue }
            output.table(
                "valueFile",
                ["file", "bytes", "values", "rawBytes", "deadBytes"],
                manifest.valueFiles.map { file in
                    [
                        .text(file.name), .number(file.size), .number(file.entryCount), .number(file.valueBytes),
                        .number(manifest.deadBytes[file.number] ?? 0),
                    ]
                }
            )
        }
        output.findings(findings.advised())
        return exit
    }

    private func show(_ edit: InspectedEdit, _ number: Int, _ path: String) {
        var parts: [String] = []
        if edit.isSnapshot { parts.append("whole state") }
        parts += edit.removed.map { "-\($0)" }
        parts += edit.added.map {
            "+\($0.number) (\($0.isValueFile ? "values" : "level \($0.level)"), \($0.size) bytes)"
        }
        if let mark = edit.mark { parts.append("applied \(mark.appliedIndex) (term \(mark.appliedTerm))") }
        if let slots = edit.mark?.slots { parts.append("slots \(slots.lowerBound) to \(slots.upperBound - 1)") }
        if let sequence = edit.lastSequence { parts.append("sequence \(sequence)") }
        if let log = edit.logNumber, log > 0 { parts.append("own log from \(log)") }
        output.row(
            "edit",
            [
                ("manifest", .text(path)), ("edit", .count(number)), ("offset", .number(edit.offset)),
                ("snapshot", .flag(edit.isSnapshot)), ("removed", .list(edit.removed.map { .number($0) })),
                (
                    "added",
                    .list(
                        edit.added.map {
                            .object([
                                ("table", .number($0.number)), ("level", .count($0.level)), ("bytes", .number($0.size)),
                                ("entries", .number($0.entryCount)),
                            ])
                        }
                    )
                ), ("appliedIndex", .optional(edit.mark?.appliedIndex)), ("lastSequence", .optional(edit.lastSequence)),
            ],
            "edit \(number) at \(edit.offset): " + parts.joined(separator: ", ")
        )
    }

    // MARK: Stats

    /// Prints table statistics for each level.
    package func stats(_ names: [String]) throws(ToolFailure) -> ToolExit {
        let targets = try paths.targets(names)
        let exit = conclude(targets, Self.count(targets.reduce(0) { $0 + $1.tables.count }, "table"))
        for target in targets {
            if let directory = target.directory {
                output.heading("")
                output.heading("\(directory):")
            }
            let levels = Dictionary(grouping: target.tables) { $0.level ?? -1 }
            let rows = levels.ordered { $0.key < $1.key }.map { level, tables in statsRow(level, tables, target) }
            output.table(
                "level",
                [
                    "tablet", "level", "files", "bytes", "rawBytes", "ratio", "entries", "deletions",
                    "filterFalsePositives",
                ],
                rows
            )
        }
        finish(targets)
        return exit
    }

    private func statsRow(_ level: Int, _ tables: [SSTableLook], _ target: SSTableTarget) -> [JSONValue] {
        let inspectors = tables.compactMap(\.inspector)
        let bytes = inspectors.reduce(UInt64(0)) { $0 + $1.size }
        let raw = inspectors.reduce(UInt64(0)) { $0 &+ ($1.rawBytes ?? 0) }
        let entries = inspectors.reduce(UInt64(0)) { $0 &+ ($1.statedCounts?.entries ?? 0) }
        let deletions = inspectors.reduce(UInt64(0)) { $0 &+ ($1.statedCounts?.deletions ?? 0) }
        let rates = inspectors.compactMap { $0.filterFalsePositiveRate() }
        let rate = rates.isEmpty ? nil : rates.reduce(0, +) / Double(rates.count)
        return [
            target.directory.map { .text($0) } ?? .null, level < 0 ? .null : .count(level), .count(tables.count),
            .number(bytes), .number(raw),
            raw == 0 ? .null : .real((Double(bytes) / Double(raw) * 1000).rounded() / 1000),
            .number(entries), .number(deletions),
            rate.map { output.format == .json ? .real($0) : .text(Output.shown($0 * 100) + "%") } ?? .null,
        ]
    }
}
