package import KVEnvironment
import KVLog

/// Verifies every byte of a closed tablet, without modifying it.
///
/// 1. It reads CURRENT and the MANIFEST.
/// 2. For each live table, it checks all checksums, the entry order and the counts. Each key must be in the filter, and
/// within the bounds given by the index, the table and the manifest.
/// 3. It checks the value files in the same way. They must have every value that a table refers to.
/// 4. The tables of a sorted level must not overlap.
/// 5. Unlisted files are only noted. They are usually leftovers of a crash, but may be live if the manifest is damaged.
package enum TabletInspection {
    package static func verify(_ fileSystem: any FileSystem, _ directory: String) -> InspectionReport {
        verify(fileSystem, directory, manifest: ManifestInspection.read(fileSystem, directory))
    }

    /// Verifies a tablet whose manifest has been read already.
    package static func verify(
        _ fileSystem: any FileSystem,
        _ directory: String,
        manifest: ManifestReport
    ) -> InspectionReport {
        var report = InspectionReport()
        report.findings = manifest.findings
        report.mark = manifest.mark
        if let location = manifest.tornTail { report.tornTails.append("\(location)") }
        if let path = manifest.path, let size = try? fileSystem.size(path) { report.byteCount += size }
        verifyFiles(manifest, fileSystem, directory, &report)
        let environment = SSTableEnvironment(
            fileSystem: fileSystem,
            directory: directory,
            shared: SharedResources(blockCacheBytes: 0, tablesOpenMax: 8)
        )
        let version = Version.empty.applying(
            removed: [],
            added: manifest.files.map { ($0.level, SSTableFile($0.metadata, environment)) },
            released: manifest.deadBytes
        )
        if let violation = version.invariantViolation() {
            report.findings.append(InspectionFinding(file: directory, what: violation))
        }
        noteStrays(fileSystem, directory, manifest, &report)
        return report
    }

    private static func verifyFiles(
        _ manifest: ManifestReport,
        _ fileSystem: any FileSystem,
        _ directory: String,
        _ report: inout InspectionReport
    ) {
        var tally = ReferenceTally()
        for table in manifest.tables { verify(table, manifest, fileSystem, &report) { tally.visit(tableEntry: $0) } }
        for file in manifest.valueFiles {
            var live: UInt64 = 0
            verify(file, manifest, fileSystem, &report) { live += UInt64(tally.visit(record: $0)) }
            // After other damage, the counts are bound to differ.
            let stated = file.valueBytes - (manifest.deadBytes[file.number] ?? 0)
            guard report.findings.isEmpty, live != stated else { continue }
            let what = "the tables refer to \(live) of its bytes, the manifest says \(stated)"
            report.findings.append(InspectionFinding(file: file.path, length: file.size, what: what))
        }
        if report.findings.isEmpty, let problem = tally.problem {
            report.findings.append(InspectionFinding(file: directory, what: problem))
        }
    }

    private static func verify(
        _ table: InspectedSSTable,
        _ manifest: ManifestReport,
        _ fileSystem: any FileSystem,
        _ report: inout InspectionReport,
        visit: (InspectedEntry) -> Void
    ) {
        let inspector: SSTableInspector
        do throws(FileError) {
            inspector = try SSTableInspector(fileSystem, path: table.path, expected: table)
        } catch {
            var finding =
                error.reason == .notFound
                ? InspectionFinding(file: table.path, length: table.size, what: "the file is missing")
                : InspectionFinding(unreadable: table.path, "\(error)")
            finding.lost = manifest.loss(of: table)
            report.findings.append(finding.placed(in: table))
            return
        }
        let counts = inspector.verify(visit: visit)
        report.tableCount += 1
        report.blockCount += counts.blocks
        if !table.isValueFile { report.entryCount += counts.entries }
        report.byteCount += inspector.size
        report.findings += inspector.findings.map { $0.placed(in: table) }
    }

    private static func noteStrays(
        _ fileSystem: any FileSystem,
        _ directory: String,
        _ manifest: ManifestReport,
        _ report: inout InspectionReport
    ) {
        guard manifest.path != nil else { return }
        let live = Set(
            manifest.files.map(\.name) + [manifest.path.map { String($0.dropFirst(directory.count + 1)) } ?? ""]
        )
        // Ignore a failure to list the directory, because it has already been reported.
        for name in (try? fileSystem.list(directory)) ?? [] where !live.contains(name) {
            if SSTableFormat.isTable(name), !manifest.findings.isEmpty {
                report.notes.append(
                    "\(directory)/\(name) may be live: an unreadable edit of the MANIFEST may have added it"
                )
            } else if SSTableFormat.isTable(name) || name.hasPrefix("MANIFEST-") || name.hasSuffix(".new") {
                report.notes.append(
                    "\(directory)/\(name) is not live: an interrupted job left it behind, and it is removed when the tablet is next opened"
                )
            }
        }
    }
}

extension InspectionFinding {
    /// Returns the finding with the facts that the manifest has about its file.
    fileprivate func placed(in table: InspectedSSTable) -> InspectionFinding {
        var finding = self
        finding.isLive = true
        if table.isValueFile {
            // The keys of a value file begin with ids, and mean nothing to an operator.
            (finding.firstKey, finding.lastKey) = (nil, nil)
            return finding
        }
        finding.level = table.level
        if finding.firstKey == nil { (finding.firstKey, finding.lastKey) = (table.smallest, table.largest) }
        return finding
    }
}

extension ManifestReport {
    /// The live tables and value files.
    package var files: [InspectedSSTable] { tables + valueFiles }

    /// Describes the data that is lost if this table is unreadable.
    package func loss(of table: InspectedSSTable) -> String {
        let entries = "up to \(table.entryCount) \(table.isValueFile ? "values" : "entries")"
        return findings.isEmpty ? entries : entries + ", unless an unreadable edit removed the table"
    }
}
