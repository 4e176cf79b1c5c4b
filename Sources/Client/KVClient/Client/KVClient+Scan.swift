/// Which keys a scan reads.
public struct ScanQuery: Sendable, Equatable {
    /// Restricts the scan to keys with this prefix.
    public var prefix: [UInt8]
    /// The first key, inclusive; empty to scan from the beginning.
    public var start: [UInt8]
    /// The end, exclusive; nil for no end.
    public var end: [UInt8]?
    /// How many keys a page holds at most, 1 … 10,000.
    public var pageSize: Int
    /// Whether to go from the end to the start.
    public var isReversed: Bool
    /// Whether values are left out.
    public var keysOnly: Bool
    /// How fresh a page must be.
    public var consistency: KVClient.Consistency

    /// Creates a query.
    public init(
        prefix: [UInt8] = [],
        start: [UInt8] = [],
        end: [UInt8]? = nil,
        pageSize: Int = 1000,
        isReversed: Bool = false,
        keysOnly: Bool = false,
        consistency: KVClient.Consistency = .linearizable
    ) {
        self.prefix = prefix
        self.start = start
        self.end = end
        self.pageSize = pageSize
        self.isReversed = isReversed
        self.keysOnly = keysOnly
        self.consistency = consistency
    }
}

/// A page of a scan, in key order.
public struct ScanPage: Sendable, Equatable {
    /// A key with its value and metadata.
    public struct Row: Sendable, Equatable {
        /// The key.
        public var key: [UInt8]
        /// The value; empty if the key holds a collection, the query has `keysOnly`, or `omittedValueBytes` is set.
        public var value: [UInt8]
        /// The length of a string that was left out because it has over 16 MiB; otherwise 0.
        ///
        /// Read such a string with `KVClient.get`.
        public var omittedValueBytes = 0
        /// The key's version; 0 if the node does not report it.
        public var version: UInt64
        /// When the key expires, in milliseconds since 1970; 0 for never.
        public var expiresAt: UInt64
        /// The type of the value; read a collection with `KVClient.page`.
        public var type = KeyType.string

        /// Whether `value` is the key's whole value, provided that the query did not have `keysOnly`.
        public var hasValue: Bool { type == .string && omittedValueBytes == 0 }

        /// Creates a row.
        public init(key: [UInt8], value: [UInt8], version: UInt64 = 0, expiresAt: UInt64 = 0) {
            self.key = key
            self.value = value
            self.version = version
            self.expiresAt = expiresAt
        }
    }

    /// The rows.
    public var rows: [Row]
    /// Where the next page starts; nil on the last page.
    public var cursor: String?
    /// Start a change stream at this position to see every change made after this scan.
    ///
    /// Only the first page has a position, and only if the stream is on and the consistency is not `stale`.
    public var position: ChangePosition?

    /// Creates a page.
    public init(rows: [Row], cursor: String?) {
        self.rows = rows
        self.cursor = cursor
    }
}

extension KVClient {
    /// Reads one page of keys in key order; pass a page's `cursor` to get the next page.
    ///
    /// Each shard is read at its own point in time; there is no snapshot across shards or pages.
    /// - Throws: `ClientError`.
    public func scan(_ query: ScanQuery, cursor: String? = nil) async throws(ClientError) -> ScanPage {
        guard (1...10_000).contains(query.pageSize) else {
            throw .invalidArgument("invalid page size \(query.pageSize); expected 1 to 10000 keys")
        }
        var path = "/v1/kv?limit=\(query.pageSize)"
        func add(_ name: String, _ bytes: [UInt8]) { path += "&\(name)=\(HTTPAccess.percentEncoded(bytes))" }
        if !query.prefix.isEmpty { add("prefix", query.prefix) }
        if !query.start.isEmpty { add("start", query.start) }
        if let end = query.end { add("end", end) }
        if query.keysOnly { path += "&keys_only=true" }
        if query.isReversed { path += "&reverse=true" }
        if query.consistency != .linearizable { path += "&consistency=\(query.consistency.rawValue)" }
        if let cursor { add("cursor", Array(cursor.utf8)) }
        let answer = try await http.read(path)
        guard answer.status == 200 else { throw .httpStatus(answer.status, message: HTTPAccess.message(answer)) }
        do {
            return try ScanPage(parsing: answer.body)
        } catch {
            throw .protocolViolation("cannot parse the scan response: \(error.what)")
        }
    }
}

extension KVClient {
    /// Reads a key's value with a one-row scan.
    func getByListing(_ key: [UInt8], _ consistency: Consistency) async throws(ClientError) -> [UInt8]? {
        guard let row = try await row(of: key, keysOnly: false, consistency) else { return nil }
        guard row.type == .string else {
            throw .rejected(code: "WRONGTYPE", message: "the key holds a \(row.type.rawValue); read it with page")
        }
        return row.hasValue ? row.value : try await get(key)
    }

    func row(of key: [UInt8], keysOnly: Bool, _ consistency: Consistency) async throws(ClientError) -> ScanPage.Row? {
        let query = ScanQuery(start: key, end: key + [0], pageSize: 1, keysOnly: keysOnly, consistency: consistency)
        return try await scan(query).rows.first { $0.key == key }
    }
}
