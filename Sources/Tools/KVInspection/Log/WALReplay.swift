import KVBase
package import KVEnvironment
import KVLog
import KVRaft
import KVReplication
import KVStorage

/// The commands of `walreplay`, which read a log or a whole node and print their verdict first.
///
/// Only `truncate`, `salvage` and `replay` write files.
package struct WALReplay {
    package static let commands = [
        "summary", "records", "verify", "state", "truncate", "salvage", "export", "replay",
    ]

    let fileSystem: any FileSystem
    let output: Output

    package init(_ fileSystem: any FileSystem, _ output: Output) {
        self.fileSystem = fileSystem
        self.output = output
    }

    var paths: Paths { Paths(fileSystem: fileSystem) }

    /// Damage in the log files, and records with invalid content.
    func findings(_ targets: [LogTarget], _ records: [InspectionFinding] = []) -> [InspectionFinding] {
        var findings = targets.flatMap(\.files).flatMap { LogFindings.findings(of: $0, fileSystem) } + records
        for target in targets { tellLosses(target, &findings) }
        return findings
    }

    /// Computes how many records a damaged segment lost, from the record count in the next segment's header.
    private func tellLosses(_ target: LogTarget, _ findings: inout [InspectionFinding]) {
        for (file, next) in zip(target.files, target.files.dropFirst()) where file.isDamaged {
            guard let before = file.header?.lastSequence, let after = next.header?.lastSequence,
                after >= before + file.recordCount
            else { continue }
            let lost = after - before - file.recordCount
            for index in findings.indices where findings[index].file == file.path && findings[index].lost == nil {
                findings[index].lost =
                    "\(lost) of \(after - before) records of this file: \(before + file.recordCount + 1)..\(after) of the log"
            }
        }
        guard let last = target.files.last, last.isDamaged else { return }
        for index in findings.indices where findings[index].file == last.path && findings[index].lost == nil {
            findings[index].lost = "all records of this file after the damage, unless they are salvaged"
        }
    }

    func conclude(_ targets: [LogTarget], _ findings: [InspectionFinding], _ message: String) -> ToolExit {
        let verdict = Verdict(findings, tornTails: targets.flatMap(\.tornTails), message)
        output.verdict(verdict)
        return verdict.exit
    }

    /// Decodes a record, or returns a finding if it is malformed.
    func decode(_ record: LogRecord, _ path: String) -> Result<RecordContent, InspectionFinding> {
        do throws(DecodingError) {
            return .success(try RecordContent(record))
        } catch {
            return .failure(InspectionFinding(record, in: path, "\(record.kind): \(error)"))
        }
    }

    /// Verifies the checksum of each Raft entry in the record.
    func wrongEntry(_ content: RecordContent, _ record: LogRecord, _ path: String) -> InspectionFinding? {
        guard case .node(.entries(let group, let entries)) = content,
            let wrong = entries.first(where: { !$0.holdsChecksum(group: group) })
        else { return nil }
        return InspectionFinding(record, in: path, "entry \(wrong.index) of group \(group) does not match its checksum")
    }

    /// Reads the logs and checks every record.
    func readAll(_ names: [String]) throws(ToolFailure) -> (targets: [LogTarget], findings: [InspectionFinding]) {
        var wrong: [InspectionFinding] = []
        let targets = try paths.logs(names) { path, record in
            switch decode(record, path) {
            case .success(let content): if let finding = wrongEntry(content, record, path) { wrong.append(finding) }
            case .failure(let finding): wrong.append(finding)
            }
        }
        return (targets, findings(targets, wrong))
    }

    // MARK: Summary and state

    /// Prints the files of a log, how each file ends, and the state of each group.
    package func summary(_ names: [String]) throws(ToolFailure) -> ToolExit {
        let (targets, findings) = try readAll(names)
        let files = targets.flatMap(\.files)
        let records = files.reduce(UInt64(0)) { $0 + $1.recordCount }
        let exit = conclude(targets, findings, "\(SSTDump.count(files.count, "file")), \(records) records")
        output.table(
            "file",
            ["file", "bytes", "used", "records", "start", "provenThrough", "end"],
            files.map { file in
                [
                    .text(file.path), .number(file.size), .number(file.length), .number(file.recordCount),
                    .optional(file.header?.start), .number(file.provenThrough), .text(Self.ending(file)),
                ]
            }
        )
        showGroups(targets)
        output.findings(findings.advised())
        return exit
    }

    private static func ending(_ file: LogFileReport) -> String {
        if file.refusal != nil { return "refused" }
        switch file.verdict {
        case .cleanEnd(_, let isClosed): return isClosed ? "closed" : "clean end"
        case .tornTail(let location): return "torn at \(location.offset)"
        case .corruption(let location, _, _): return "damaged at \(location.offset)"
        case .inputOutput: return "unreadable"
        }
    }

    /// Prints each group's term, vote, commit index and log range.
    package func state(_ names: [String]) throws(ToolFailure) -> ToolExit {
        let (targets, findings) = try readAll(names)
        let exit = conclude(targets, findings, "the state of each group according to the log")
        showGroups(targets)
        output.findings(findings.advised())
        return exit
    }

    private func showGroups(_ targets: [LogTarget]) {
        for directory in targets.compactMap(\.directory) {
            // An unreadable log has no state to show, and already appears in the findings.
            guard let log = try? OfflineNodeLog(fileSystem, directory: directory), !log.groups.isEmpty else { continue }
            output.heading("")
            output.table(
                "group",
                ["log", "group", "term", "vote", "commit", "first", "last", "lastTerm", "cut", "cutTerm"],
                log.groups.ordered { $0.key < $1.key }.map { group, state in
                    [
                        .text(directory), .number(UInt64(group.rawValue)), .number(state.hardState.term),
                        .optional(state.hardState.vote?.rawValue), .number(state.hardState.commit),
                        .number(state.truncation.index + 1), .number(state.lastIndex), .number(state.lastTerm),
                        .number(state.truncation.index), .number(state.truncation.term),
                    ]
                }
            )
        }
    }
}

extension InspectionFinding {
    /// Creates a finding for a log record with invalid content.
    init(_ record: LogRecord, in path: String, _ what: String) {
        let length = UInt64(record.payload.count)
        self.init(
            file: path,
            offset: record.location.offset,
            length: length,
            what: what,
            part: "record \(record.sequence)"
        )
    }
}
