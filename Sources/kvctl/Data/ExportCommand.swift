import ArgumentParser
import FoundationEssentials
import Glibc
import KVClient
import SystemPackage

struct ExportCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "export",
        abstract: "Write keys and values as lines that import reads back.",
        discussion: """
            jsonl: {"key":…,"value":…}; bytes that are no UTF-8 come in base64 as key64 and value64. tsv: key and value; what is no plain \
            text comes as base64:… (import it with --decode-base64). Pages are read one after the other: each is linearizable within \
            a shard at its own moment, and there is no snapshot over all. When keys expire stands in jsonl only, and import keeps it.
            """
    )

    @OptionGroup var global: GlobalOptions
    @Option(help: "jsonl or tsv. Default: by the file's name, else jsonl.") var format: LineFormat?
    @Option(help: "linearizable, lease or stale.") var consistency = KVClient.Consistency.linearizable
    @Option(help: "Only keys that start with this.") var prefix: String?
    @Option(help: "The first key, inclusive.") var start: String?
    @Option(help: "The end, exclusive.") var end: String?
    @Argument(help: "The file to write, or - for standard output.") var file = "-"

    enum LineFormat: String, CaseIterable, ExpressibleByArgument {
        case jsonl, tsv

        var records: RecordFormat { self == .tsv ? .tsv : .jsonl }
    }

    private struct Payload: Encodable {
        let records: UInt64
        let bytes: UInt64
    }

    func validate() throws {
        guard global.output == .table || file != "-" else {
            throw ValidationError("-o json describes the export, so the records need a file")
        }
        // Import would take it for what its name says.
        guard format != nil || fileExtension != "csv" else {
            throw ValidationError("export writes no CSV, which cannot hold any bytes: name the file .jsonl or .tsv")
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
            var bar = ProgressLine(unit: "records", total: nil)
            var cursor: String?
            var records: UInt64 = 0
            var bytes: UInt64 = 0
            repeat {
                let page = try await session.client.scan(query, cursor: cursor)
                var lines: [UInt8] = []
                for row in page.rows { writer.append(row, to: &lines) }
                if file == "-" { write(lines) } else { try output.writeAll(lines) }
                records += UInt64(page.rows.count)
                bytes += UInt64(lines.count)
                cursor = page.cursor
                bar.show(count: records, position: bytes)
            } while cursor != nil
            if file != "-" {
                try output.synchronize()
                try output.close()
            }
            bar.end()
            switch global.output {
            case .json: try writeJSON(Payload(records: records, bytes: bytes))
            case .table: write("\(records) records, \(bytes) bytes\n", to: .standardError)
            }
            return .ok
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
