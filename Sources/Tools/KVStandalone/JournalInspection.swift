import KVBase
package import KVEnvironment
package import KVLog
package import KVStorage

/// Reads and checks the journal of a standalone tablet without changing it.
package enum JournalInspection {
    /// The directory of a tablet's own log.
    package static func directory(of tablet: String) -> String { tablet + "/" + TabletJournal.directoryName }

    /// Verifies a tablet like `TabletInspection.verify`, and also its journal if it has or needs one.
    package static func verifyTablet(_ fileSystem: any FileSystem, _ directory: String) -> InspectionReport {
        let manifest = ManifestInspection.read(fileSystem, directory)
        var report = TabletInspection.verify(fileSystem, directory, manifest: manifest)
        if manifest.path != nil,
            let journal = read(fileSystem, tablet: directory, identity: manifest.identity)
        {
            report.findings += journal.findings
            report.byteCount += journal.files.reduce(0) { $0 + $1.size }
            if case .tornTail(let location) = journal.files.last?.verdict { report.tornTails.append("\(location)") }
        }
        // Skip this check if the manifest is damaged, because its readable part may name an obsolete segment.
        if manifest.findings.isEmpty,
            let finding = missingStart(fileSystem, tablet: directory, from: manifest.logNumber)
        {
            report.findings.append(finding)
        }
        return report
    }

    /// Returns a finding if segment `logNumber` is missing; the manifest needs the log from that segment on.
    private static func missingStart(
        _ fileSystem: any FileSystem,
        tablet directory: String,
        from logNumber: UInt64
    ) -> InspectionFinding? {
        do throws(StorageError) {
            try TabletJournal.checkStart(fileSystem, tablet: directory, from: logNumber)
            return nil
        } catch {
            var finding = InspectionFinding(error, directory)
            guard !finding.isInputOutput else { return finding }
            finding.lost = "writes that are not in tables yet"
            finding.next =
                "restore the log to \(Self.directory(of: directory)); to recover only the tables, run: sstdump salvage \(directory)"
                + " --into NEW_TABLET"
            return finding
        }
    }

    /// Passes each readable batch of the tablet's journal to `body`.
    /// - Returns: the journal's files and their damage, or nil if the tablet has no journal.
    package static func read(
        _ fileSystem: any FileSystem,
        tablet: String,
        identity: UInt64,
        _ body: (InspectedBatch, LogRecord) -> Void = { _, _ in }
    ) -> (files: [LogFileReport], findings: [InspectionFinding])? {
        let directory = directory(of: tablet)
        guard fileSystem.exists(directory) else { return nil }
        let bytes = TabletJournal.identityBytes(identity)
        var findings: [InspectionFinding] = []
        let files: [LogFileReport]
        do throws(FileError) {
            files = try LogInspection.segments(fileSystem, directory: directory, identity: bytes) { record in
                do throws(DecodingError) {
                    guard record.kind == .batch else {
                        throw DecodingError.invalid(
                            offset: 0,
                            what: "unexpected \(record.kind) record in a tablet's own log"
                        )
                    }
                    body(try InspectedBatch(decoding: record.payload), record)
                } catch {
                    findings.append(
                        InspectionFinding(
                            file: directory + "/" + LogFormat.segmentName(record.location.number),
                            offset: record.location.offset,
                            length: UInt64(record.payload.count),
                            what: "record \(record.sequence): \(error)"
                        )
                    )
                }
            }
        } catch {
            return ([], [InspectionFinding(unreadable: directory, "\(error)")])
        }
        findings += files.flatMap { LogFindings.findings(of: $0, fileSystem) }
        return (files, findings)
    }
}
