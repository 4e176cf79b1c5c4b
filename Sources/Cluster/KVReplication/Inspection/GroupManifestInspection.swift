import KVBase
package import KVEnvironment
package import KVLog
package import KVStorage

/// The readable contents of a group's manifest.
package struct GroupManifestReport: Sendable {
    package var path: String
    /// The state in the last readable record, if any.
    package var state: GroupManifestState?
    /// The group's membership; nil if it is missing or cannot be decoded.
    package var membership: GroupMembership?
    /// The number of readable records.
    package var recordCount = 0
    package var findings: [InspectionFinding] = []
    /// The position of an incomplete last write, which was never acknowledged.
    package var tornTail: LogLocation?
    /// The manifest's size in bytes.
    package var size: UInt64 = 0
}

/// Reads groups' manifests for tools; changes nothing.
package enum GroupManifestInspection {
    /// Reads the manifest in a group's directory.
    package static func read(_ fileSystem: any FileSystem, _ directory: String) -> GroupManifestReport {
        let path = directory + "/MANIFEST"
        var report = GroupManifestReport(path: path)
        guard fileSystem.exists(path) else {
            report.findings.append(
                InspectionFinding(file: path, offset: 0, length: 0, what: "the file is missing", part: "group manifest")
            )
            return report
        }
        var found = report
        func add(_ record: LogRecord, _ what: String) {
            found.findings.append(
                InspectionFinding(
                    file: path,
                    offset: record.location.offset,
                    length: UInt64(record.payload.count),
                    what: what,
                    part: "record \(record.sequence)"
                )
            )
        }
        let file = LogInspection.file(fileSystem, path: path) { record in
            guard record.kind == .groupEdit else {
                return add(record, "a record of kind \(record.kind) in a group's manifest")
            }
            do throws(DecodingError) {
                let state = try GroupManifestState(record.payload)
                if !state.membership.isEmpty { found.membership = try GroupMembership(decoding: state.membership) }
                found.state = state
                found.recordCount += 1
            } catch { add(record, "\(error)") }
        }
        report = found
        report.size = file.size
        report.findings += LogFindings.findings(of: file, fileSystem)
        if report.state?.isFilePadded == true, report.findings.isEmpty,
            let problem = file.verdict.lossOfEnd(ofPadded: file.size)
        {
            report.findings.append(InspectionFinding(file: path, offset: file.size, length: 0, what: problem))
        }
        if case .tornTail(let location) = file.verdict { report.tornTail = location }
        if report.state == nil, report.findings.isEmpty {
            report.findings.append(
                InspectionFinding(file: path, offset: 0, length: file.size, what: "it holds no state")
            )
        }
        return report
    }
}
