import KVEnvironment
import KVLog

extension WALReplay {
    /// Truncates a log file after a record and removes the later segments, keeping a backup of everything.
    ///
    /// The `at` argument must point to the end of a record or of the header. If `name` is a file, the argument is an
    /// offset in that file; if `name` is a directory, it is a position in the whole log. If `writes` is false, this is
    /// a dry run.
    ///
    /// The file is copied and synced, later segments are renamed newest first, and then the file is truncated. Nothing
    /// changes if a node has the directory open.
    package func truncate(_ name: String, at: UInt64, writes: Bool) throws(ToolFailure) -> ToolExit {
        let path = Paths.trimmed(name)
        try paths.check(path)
        let plan = try truncationPlan(path, at)
        let lost = plan.recordsBehind + plan.later.reduce(0) { $0 + $1.recordCount }
        let proven = max(plan.file.provenThrough, plan.later.map(\.provenThrough).max() ?? 0)
        let newEnd = (plan.file.header?.start ?? 0) + plan.offset
        var what = "\(lost) readable records and \(plan.later.count) later files"
        if proven > newEnd {
            what += ", including \(proven - newEnd) durable bytes: acknowledged writes may be among them"
        }
        guard writes else {
            output.verdict(
                Verdict(.ok, "nothing was written; truncating \(plan.file.path) at \(plan.offset) would remove \(what)")
            )
            output.note("to truncate, run: walreplay truncate \(path) --at \(at) --write")
            return .ok
        }
        let locks = try takeLocks(plan.file.path)
        defer { for lock in locks { lock.release() } }
        let backups: [String]
        do throws(FileError) { backups = try perform(plan) } catch {
            throw ToolFailure(.inputOutput, "\(error); nothing is lost: the backups are next to the log files")
        }
        output.verdict(Verdict(.ok, "\(plan.file.path) now ends at \(plan.offset); removed \(what)"))
        for backup in backups { output.row("backup", [("file", .text(backup))], "backup \(backup)") }
        output.note(
            "a node must not vote with a truncated log, so it does not start while the backup exists. Read or replay the log, then restore the"
                + " backup or replace the node"
        )
        return .ok
    }

    private struct TruncationPlan {
        let file: LogFileReport
        /// The file's new length.
        let offset: UInt64
        let recordsBehind: UInt64
        let later: [LogFileReport]
    }

    private func truncationPlan(_ path: String, _ at: UInt64) throws(ToolFailure) -> TruncationPlan {
        var starts: [String: [UInt64]] = [:]
        let isDirectory = paths.isDirectory(path)
        let target = isDirectory ? path : segmentDirectory(of: path) ?? path
        let files = try paths.logs([target]) { file, record in starts[file, default: []].append(record.location.offset)
        }
        .flatMap(\.files)
        let chosen = files.lastIndex { file in
            if !isDirectory { return file.path == path || files.count == 1 }
            return (file.header?.start ?? .max) <= at
        }
        guard let chosen, let header = files[chosen].header else {
            throw ToolFailure(.inputOutput, "position \(at) is not in any file of \(path) that has a readable header")
        }
        let file = files[chosen]
        let offset = isDirectory ? at - header.start : at
        let records = starts[file.path] ?? []
        // The valid offsets are the start of each record and the end of the readable part.
        let ends = Set(records + [file.length])
        guard ends.contains(offset) else {
            let before = ends.filter { $0 < offset }.max().map { "\($0)" } ?? "none"
            let after = ends.filter { $0 > offset }.min().map { "\($0)" } ?? "none"
            throw ToolFailure(
                .usage,
                "offset \(offset) of \(file.path) is not between two records; the nearest valid offsets are \(before) and \(after)"
            )
        }
        return TruncationPlan(
            file: file,
            offset: offset,
            recordsBehind: UInt64(records.count { $0 >= offset }),
            later: Array(files[(chosen + 1)...])
        )
    }

    /// Returns the parent directory if `path` names a log segment, and nil otherwise.
    private func segmentDirectory(of path: String) -> String? {
        let name = fileName(of: path)
        return LogFormat.segmentNumber(name) == nil ? nil : parentDirectory(of: path)
    }

    /// Locks every data directory above the file, so that no node can start during the truncation.
    private func takeLocks(_ path: String) throws(ToolFailure) -> [any FileLock] {
        var locks: [any FileLock] = []
        for directory in directories(above: path, countMax: 4) where fileSystem.exists(directory + "/LOCK") {
            do throws(FileError) { locks.append(try fileSystem.lock(directory + "/LOCK")) } catch {
                for lock in locks { lock.release() }
                throw ToolFailure(
                    .inputOutput,
                    "cannot lock \(directory): \(error); if a node is using it, stop the node"
                )
            }
        }
        return locks
    }

    private func perform(_ plan: TruncationPlan) throws(FileError) -> [String] {
        let directory = parentDirectory(of: plan.file.path)
        var backups = [unusedName(plan.file.path)]
        try fileSystem.copyFile(plan.file.path, to: backups[0])
        try fileSystem.synchronizeDirectory(directory)
        for file in plan.later.reversed() {
            let backup = unusedName(file.path)
            try fileSystem.rename(file.path, to: backup)
            try fileSystem.synchronizeDirectory(directory)
            backups.append(backup)
        }
        let file = try fileSystem.open(plan.file.path, .readWrite)
        defer { file.close() }
        try file.truncate(to: plan.offset)
        try file.synchronize()
        return backups
    }

    private func unusedName(_ path: String) -> String {
        var number = 1
        while fileSystem.exists("\(path)\(LogFormat.backupInfix)\(number)") { number += 1 }
        return "\(path)\(LogFormat.backupInfix)\(number)"
    }
}
