import ArgumentParser
import FoundationEssentials
import Glibc
import KVClient
import SystemPackage

struct ExportCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "export",
        abstract: "Export keys and values in a format that 'kvctl import' can read.",
        discussion: """
            The jsonl format has one {"key":…,"value":…} object per line and preserves expiry times. Data that is not \
            UTF-8 is written in base64, as key64 or value64. A collection or a stream is written as \
            {"key":…,"type":…,"part":1,"elements":[…]}, a large one in several lines.

            The tsv format has a key column and a value column, and no expiry times. Data that is not plain text is \
            written as base64:…, so import the file with --decode-base64. It cannot hold collections: they are \
            left out and counted, and the exit code is 7.

            An export is not a snapshot. Keys are read page by page, and each page is linearizable only within a \
            shard.
            """
    )

    @OptionGroup var global: GlobalOptions
    @Option(help: "Set the file format. Default: the file's extension, otherwise jsonl.") var format: LineFormat?
    @Option(help: "Set the read consistency.") var consistency = KVClient.Consistency.linearizable
    @Option(help: "Export only keys with this prefix.") var prefix: String?
    @Option(help: "Start at this key (inclusive).") var start: String?
    @Option(help: "Stop at this key (exclusive).") var end: String?
    @Argument(help: "Write to this file; - means standard output.") var file = "-"

    enum LineFormat: String, CaseIterable, ExpressibleByArgument {
        case jsonl, tsv

        var records: RecordFormat { self == .tsv ? .tsv : .jsonl }
    }

    func validate() throws {
        guard global.output == .table || file != "-" else {
            throw ValidationError("-o json and -o yaml print a summary on standard output; name a file for the records")
        }
        // Refuse a `.csv` name unless `--format` is given, because a later import would parse the file as CSV.
        guard format != nil || fileExtension != "csv" else {
            throw ValidationError("cannot export CSV, because it cannot hold binary data; name the file .jsonl or .tsv")
        }
    }

    private var fileExtension: String { FilePath(file).extension?.lowercased() ?? "" }

    func run() async throws {
        let format = format ?? (fileExtension == "tsv" ? .tsv : .jsonl)
        let keys = global.keyFormat
        let query = ScanQuery(
            prefix: try prefix.map(keys.parse) ?? [],
            start: try start.map(keys.parse) ?? [],
            end: try end.map(keys.parse),
            consistency: consistency
        )
        try await global.perform { session in
            guard let writer = RecordWriter(format.records) else {
                throw CtlFailure(.error, "bad_format", "export cannot write \(format.rawValue)")
            }
            let output = try open()
            var export = ExportRun(session.client, query, writer, writesCollections: format == .jsonl) { lines in
                if file == "-" { write(lines) } else { try output.writeAll(lines) }
            }
            let summary = try await export.run()
            if file != "-" {
                try output.synchronize()
                try output.close()
            }
            let problem = summary.problem
            switch global.output {
            case .json:
                try writeJSON(summary, ok: problem == nil, error: problem.map { .init(code: "partial", message: $0) })
            case .table:
                write("\(summary.records) records, \(summary.bytes) bytes\n", to: .standardError)
                if let problem { write("kvctl: \(problem)\n", to: .standardError) }
            }
            return problem == nil ? .ok : .partial
        }
    }

    private func open() throws -> FileDescriptor {
        guard file != "-" else { return .standardOutput }
        do {
            return try FileDescriptor.create(file)
        } catch {
            throw CtlFailure(.error, "cannot_write", "cannot write \(file): \(error)")
        }
    }
}
