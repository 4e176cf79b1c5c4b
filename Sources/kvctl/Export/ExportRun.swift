import KVBase
import KVClient
import KVInspection
import KVTransfer

/// Lists keys and writes their records, with at most one long string in memory.
struct ExportRun {
    struct Summary: Encodable {
        /// Lines that were written.
        var records: UInt64 = 0
        var bytes: UInt64 = 0
        /// Collections that the format cannot hold, by type; nil if there are none.
        var skipped: [String: Int]?
        /// Strings whose expiry the format cannot hold; nil if there are none.
        var withoutExpiry: Int?
        /// Collections that kept changing while they were read; nil if there are none.
        var changed: Int?
        var firstChangedKey: String?

        /// Why the export is incomplete; nil if it is complete.
        var problem: String? {
            if let skipped {
                let types = skipped.ordered { $0.key < $1.key }.map { "\($0.key): \($0.value)" }.joined(separator: ", ")
                return "left out \(counted(skipped.values.reduce(0, +), "collection")) (\(types)), because TSV holds "
                    + "only strings; export with --format jsonl"
            }
            if let withoutExpiry {
                return "left out the expiry of \(counted(withoutExpiry, "key")), because TSV holds none; export with "
                    + "--format jsonl"
            }
            guard let changed, let firstChangedKey else { return nil }
            return
                "\(counted(changed, "collection")) kept changing during the export, starting with \(firstChangedKey), "
                + "so elements may be missing or repeated; stop the writers and export again, or use kvctl snapshot save"
        }
    }

    /// Pages are large, because each costs the node a read barrier and a seek in every shard.
    private static let pageKeysMax = 4_000
    /// How many collections are prefetched concurrently.
    private static let readsAheadMax = 16
    /// The output buffer is flushed when it reaches this size.
    private static let bufferBytesMax = 1 << 20

    private let client: KVClient
    private let names: NameRange
    private let consistency: KVClient.Consistency
    private let writer: RecordWriter
    private let writesCollections: Bool
    private let output: ([UInt8]) throws -> Void
    /// Whether strings of mostly zeros are written in full.
    var keepsZeros = false
    private var lines: [UInt8] = []
    private var summary = Summary()
    private var bar = ProgressLine(unit: "records", total: nil)

    init(
        _ client: KVClient,
        _ names: NameRange,
        _ consistency: KVClient.Consistency,
        _ writer: RecordWriter,
        writesCollections: Bool,
        output: @escaping ([UInt8]) throws -> Void
    ) {
        self.client = client
        self.names = names
        self.consistency = consistency
        self.writer = writer
        self.writesCollections = writesCollections
        self.output = output
    }

    mutating func run() async throws -> Summary {
        // One scan is enough if everything is selected, or if the options already spell a database's prefix.
        let isStored = [names.prefix, names.start, names.end ?? []].contains { Database.isReserved($0) }
        if isStored || (names.prefix.isEmpty && names.start.isEmpty && names.end == nil) {
            try await appendKeys(of: .first) { _ in true }
        } else {
            // The other databases lie inside the key range of database 0, so its scan can meet their keys.
            for database in Database.selectable {
                try await appendKeys(of: database) { $0 == database || $0 == .system }
            }
        }
        bar.end()
        return summary
    }

    private mutating func appendKeys(of database: Database, keeping isKept: (Database) -> Bool) async throws {
        let query = ScanQuery(
            prefix: database.stored(names.prefix),
            start: database.stored(names.start),
            end: names.end.map { database.stored($0) },
            pageSize: Self.pageKeysMax,
            consistency: consistency
        )
        var cursor: String?
        repeat {
            var page = try await client.scan(query, cursor: cursor)
            page.rows.removeAll { !isKept(Database(of: $0.key)) || $0.key.isUploadKey }
            try await append(page.rows)
            try flush()
            cursor = page.cursor
        } while cursor != nil
    }

    private mutating func append(_ rows: [ScanPage.Row]) async throws {
        var unread = rows.filter { $0.type != .string }.map(\.key)[...]
        var ahead: [Task<ValuePage?, any Error>] = []
        defer { for task in ahead { task.cancel() } }
        for row in rows {
            if !writesCollections, row.type == .string, row.expiresAt != 0 {
                summary.withoutExpiry = (summary.withoutExpiry ?? 0) + 1
            }
            if row.hasValue {
                append(string: row)
            } else if row.type == .string {
                try await append(longString: row.key)
            } else if writesCollections {
                while ahead.count < Self.readsAheadMax, let key = unread.popFirst() { ahead.append(readFirstPage(key)) }
                if let first = try await ahead.removeFirst().value { try await append(row.key, first: first) }
            } else {
                skip(row.type)
            }
        }
    }

    private mutating func append(string row: ScanPage.Row) {
        guard !keepsZeros, let sparse = SparseString(ifMostlyZeros: row.value) else {
            return writer.append(row, to: &lines)
        }
        writer.append(key: row.key, sparse, expiresAt: row.expiresAt, to: &lines)
    }

    private mutating func append(longString key: [UInt8]) async throws {
        if !keepsZeros, let (string, expiresAt) = try await client.sparseString(of: key, consistency) {
            writer.append(key: key, string, expiresAt: expiresAt, to: &lines)
            return try flush()
        }
        guard let page = try await client.page(ofLongString: key, consistency) else { return }
        // A collection may have replaced the string since it was listed.
        guard page.type == .string || writesCollections else { return skip(page.type) }
        try await append(key, first: page)
    }

    private mutating func skip(_ type: KeyType) {
        summary.skipped = (summary.skipped ?? [:]).merging([type.rawValue: 1], uniquingKeysWith: +)
    }

    private func readFirstPage(_ key: [UInt8]) -> Task<ValuePage?, any Error> {
        Task { [client, consistency] in
            try await client.page(of: key, size: ValuePages.pageElements, consistency: consistency)
        }
    }

    private mutating func append(_ key: [UInt8], first: ValuePage) async throws {
        var pages = ValuePages(key: key, client, consistency, first: first)
        var parts = CollectionLineWriter(key: key)
        while let step = try await pages.next() {
            switch step {
            case .gone: parts.retract(first.type, to: &lines)
            case .page(let page, _) where page.type == .string:
                // The string is long, or has replaced the collection since it was listed.
                let value = page.elements.first?.member ?? []
                append(string: .init(key: key, value: value, expiresAt: page.expiresAt))
            case .page(let page, let isFirst):
                if isFirst { parts = CollectionLineWriter(key: key) }
                parts.append(page, to: &lines)
            }
            if lines.count >= Self.bufferBytesMax { try flush() }
        }
        guard pages.isTorn else { return }
        summary.changed = (summary.changed ?? 0) + 1
        summary.firstChangedKey = summary.firstChangedKey ?? shownText(key)
    }

    private mutating func flush() throws {
        try output(lines)
        // Each line feed ends one record, because both formats escape line feeds within records.
        summary.records += UInt64(lines.count { $0 == UInt8(ascii: "\n") })
        summary.bytes += UInt64(lines.count)
        lines.removeAll(keepingCapacity: lines.count <= Limits.valueBytesMax)
        bar.show(count: summary.records, position: summary.bytes)
    }
}
