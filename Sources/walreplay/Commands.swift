import ArgumentParser
import KVInspection
import KVOfflineTool

extension WALReplayTool {
    struct Summary: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Summarize the log's files, how each one ends, and its groups."
        )
        @OptionGroup var common: CommonOptions
        @Argument(help: "Read these log directories, log files or data directories.") var paths: [String]

        func run() throws { try common.run { tool throws(ToolFailure) in try tool.summary(paths) } }
    }

    struct Records: ParsableCommand {
        static let configuration = CommandConfiguration(abstract: "List the records in the order they are stored.")
        @OptionGroup var common: CommonOptions
        @Option(help: "Show only this group.") var group: UInt32?
        @Option(help: "Start at this entry index.") var from: UInt64?
        @Option(help: "Stop after this entry index.") var to: UInt64?
        @Option(help: "Show only entries of this term.") var term: UInt64?
        @Option(help: "Show only records of this type, such as raft-entries or raft-state.") var type: String?
        @Flag(help: "Show values and the arguments of commands on collections, not only their lengths.") var values =
            false
        @Argument(help: "Read these log directories, log files or data directories.") var paths: [String]

        func run() throws {
            var selection = WALReplay.RecordSelection()
            selection.group = group
            selection.from = from
            selection.to = to
            selection.term = term
            selection.type = type
            selection.showsValues = values
            try common.run { [selection] tool throws(ToolFailure) in try tool.records(paths, selection) }
        }
    }

    struct Verify: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Verify every byte of a log or of a whole data directory."
        )
        @OptionGroup var common: CommonOptions
        @Option(help: "Read the node's log from this directory (log.dir), if it is outside the data directory.")
        var logDir: String?
        @Argument(help: "Verify these data directories, log directories or log files.") var paths: [String]

        func run() throws {
            try common.run { tool throws(ToolFailure) in try tool.verify(paths, logDirectory: logDir) }
        }
    }

    struct State: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Show the term, vote, commit index and index range of each group."
        )
        @OptionGroup var common: CommonOptions
        @Argument(help: "Read these log directories or data directories.") var paths: [String]

        func run() throws { try common.run { tool throws(ToolFailure) in try tool.state(paths) } }
    }

    struct Truncate: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract:
                "Truncate a log after a record, and keep backups next to its files. Without --write, only show what would be removed."
        )
        @OptionGroup var common: CommonOptions
        @Option(help: "Truncate at this offset of a file. For a directory, give the position in the whole log.") var at:
            UInt64
        @Flag(help: "Change the files, instead of doing a dry run.") var write = false
        @Argument(help: "Truncate this log file or log directory.") var path: String

        func run() throws {
            try common.run { tool throws(ToolFailure) in try tool.truncate(path, at: at, writes: write) }
        }
    }

    struct Salvage: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Copy all readable records into a new log. The damaged log is not changed."
        )
        @OptionGroup var common: CommonOptions
        @Option(help: "Create the new log in this directory.") var into: String
        @Argument(help: "Read this log directory or log file.") var path: String

        func run() throws {
            try common.run { tool throws(ToolFailure) in try tool.salvage(path, into: into) }
        }
    }

    struct Export: ParsableCommand {
        enum Format: String, ExpressibleByArgument, CaseIterable {
            case jsonl
        }
        static let configuration = CommandConfiguration(
            abstract:
                "Export each logged command and its value as a line of JSON. Entries that a later leader replaced are skipped."
        )
        @OptionGroup var common: CommonOptions
        @Option(help: "Set the export format.") var format = Format.jsonl
        @Option(help: "Show only this group.") var group: UInt32?
        @Argument(help: "Read these log directories, log files or data directories.") var paths: [String]

        func run() throws {
            try common.run(as: .json) { tool throws(ToolFailure) in try tool.export(paths, group: group) }
        }
    }

    struct Replay: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Build new tablets from a copy of a node by applying its log to its tablets.",
            discussion: """
                With --shard, the --into directory becomes that shard's tablet. Otherwise it gets one tablet per shard. \
                --until takes an index or a time (2026-03-01T12:00:00Z, or time:MILLISECONDS since 1970). A replay \
                cannot end earlier than the data that is already in the tablets.
                """
        )
        @OptionGroup var common: CommonOptions
        @Option(help: "Write the tablets to this new directory.") var into: String
        @Option(help: "Replay this group.") var group: UInt32 = 1
        @Option(help: "Replay only this shard. (default: all shards of the group)") var shard: UInt32?
        @Option(help: "Stop after this index or time. (default: the last committed entry in the log)")
        var until: String?
        @Option(help: "Read the node's log from this directory (log.dir), if it is outside the data directory.")
        var logDir: String?
        @Argument(help: "Read this copy of a node's data directory.") var data: String

        func run() throws {
            var options = WALReplay.ReplayOptions()
            options.group = group
            options.shard = shard
            options.logDirectory = logDir
            if let until {
                guard let end = WALReplay.ReplayEnd(until) else {
                    throw ValidationError("'\(until)' is neither an index nor a time such as 2026-03-01T12:00:00Z")
                }
                options.until = end
            }
            try common.run { [options] tool throws(ToolFailure) in try tool.replay(data, into: into, options, .posix) }
        }
    }
}
