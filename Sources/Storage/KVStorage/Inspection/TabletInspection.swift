package import KVEnvironment
import KVLog

/// Verifies every byte of a closed tablet, without modifying it.
///
/// 1. It reads CURRENT and the MANIFEST.
/// 2. For each live table, it checks all checksums, the entry order and the counts. Each key must be in the filter, and
/// within the bounds given by the index, the table and the manifest.
/// 3. The tables of a sorted level must not overlap.
/// 4. Unlisted files are only noted. They are usually leftovers of a crash, but may be live if the manifest is damaged.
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
        for table in manifest.tables { verify(table, manifest, fileSystem, &report) }
        let environment = SSTableEnvironment(
            fileSystem: fileSystem,
            directory: directory,
            shared: SharedResources(blockCacheBytes: 0, tablesOpenMax: 8)
        )
        let version = Version.empty.applying(
            removed: [],
            added: manifest.tables.map { ($0.level, SSTableFile($0.metadata, environment)) }
        )
        if let violation = version.invariantViolation() {
            report.findings.append(InspectionFinding(file: directory, what: violation))
        }
        noteStrays(fileSystem, directory, manifest, &report)
        return report
    }

    private static func verify(
        _ table: InspectedSSTable,
        _ manifest: ManifestReport,
        _ fileSystem: any FileSystem,
        _ report: inout InspectionReport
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
            finding.isLive = true
            finding.level = table.level
            (finding.firstKey, finding.lastKey) = (table.smallest, table.largest)
            report.findings.append(finding)
            return
        }
        let counts = inspector.verify()
        report.tableCount += 1
        report.blockCount += counts.blocks
        report.entryCount += counts.entries
        report.byteCount += inspector.size
        for var finding in inspector.findings {
            finding.level = table.level
            finding.isLive = true
            if finding.firstKey == nil { (finding.firstKey, finding.lastKey) = (table.smallest, table.largest) }
            report.findings.append(finding)
        }
    }

    private static func noteStrays(
        _ fileSystem: any FileSystem,
        _ directory: String,
        _ manifest: ManifestReport,
        _ report: inout InspectionReport
    ) {
        guard manifest.path != nil else { return }
        let live = Set(
            manifest.tables.map(\.name) + [manifest.path.map { String($0.dropFirst(directory.count + 1)) } ?? ""]
        )
        // Ignore a failure to list the directory, because it has already been reported.
        for name in (try? fileSystem.list(directory)) ?? [] where !live.contains(name) {
            if name.hasSuffix(".sst"), !manifest.findings.isEmpty {
                report.notes.append(
                    "\(directory)/\(name) may be live: an unreadable edit of the MANIFEST may have added it"
                )
            } else if name.hasSuffix(".sst") || name.hasPrefix("MANIFEST-") || name.hasSuffix(".new") {
                report.notes.append(
                    "\(directory)/\(name) is not live: an interrupted job left it behind, and it is removed when the tablet is next opened"
                )
            }
        }
    }
}

extension ManifestReport {
    /// Describes the data that is lost if this table is unreadable.
    package func loss(of table: InspectedSSTable) -> String {
        let entries = "up to \(table.entryCount) entries"
        return findings.isEmpty ? entries : entries + ", unless an unreadable edit removed the table"
    }
}
