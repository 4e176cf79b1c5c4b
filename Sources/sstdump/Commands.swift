import ArgumentParser
import KVInspection
import KVOfflineTool
import KVPosix

extension SSTDumpTool {
    struct Summary: ParsableCommand {
        static let configuration = CommandConfiguration(abstract: "Summarize tablets and tables.")
        @OptionGroup var common: CommonOptions
        @Argument(help: "Read these table files or directories.") var paths: [String]

        func run() throws { try common.run { tool throws(ToolFailure) in try tool.summary(paths) } }
    }

    struct Properties: ParsableCommand {
        static let configuration = CommandConfiguration(abstract: "Show the properties stored in each table.")
        @OptionGroup var common: CommonOptions
        @Argument(help: "Read these table files or directories.") var paths: [String]

        func run() throws { try common.run { tool throws(ToolFailure) in try tool.properties(paths) } }
    }

    struct Blocks: ParsableCommand {
        static let configuration = CommandConfiguration(abstract: "List every block and whether it is readable.")
        @OptionGroup var common: CommonOptions
        @Argument(help: "Read these table files or directories.") var paths: [String]

        func run() throws { try common.run { tool throws(ToolFailure) in try tool.blocks(paths) } }
    }

    struct Entries: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "List all versions of all entries in key order."
        )
        @OptionGroup var common: CommonOptions
        @Option(help: "Start at this key.") var from: String?
        @Option(help: "Stop before this key.") var to: String?
        @Option(help: "Show at most this many entries.") var limit: UInt64?
        @Flag(help: "Show values, not only their lengths.") var values = false
        @Flag(help: "Show only the newest version of each key, and skip deleted and expired keys.")
        var visible = false
        @Argument(help: "Read these table files or directories.") var paths: [String]

        func run() throws {
            var selection = SSTDump.EntrySelection()
            selection.from = from
            selection.to = to
            selection.limit = limit
            selection.showsValues = values
            selection.onlyVisible = visible
            try common.run { [selection] tool throws(ToolFailure) in try tool.entries(paths, selection) }
        }
    }

    struct Export: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Export the live keys of a node's tablets as JSON lines for kvctl import.",
            discussion:
                "The keys go to standard output, in the format of kvctl export. The verdict goes to standard error."
        )
        @Argument(help: "Read these table files or directories.") var paths: [String]

        func run() throws {
            let output = Output(.json) { writeOut($0) }
            let verdict: Verdict
            do throws(ToolFailure) {
                verdict = try SSTDump(PosixFileSystem(), output).export(paths, .posix)
            } catch {
                throw SSTDumpTool.report(error)
            }
            output.flush()
            printError(verdict.line)
            if verdict.exit != .ok { throw ExitCode(verdict.exit.rawValue) }
        }
    }

    struct Verify: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Verify every byte of tables, tablets or a whole data directory."
        )
        @OptionGroup var common: CommonOptions
        @Option(help: "Read the node's log from this directory (log.dir), if it is outside the data directory.")
        var logDir: String?
        @Argument(help: "Read these table files or directories.") var paths: [String]

        func run() throws {
            try common.run { tool throws(ToolFailure) in try tool.verify(paths, logDirectory: logDir) }
        }
    }

    struct Get: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Show the current value of a key in the tables.",
            usage: "sstdump get PATH ... KEY"
        )
        @OptionGroup var common: CommonOptions
        @Option(help: "Read the node's log from this directory (log.dir), if it is outside the data directory.")
        var logDir: String?
        @Argument(help: "Specify table files or directories, followed by the key.") var words: [String]

        func validate() throws { try requireKey(words) }
        func run() throws {
            try common.run { tool throws(ToolFailure) in
                try tool.get(Array(words.dropLast()), key: words.last ?? "", logDirectory: logDir)
            }
        }
    }

    struct Find: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Trace the history of a key through the manifest, tables and logs.",
            usage: "sstdump find PATH ... KEY"
        )
        @OptionGroup var common: CommonOptions
        @Option(help: "Read the node's log from this directory (log.dir), if it is outside the data directory.")
        var logDir: String?
        @Argument(help: "Specify table files or directories, followed by the key.") var words: [String]

        func validate() throws { try requireKey(words) }
        func run() throws {
            try common.run { tool throws(ToolFailure) in
                try tool.find(Array(words.dropLast()), key: words.last ?? "", logDirectory: logDir)
            }
        }
    }

    struct Manifest: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Show the manifest's edits and the tables in each level."
        )
        @OptionGroup var common: CommonOptions
        @Argument(help: "Read these tablet directories.") var paths: [String]

        func run() throws { try common.run { tool throws(ToolFailure) in try tool.manifest(paths) } }
    }

    struct Stats: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract:
                "Show statistics per level: files, bytes, compression ratio, deletions and the filters' false-positive rate."
        )
        @OptionGroup var common: CommonOptions
        @Argument(help: "Read these table files or directories.") var paths: [String]

        func run() throws { try common.run { tool throws(ToolFailure) in try tool.stats(paths) } }
    }

    struct Salvage: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Copy all readable keys into a new tablet. The damaged tablet is not changed."
        )
        @OptionGroup var common: CommonOptions
        @Option(help: "Create the new tablet in this directory.") var into: String
        @Argument(help: "Read these table files, or one tablet directory.") var paths: [String]

        func run() throws {
            try common.run { tool throws(ToolFailure) in try tool.salvage(paths, into: into, .posix) }
        }
    }
}

private func requireKey(_ words: [String]) throws {
    guard words.count >= 2 else { throw ValidationError("a path and a key are needed: PATH … KEY") }
}
