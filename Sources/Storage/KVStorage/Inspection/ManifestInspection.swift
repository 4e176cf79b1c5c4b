import KVBase
package import KVEnvironment
package import KVLog

package struct InspectedEdit: Equatable, Sendable {
    /// The file offset of the edit's record.
    package var offset: UInt64
    /// Whether this edit holds the tablet's whole state, rather than a change to it.
    package var isSnapshot: Bool
    package var added: [InspectedSSTable]
    /// The numbers of the removed tables.
    package var removed: [UInt64]
    /// The tablet's mark after this edit.
    package var mark: TabletMark?
    /// The highest sequence number that has been flushed to tables.
    package var lastSequence: UInt64?
    package var nextFileNumber: UInt64?
    /// The oldest segment of the tablet's own log that is still needed.
    package var logNumber: UInt64?
}

/// The readable content of a tablet's CURRENT and MANIFEST.
package struct ManifestReport: Equatable, Sendable {
    /// The path of the active manifest; nil if CURRENT is unreadable.
    package var path: String?
    package var findings: [InspectionFinding] = []
    /// All readable edits, in order.
    package var edits: [InspectedEdit] = []
    /// The live tables, by level and key (level 0 newest first).
    package var tables: [InspectedSSTable] = []
    /// The live value files, by number.
    package var valueFiles: [InspectedSSTable] = []
    /// The total length of the values that no table refers to, by the number of their value file.
    package var deadBytes: [UInt64: UInt64] = [:]
    /// The mark of the flushed data.
    package var mark = TabletMark()
    /// The highest sequence number that has been flushed to tables.
    package var lastSequence: UInt64 = 0
    /// The oldest segment of the tablet's own log that is still needed.
    package var logNumber: UInt64 = 0
    /// The tablet's random identity.
    package var identity: UInt64 = 0
    /// The location of an incomplete, unacknowledged write at the end of the manifest, if any.
    package var tornTail: LogLocation?
    /// Whether the manifest was closed cleanly.
    package var isClosed = false

    package init() {}
}

/// Reads a tablet's manifest for the offline tools, without modifying it.
package enum ManifestInspection {
    /// Whether `directory` contains any tablet files: CURRENT, a MANIFEST or a table.
    package static func isTablet(_ fileSystem: any FileSystem, _ directory: String) -> Bool {
        // A directory that cannot be listed does not count as a tablet.
        let names = (try? fileSystem.list(directory)) ?? []
        return names.contains {
            $0 == ManifestStore.currentName || $0.hasPrefix("MANIFEST-") || SSTableFormat.isTable($0)
        }
    }

    /// Reads CURRENT and the manifest it names.
    @export(interface)
    package static func read(_ fileSystem: any FileSystem, _ directory: String) -> ManifestReport {
        var report = ManifestReport()
        let currentPath = directory + "/" + ManifestStore.currentName
        func note(_ what: String, length: UInt64 = 0, flip: FlippedBit? = nil) {
            var finding = InspectionFinding(file: currentPath, length: length, what: what, part: "CURRENT")
            finding.flip = flip
            report.findings.append(finding)
        }
        let bytes: [UInt8]
        do throws(FileError) {
            let size = try fileSystem.size(currentPath)
            guard size < 4096 else {
                note("invalid size for a CURRENT file: \(size) bytes", length: size)
                return report
            }
            bytes = try fileSystem.readAll(currentPath)
        } catch {
            if error.reason == .notFound {
                note("the file is missing")
            } else {
                report.findings.append(InspectionFinding(unreadable: currentPath, "\(error)"))
            }
            return report
        }
        guard let number = CurrentFile.decode(bytes) else {
            let flip = bytes.count < 64 ? FlippedBit(in: bytes) { CurrentFile.decode($0) != nil } : nil
            note("expected the name of a MANIFEST and its checksum", length: UInt64(bytes.count), flip: flip)
            return report
        }
        readManifest(fileSystem, directory, directory + "/" + ManifestFormat.name(number), &report)
        return report
    }

    private static func readManifest(
        _ fileSystem: any FileSystem,
        _ directory: String,
        _ path: String,
        _ report: inout ManifestReport
    ) {
        report.path = path
        var state: ManifestState?
        var found = report
        let file = LogInspection.file(fileSystem, path: path) { record in
            if let problem = take(record, directory, &state, &found) {
                found.findings.append(
                    InspectionFinding(
                        file: path,
                        offset: record.location.offset,
                        length: UInt64(record.payload.count),
                        what: problem,
                        part: "edit \(found.edits.count)"
                    )
                )
            }
        }
        report = found
        if case .inputOutput(let error) = file.verdict, error.reason == .notFound {
            report.findings.append(
                InspectionFinding(file: path, what: "the MANIFEST that CURRENT names is missing")
            )
            return
        }
        report.findings += LogFindings.findings(of: file, fileSystem)
        if case .tornTail(let location) = file.verdict { report.tornTail = location }
        report.isClosed = file.isClosed
        guard let state else {
            if report.findings.isEmpty {
                report.findings.append(
                    InspectionFinding(file: path, length: file.size, what: "the MANIFEST has no complete initial state")
                )
            }
            return
        }
        if state.isFilePadded, let problem = file.verdict.lossOfEnd(ofPadded: file.size) {
            report.findings.append(
                InspectionFinding(file: path, offset: file.size, what: problem, part: "the end")
            )
        }
        let files = state.tables.values.map { InspectedSSTable($0.table, level: $0.level, in: directory) }
        report.valueFiles = files.filter(\.isValueFile).ordered { $0.number < $1.number }
        report.deadBytes = state.deadBytes
        report.tables = files.filter { !$0.isValueFile }.ordered {
            if $0.level != $1.level { return $0.level < $1.level }
            if $0.level == 0 { return $0.sequenceMax > $1.sequenceMax }
            return compareKeys($0.smallest, $1.smallest) < 0
        }
        report.mark = state.mark
        report.lastSequence = state.lastSequence
        report.logNumber = state.logNumber
        report.identity = state.identity
    }

    /// Applies a MANIFEST record to the report; if the record is invalid, returns the problem.
    private static func take(
        _ record: LogRecord,
        _ directory: String,
        _ state: inout ManifestState?,
        _ report: inout ManifestReport
    ) -> String? {
        guard record.kind == .versionEdit else {
            return "unexpected record of kind \(record.kind) in a tablet's manifest"
        }
        let edit: VersionEdit
        do throws(DecodingError) { edit = try VersionEdit(decoding: record.payload) } catch { return "\(error)" }
        if edit.isSnapshot { state = ManifestState() }
        guard state != nil else { return "the first edit does not hold the whole state" }
        if let problem = state?.apply(edit) { return problem }
        report.edits.append(
            InspectedEdit(
                offset: record.location.offset,
                isSnapshot: edit.isSnapshot,
                added: edit.added.map { InspectedSSTable($0.table, level: $0.level, in: directory) },
                removed: edit.removed,
                mark: edit.mark,
                lastSequence: edit.lastSequence,
                nextFileNumber: edit.nextFileNumber,
                logNumber: edit.logNumber
            )
        )
        return nil
    }
}

/// Converts a `LogFileReport` to findings.
package enum LogFindings {
    package static func findings(of file: LogFileReport, _ fileSystem: any FileSystem) -> [InspectionFinding] {
        if let refusal = file.refusal {
            return [
                InspectionFinding(file: file.path, length: file.size, what: "\(refusal)", part: "header")
            ]
        }
        var findings: [InspectionFinding] = []
        switch file.verdict {
        case .cleanEnd, .tornTail: break
        case .inputOutput(let error): findings.append(InspectionFinding(unreadable: file.path, "\(error)"))
        case .corruption(let location, let proven, let damage):
            findings.append(finding(file, location, proven, damage, fileSystem))
        }
        if let offset = file.slackOffset {
            findings.append(
                InspectionFinding(
                    file: file.path,
                    offset: offset,
                    length: file.size > offset ? file.size - offset : 0,
                    what: "nonzero bytes after the end of the log at \(file.length)",
                    part: "behind the end"
                )
            )
        }
        return findings
    }

    private static func finding(
        _ file: LogFileReport,
        _ location: LogLocation,
        _ proven: UInt64,
        _ damage: LogDamage,
        _ fileSystem: any FileSystem
    ) -> InspectionFinding {
        let start = file.header?.start ?? 0
        var finding = InspectionFinding(
            file: location.path,
            offset: location.offset,
            what: "\(damage); bytes before position \(proven) were durable",
            part: "record log"
        )
        switch damage {
        case .badChunk, .badHeader:
            // Report the damage even if the diagnosis fails.
            guard
                let diagnosis = try? LogInspection.diagnose(
                    fileSystem,
                    path: file.path,
                    number: file.number,
                    offset: location.offset
                )
            else { break }
            let provenEnd = proven > start ? min(proven - start, file.size) : location.offset
            finding.length = (diagnosis.resumesAt ?? max(provenEnd, location.offset)) - location.offset
            if let (stored, found) = diagnosis.checksums, stored != found {
                finding.what =
                    "\(damage): checksum \(hexadecimal(UInt64(found))), stored \(hexadecimal(UInt64(stored))); bytes before position"
                    + " \(proven) were durable"
            }
            if let byte = diagnosis.flippedByte, let bit = diagnosis.flippedBit {
                finding.flip = FlippedBit(byte: byte, bit: bit)
            }
        case .shortFile(let expected, let found): finding.length = expected > found ? expected - found : 0
        case .missingSegment, .recordCount, .disconnected, .badRecord, .missingEntries, .otherTerm, .lostEnd,
            .truncatedByHand:
            break
        }
        return finding
    }
}
