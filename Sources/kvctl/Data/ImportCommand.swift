import ArgumentParser
import Dispatch
import FoundationEssentials
import Glibc
import KVClient
import KVText
import KVTransfer
import Synchronization
import SystemPackage

struct ImportCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "import",
        abstract: "Import a TSV, CSV, JSON or RDB file, a running Redis server, or another cluster.",
        discussion: """
            Separators, line endings and JSON arrays are detected automatically. If a file is \
            ambiguous, the import stops and tells you which option to pass. In TSV, quotes are ordinary text; to read \
            quoted columns, pass --format csv --separator tab.

            Records are resent until a node acknowledges them, so a record may be stored twice. Do not write the same \
            keys from elsewhere during the import. Records with the same key are sent in file order. If a node freezes \
            during an import, read docs/use/import.md before you let it resume.

            If records remain unacknowledged, the exit code is 7. Their lines are listed on standard error and in \
            FILE.unacknowledged. Progress is saved in FILE.kvimport, so you can continue with --resume. For example:

            kvctl import Unihan_Readings.txt --comment '#' --key-column 1,2 --value-column 3

            An RDB file is recognized by its content. For RDB files and --from redis://, see \
            docs/use/import.md, which also covers --from kv://.
            """
    )

    @OptionGroup var global: GlobalOptions
    @Option(help: "Set the file format. Default: detected from the file's extension or first bytes.") var format:
        RecordFormat?
    @Option(
        help: ArgumentHelp(
            "Split columns at this character; write tab for a tab. Default: detected.",
            valueName: "character"
        )
    )
    var separator: String?
    @Option(help: "Set the encoding of a file without a byte-order mark; bytes stores data unchanged. Default: utf-8.")
    var encoding: TextEncoding?
    @Option(
        help: ArgumentHelp(
            "Build the key from these columns, given by number (from 1) or by name. Default: column 1. For jsonl, the default is the field 'key'.",
            valueName: "a,b"
        )
    )
    var keyColumn: String?
    @Option(help: "Join the key columns with this text.") var keySeparator = "/"
    @Option(
        help:
            "Store this column as the value; * stores the whole record. Default: the column that is not part of the key. For jsonl, the default is the field 'value'."
    )
    var valueColumn: String?
    @Flag(help: "Read column names from the first row, ignoring letter case and surrounding spaces.")
    var header = false
    @Flag(help: "Import the first row as a record even if it looks like a title.") var noTitle = false
    @Option(help: "Skip lines that start with this character.") var comment: String?
    @Flag(
        inversion: .prefixedNo,
        help: "Decode columns that start with 'base64:', as written by a TSV export, or store them as text."
    )
    var decodeBase64: Bool?
    @Option(help: "Limit the number of records that are waiting for an acknowledgement.") var inFlight = 1024
    @Option(
        help: ArgumentHelp(
            "Give up after this long without an acknowledgement, or without Redis.",
            valueName: "duration"
        )
    )
    var giveUpAfter = TimeSpan(.seconds(30))
    @Option(
        help: ArgumentHelp("Write the line number and key of each acknowledged record to this file.", valueName: "path")
    )
    var acknowledged: String?
    @Option(
        help: ArgumentHelp("Write the number of acknowledged records to this file every 100 ms.", valueName: "path")
    )
    var progressFile: String?
    @Option(
        help: ArgumentHelp(
            "Save the progress for --resume in this file. Default: FILE.kvimport; none for standard input; cluster.kvimport for kv://.",
            valueName: "path"
        )
    )
    var stateFile: String?
    @Flag(help: "Resume an interrupted import of the same file or cluster.") var resume = false
    @Flag(help: "Read only one Redis Cluster node or Kvrocks namespace, or accept the base of an append-only folder.")
    var partialSource = false
    @OptionGroup(title: "Running servers") var server: ServerSourceOptions
    @OptionGroup(title: "Running servers") var cluster: ClusterSource
    @OptionGroup(title: "Redis") var redis: RedisSourceOptions
    @Argument(help: ArgumentHelp("Import this file; - means standard input.", valueName: "file")) var path: String?

    private var file: String { path ?? "-" }

    func validate() throws {
        try server.validate(hasFile: path != nil)
        try cluster.validate(from: server.from)
        try validateRedisOptions()
        guard (1...1_000_000).contains(inFlight) else { throw ValidationError("--in-flight takes 1 to 1000000") }
        if let comment {
            guard comment.utf8.count == 1 else { throw ValidationError("--comment takes one ASCII character") }
        }
        if let separator {
            guard separatorByte != nil else {
                throw ValidationError("--separator '\(separator)': expected one ASCII character, or tab")
            }
        }
        guard !resume || file != "-" || stateFile != nil || server.from != nil else {
            throw ValidationError("--resume from standard input needs --state-file")
        }
    }

    private var separatorByte: UInt8? {
        guard let separator else { return nil }
        if ["tab", "\\t"].contains(separator.lowercased()) { return UInt8(ascii: "\t") }
        guard separator.utf8.count == 1, let byte = separator.utf8.first, byte < 0x80 else { return nil }
        return ["\"", "\n", "\r"].contains(separator) ? nil : byte
    }

    private func specification(_ source: FileSource) throws -> RecordSpecification {
        let fileExtension = file == "-" ? nil : FilePath(file).extension
        let format =
            try self.format ?? RecordFormat.guess(fileExtension: fileExtension, head: source.head(), encoding: encoding)
        let columns = keyColumn ?? (format == .jsonl ? "key" : "1")
        var specification = RecordSpecification(
            format: format,
            keyColumns: columns.split(separator: ",").map { Column(String($0)) },
            keySeparator: Array(keySeparator.utf8),
            valueColumn: valueColumn.map { Column($0) },
            hasHeader: header,
            comment: comment?.utf8.first,
            decodesBase64: decodeBase64 == true
        )
        specification.separator = separatorByte
        specification.encoding = encoding
        specification.refusesTitle = !noTitle
        specification.refusesBase64 = decodeBase64 == nil
        return specification
    }

    func run() async throws {
        guard !redis.check, !redis.verify else { return try await global.perform { try await inspectRedis($0) } }
        try await global.perform(changing: .keys) { session in
            if let address = server.clusterAddress { return try await importFromCluster(session, at: address) }
            guard server.from == nil else { return try await importFromRedis(session) }
            let isStandardInput = file == "-"
            let source = try FileSource(path: isStandardInput ? nil : file)
            if format == nil, try source.isRDB() { return try await importFromRedis(session, file: source) }
            guard format != nil || !file.lowercased().hasSuffix(".rdb") else {
                let remedy = "save it again with redis-cli --rdb, or pass --format if it is a text file"
                throw CtlFailure(.error, "bad_record", "\(file) is empty or does not start like an RDB file; \(remedy)")
            }
            guard format != nil || ![".aof", ".aof.manifest"].contains(where: { file.hasSuffix($0) }) else {
                let problem = "\(file) is one of Redis's append-only files, which cannot be imported"
                throw CtlFailure(.error, "bad_record", "\(problem); \(MissingPart.appendOnlyRemedy)")
            }
            var options = ImportOptions(try specification(source))
            options.inFlightMax = inFlight
            options.requestTimeout = global.timeout.duration
            options.giveUpAfter = giveUpAfter.duration
            options.credentials = session.client.configuration.credentials
            options.tls = session.client.configuration.tls
            options.stateFile = stateFile ?? (isStandardInput ? nil : file + ".kvimport")
            options.resumes = resume
            options.acknowledgedFile = acknowledged
            options.unacknowledgedFile = (isStandardInput ? "import" : file) + ".unacknowledged"
            options.progressFile = progressFile
            options.diversion = LibraryCopy.diversion(to: session.client)
            let line = Mutex(ProgressLine(unit: "records", total: source.size))
            let importer = Importer(endpoints: session.endpoints, source: source, options: options) { progress in
                line.withLock {
                    $0.show(
                        count: progress.acknowledged,
                        position: progress.bytesRead,
                        note: progress.retried > 0 ? ", \(progress.retried) sent again" : ""
                    )
                }
            }
            signal(SIGINT, SIG_IGN)
            let interrupt = DispatchSource.makeSignalSource(signal: SIGINT, queue: .global())
            interrupt.setEventHandler { importer.stop("interrupted") }
            interrupt.resume()
            defer {
                interrupt.cancel()
                signal(SIGINT, SIG_DFL)
            }
            let summary = try await importer.run()
            line.withLock { $0.end() }
            let problem = summary.stopped ?? "\(summary.unacknowledged) records are not acknowledged"
            try present(summary, failure: summary.isComplete ? nil : .partial(problem)) { report(summary, options) }
        }
    }

    private func report(_ summary: ImportSummary, _ options: ImportOptions) {
        func figure(_ name: String, _ value: String) -> String {
            name + String(repeating: " ", count: 16 - name.count) + value + "\n"
        }
        var text = figure("records", "\(summary.records)") + figure("acknowledged", "\(summary.acknowledged)")
        if summary.acknowledgedEarlier > 0 { text += figure("  earlier", "\(summary.acknowledgedEarlier)") }
        text += figure("sent again", "\(summary.retried)")
        text += figure("rate", "\(Int(summary.recordsPerSecond))/s over \((summary.seconds * 10).rounded() / 10) s")
        text += figure("longest gap", "\(Int(summary.longestGapMilliseconds.rounded())) ms between acknowledgements")
        write(text)
        for warning in summary.warnings ?? [] { write("kvctl: warning: \(warning)\n", to: .standardError) }
        guard !summary.isComplete else { return }
        var why = summary.stopped.map { "kvctl: the import stopped: \($0)\n" } ?? ""
        if summary.unacknowledged > 0 {
            why += "kvctl: \(summary.unacknowledged) records are not acknowledged:\n"
            for entry in summary.examples { why += "  line \(entry.line): \(entry.key): \(entry.reason)\n" }
            if summary.unacknowledged > summary.examples.count { why += "  …\n" }
        }
        if let line = summary.firstUnsentLine { why += "kvctl: line \(line) and all that follow were not sent\n" }
        why += "kvctl: the full list is in \(options.unacknowledgedFile ?? "")"
        if options.stateFile != nil { why += "; continue with --resume" }
        write(why + "\n", to: .standardError)
    }
}

/// A file, or standard input, read a piece at a time.
final class FileSource: ByteSource {
    private static let pieceBytes = 256 * 1024

    private let file: FileDescriptor
    /// Bytes that were peeked at, and that `read` has not yet returned.
    private let ahead = Mutex<[[UInt8]]>([])
    /// The size in bytes, if known.
    let size: UInt64?
    /// Nil for standard input.
    let path: String?

    init(path: String?) throws {
        self.path = path
        guard let path else {
            file = .standardInput
            size = nil
            return
        }
        do {
            file = try FileDescriptor.open(FilePath(path), .readOnly)
        } catch {
            throw CtlFailure(.error, "cannot_read", "cannot read \(path): \(error)")
        }
        // Seeking fails on a pipe, whose size stays unknown.
        size = (try? file.seek(offset: 0, from: .end)).map { UInt64($0) }
        if size != nil { _ = try file.seek(offset: 0, from: .start) }
    }

    func read() throws -> [UInt8] {
        if let piece = ahead.withLock({ $0.isEmpty ? nil : $0.removeFirst() }) { return piece }
        return try file.read(atMost: Self.pieceBytes)
    }

    /// Seeks back to the start; this works only for a regular file, whose `size` is known.
    func rewind() throws {
        ahead.withLock { $0 = [] }
        try file.seek(offset: 0, from: .start)
    }

    /// Waits up to 100 ms for input, and returns whether `read` would return without blocking.
    func isReadable() -> Bool {
        var request = pollfd(fd: file.rawValue, events: Int16(POLLIN), revents: 0)
        return ahead.withLock { !$0.isEmpty } || poll(&request, 1, 100) > 0
    }

    /// Peeks at enough bytes to tell JSON from CSV or TSV.
    func head() throws -> [UInt8] {
        // Read no more than necessary, because a pipe may pause after its first record.
        try peek { head in
            guard head.count < 4096, head.count(where: { $0 > 0x20 }) < 6 else { return false }
            return head.first { $0 > 0x20 }.map { $0 >= 0x80 || Array("{[".utf8).contains($0) } ?? true
        }
    }

    /// Reads ahead while `needsMore` returns true, and returns the bytes without consuming them.
    func peek(while needsMore: ([UInt8]) -> Bool) throws -> [UInt8] {
        var head = ahead.withLock { Array($0.joined()) }
        while needsMore(head) {
            let piece: [UInt8]
            do { piece = try file.read(atMost: Self.pieceBytes) } catch {
                throw CtlFailure(.error, "cannot_read", "cannot read the input: \(error)")
            }
            // The end of the file need not be buffered, because the next read reports it again.
            guard !piece.isEmpty else { break }
            ahead.withLock { $0.append(piece) }
            head += piece
        }
        return head
    }
}
