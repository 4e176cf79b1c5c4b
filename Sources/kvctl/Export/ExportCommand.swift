import ArgumentParser
import FoundationEssentials
import Glibc
import KVClient
import KVRedisFormat
import KVTransfer
import SystemPackage

struct ExportCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "export",
        abstract: "Export keys and values for 'kvctl import', Redis or Valkey.",
        discussion: """
            The jsonl format has one {"key":…,"value":…} object per line and preserves expiry times. Data that is not \
            UTF-8 is written in base64, as key64 or value64. A collection or a stream is written as \
            {"key":…,"type":…,"part":1,"elements":[…]}, a large one in several lines.

            The tsv format has a key column and a value column. Data that is not plain text is written as base64:…, \
            so import the file with --decode-base64. It cannot hold collections or expiry times: they are left out \
            and counted, and the exit code is 7.

            These two formats are not snapshots. Keys are read page by page, and each page is linearizable only \
            within a shard.

            The rdb format is the file that Redis and Valkey load. It has all databases, types, expiries and function \
            libraries. It is made from a snapshot, so it needs administrator rights and temporary disk space.

            No format has etcd keyspaces; save them with 'kvctl snapshot'.
            """
    )

    @OptionGroup var global: GlobalOptions
    @Option(help: "Set the file format. Default: the file's extension, otherwise jsonl.") var format: Format?
    @Option(help: "Set the read consistency.") var consistency = KVClient.Consistency.linearizable
    @Option(help: "Export only keys with this prefix, from every database.") var prefix: String?
    @Option(help: "Start at this key (inclusive).") var start: String?
    @Option(help: "Stop at this key (exclusive).") var end: String?
    @Flag(help: "Write bitmaps in full in jsonl and tsv, for other programs and earlier releases of kvctl.")
    var keepZeros = false
    @Option(name: .customLong("for"), help: "Write an RDB file for this server. Default: redis-7.4.")
    var server: RDBTarget?
    @Option(help: ArgumentHelp("Make the RDB file from this backup, without contacting the cluster.", valueName: "dir"))
    var backup: String?
    @Option(
        help: ArgumentHelp(
            "Keep the snapshot for an RDB file in this directory. Default: the file's directory.",
            valueName: "dir"
        )
    )
    var workDir: String?
    @Argument(help: "Write to this file; - means standard output.") var file = "-"

    enum Format: String, CaseIterable, ExpressibleByArgument {
        case jsonl, tsv, rdb
    }

    var chosenFormat: Format { format ?? (server == nil ? Format(rawValue: fileExtension) ?? .jsonl : .rdb) }

    func validate() throws {
        guard global.local.output == .table || file != "-" else {
            throw ValidationError("-o json and -o yaml print a summary on standard output; name a file for the records")
        }
        // Refuse a `.csv` name unless `--format` is given, because a later import would parse the file as CSV.
        guard format != nil || fileExtension != "csv" else {
            throw ValidationError("cannot export CSV, because it cannot hold binary data; name the file .jsonl or .tsv")
        }
        guard chosenFormat == .rdb || (server == nil && backup == nil && workDir == nil) else {
            throw ValidationError("--for, --backup and --work-dir apply only to --format rdb")
        }
    }

    private var fileExtension: String { FilePath(file).extension?.lowercased() ?? "" }

    func run() async throws {
        let keys = global.keyFormat
        let names = NameRange(
            prefix: try prefix.map(keys.parse) ?? [],
            start: try start.map(keys.parse) ?? [],
            end: try end.map(keys.parse)
        )
        if chosenFormat == .rdb { try await exportRDB(names) } else { try await exportLines(names) }
    }

    private func exportRDB(_ names: NameRange) async throws {
        guard file != "-" || !isTerminal else {
            throw ValidationError("an RDB file is binary; name a file, or redirect standard output")
        }
        if let backup {
            return try await global.local.performAsync { try await exportRDB(names, from: .backup(path: backup)) }
        }
        try await global.performOverHTTP { session in
            let timeout = global.timeout.duration
            try await exportRDB(
                names,
                from: .cluster(session.client, isStale: consistency == .stale, timeout: timeout)
            )
        }
    }

    private func exportRDB(_ names: NameRange, from source: RDBExportRun.Source) async throws {
        let target = server ?? .redis7
        let export = RDBExportRun(source: source, target: target, file: file, workDirectory: workDir, names: names)
        let summary = try await export.run()
        for warning in summary.warnings { write("warning: \(warning)\n", to: .standardError) }
        let libraries = "\(summary.libraries) function \(summary.libraries == 1 ? "library" : "libraries")"
        let text =
            "\(counted(Int(summary.records), "key")), \(libraries), \(summary.bytes) bytes, for \(target.rawValue)"
        try report(summary, text, problem: summary.problem)
    }

    private func exportLines(_ names: NameRange) async throws {
        let format = chosenFormat
        try await global.perform { session in
            guard let writer = RecordWriter(format == .tsv ? .tsv : .jsonl) else {
                throw CtlFailure(.error, "bad_format", "export cannot write \(format.rawValue)")
            }
            let output = try open()
            var export = ExportRun(session.client, names, consistency, writer, writesCollections: format == .jsonl) {
                lines in
                if file == "-" { write(lines) } else { try output.writeAll(lines) }
            }
            export.keepsZeros = keepZeros
            let summary = try await export.run()
            if file != "-" {
                try output.synchronize()
                try output.close()
            }
            if (try? await session.client.readableEtcdKeyspaces())?.isEmpty == false {
                write("warning: \(EtcdKeyspaceCommand.omission)\n", to: .standardError)
            }
            if await lacksSelect(session.client) {
                let text =
                    "this user may not run SELECT, so only database 0 was exported; an administrator can allow it"
                write("warning: \(text) with 'kvctl user set NAME +select'\n", to: .standardError)
            }
            try report(summary, "\(summary.records) records, \(summary.bytes) bytes", problem: summary.problem)
        }
    }

    private func lacksSelect(_ client: KVClient) async -> Bool {
        do {
            _ = try await client.execute([Array("SELECT".utf8), Array("0".utf8)], isRead: true)
            return false
        } catch {
            return if case .rejected("NOPERM", _) = error { true } else { false }
        }
    }

    private func report(_ summary: some Encodable, _ text: String, problem: String?) throws {
        try present(summary, failure: problem.map(CtlFailure.partial)) {
            write(text + "\n", to: .standardError)
            if let problem { write("kvctl: \(problem)\n", to: .standardError) }
        }
    }

    private func open() throws -> FileDescriptor {
        guard file != "-" else { return .standardOutput }
        do {
            return try FileDescriptor.create(file, isSecret: true)
        } catch {
            throw CtlFailure(.error, "cannot_write", "cannot write \(file): \(error)")
        }
    }
}
