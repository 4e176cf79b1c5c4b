import KVBase
import KVEnvironment
import KVLog
import KVStorage

/// A log named on `walreplay`'s command line.
struct LogTarget {
    /// The files, oldest first.
    let files: [LogFileReport]
    /// The directory of segments; nil if single files were named.
    let directory: String?
}

extension Paths {
    /// The directory that holds the segments: `path` or `path/log`.
    func logDirectory(_ path: String) -> String? {
        for directory in [path, path + "/log"] {
            // A path that cannot be listed is not a log directory.
            let names = (try? fileSystem.list(directory)) ?? []
            if names.contains(where: { LogFormat.segmentNumber($0) != nil }) { return directory }
        }
        return nil
    }

    /// Expands each folder that contains data directories into those directories, and keeps other paths unchanged.
    func nodes(_ names: [String]) throws(ToolFailure) -> [String] {
        var found: [String] = []
        for path in names.map(Self.trimmed) {
            try check(path)
            let isOther =
                !isDirectory(path) || isDataDirectory(path) || logDirectory(path) != nil
                || ManifestInspection.isTablet(fileSystem, path)
            // Unreadable paths were already refused above.
            let below = isOther ? [] : ((try? fileSystem.list(path)) ?? []).ordered().map { path + "/" + $0 }
            let nodes = below.filter(isDataDirectory)
            found += nodes.isEmpty ? [path] : nodes
        }
        return found
    }

    /// Whether `path` is the data directory of a node.
    func isDataDirectory(_ path: String) -> Bool {
        fileSystem.exists(path + "/node.yaml") || fileSystem.exists(path + "/groups")
    }

    /// Reads the named logs, and passes each readable record and its file to `body`.
    func logs(
        _ names: [String],
        _ body: (String, LogRecord) -> Void = { _, _ in }
    ) throws(ToolFailure) -> [LogTarget] {
        guard !names.isEmpty else {
            throw ToolFailure(.usage, "specify a log directory, a log file or a data directory")
        }
        var targets: [LogTarget] = []
        for path in names.map(Self.trimmed) {
            try check(path)
            if isDirectory(path) {
                guard let directory = logDirectory(path) else {
                    // If the log directory exists but cannot be read, report that error instead of "not found".
                    if fileSystem.exists(path + "/log") { try check(path + "/log") }
                    throw ToolFailure(
                        .inputOutput,
                        "\(path): no log segments found in this directory or in its subdirectory 'log'"
                    )
                }
                do throws(FileError) {
                    let files = try LogInspection.segments(fileSystem, directory: directory) { record in
                        body(directory + "/" + LogFormat.segmentName(record.location.number), record)
                    }
                    targets.append(LogTarget(files: files, directory: directory))
                } catch { throw ToolFailure(.inputOutput, "\(error)") }
            } else {
                try refuseOthers(path)
                let file = LogInspection.file(fileSystem, path: path) { body(path, $0) }
                targets.append(LogTarget(files: [file], directory: nil))
            }
        }
        return targets
    }

    /// Throws a usage error with a hint if the path is a table, `CURRENT` or `node.yaml` rather than a log.
    private func refuseOthers(_ path: String) throws(ToolFailure) {
        let name = fileName(of: path)
        if SSTableCheck.isTable(name) {
            throw ToolFailure(.usage, "\(path) is a table, not a log; use: sstdump verify \(path)")
        }
        guard name == "CURRENT" || name == "node.yaml" else { return }
        throw ToolFailure(.usage, "\(path) is not a log file; specify its directory, \(parentDirectory(of: path))")
    }
}

extension LogTarget {
    /// Describes the log's torn tail, which holds only unacknowledged writes.
    var tornTails: [String] {
        guard let last = files.last, case .tornTail(let location) = last.verdict else { return [] }
        return ["\(location)"]
    }
}
