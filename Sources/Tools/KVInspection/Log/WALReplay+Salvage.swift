import KVBase
import KVEnvironment
import KVLog
import KVRaft
import KVReplication
import KVStorage

extension WALReplay {
    /// Copies every readable record, including records after damage, into a new log in `directory`.
    ///
    /// Each input file becomes one segment, and numbering starts at the first file's number. A standalone tablet can
    /// therefore use the result as its log. A node's salvaged log is only for reading, exporting and replaying. The
    /// node must not vote with it.
    package func salvage(_ name: String, into directory: String) throws(ToolFailure) -> ToolExit {
        let path = Paths.trimmed(name)
        let targets = try paths.logs([path])
        let files = targets.flatMap(\.files)
        let identity = files.lazy.compactMap(\.header).first?.identity ?? []
        try fileSystem.makeNewDirectory(directory)
        var gaps: [LogGap] = []
        var saved: UInt64 = 0
        var unknown = 0
        do {
            let writer = try LogWriter.open(
                fileSystem,
                directory: directory,
                identity: identity,
                segmentBytes: 1 << 20,
                after: LogContents(emptyIn: directory),
                firstNumber: max(1, files.first?.number ?? 1)
            )
            // Keeps one segment per file, because a tablet uses segment numbers to decide which records to drop.
            writer.rollsByItself = false
            for (index, file) in files.enumerated() {
                if index > 0 { try writer.roll() }
                let next = index + 1 < files.count ? files[index + 1].header : nil
                let limit = next?.predecessorNumber == file.number ? next?.predecessorLength : nil
                let number = file.number == 0 ? 1 : file.number
                gaps += try LogInspection.salvage(fileSystem, path: file.path, number: number, limit: limit) {
                    (record) throws(LogError) in
                    guard case .success = decode(record, file.path) else {
                        unknown += 1
                        return
                    }
                    saved += 1
                    try writer.append(record.kind, record.payload)
                }
            }
            try writer.close()
        } catch {
            throw ToolFailure(.inputOutput, "cannot salvage \(path) into \(directory): \(error)")
        }
        let findings = findings(targets)
        let exit = conclude(targets, findings, "\(saved) records were written to \(directory)")
        output.row(
            "salvaged",
            [("directory", .text(directory)), ("records", .number(saved)), ("unknown", .count(unknown))],
            "\(saved) records were written to \(directory)\(unknown > 0 ? "; \(unknown) invalid records were skipped" : "")"
        )
        output.table(
            "gap",
            ["file", "offset", "length"],
            gaps.map { [.text($0.path), .number($0.offset), .number($0.length)] }
        )
        showMissing(directory)
        output.findings(findings.advised())
        return exit
    }

    /// Prints the gaps in each group's salvaged log.
    private func showMissing(_ directory: String) {
        var seen: [GroupID: (first: LogIndex, last: LogIndex, missing: [ClosedRange<LogIndex>])] = [:]
        // The log was just written. If it is unreadable, the next command that reads it will report that.
        _ = try? LogInspection.segments(fileSystem, directory: directory) { record in
            guard case .success(.node(.entries(let group, let entries))) = decode(record, directory),
                let first = entries.first?.index, let last = entries.last?.index
            else { return }
            guard var bounds = seen[group] else {
                seen[group] = (first, last, [])
                return
            }
            if first > bounds.last + 1 { bounds.missing.append((bounds.last + 1)...(first - 1)) }
            bounds.last = max(bounds.last, last)
            seen[group] = bounds
        }
        for (group, bounds) in seen.ordered(by: { $0.key < $1.key }) {
            let missing = bounds.missing.map { "\($0.lowerBound)..\($0.upperBound)" }
            output.row(
                "indexes",
                [
                    ("group", .number(UInt64(group.rawValue))), ("first", .number(bounds.first)),
                    ("last", .number(bounds.last)), ("missing", .list(missing.map { .text($0) })),
                ],
                "group \(group): indexes \(bounds.first)..\(bounds.last)"
                    + (missing.isEmpty ? ", none missing" : ", missing \(missing.joined(separator: ", "))")
            )
        }
    }
}
