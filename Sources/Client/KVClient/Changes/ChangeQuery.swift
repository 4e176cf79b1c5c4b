/// A place in a cluster's history, from which a change stream can start at any node.
public struct ChangePosition: Sendable, Hashable, CustomStringConvertible {
    /// The newest position, determined when the stream is first read.
    public static let now = ChangePosition("now")
    /// The position of the oldest change that the cluster still keeps.
    public static let oldest = ChangePosition("oldest")

    /// The opaque text of the position, which you can store and use with any protocol.
    public let description: String

    /// Creates a position from its text, which is not validated until a stream starts from it.
    public init(_ text: String) { description = text }
}

/// The keys that a change stream watches, and how it reports their changes.
public struct ChangeQuery: Sendable, Equatable {
    /// Watches the keys with this prefix; if `prefix` and `key` are both nil, all keys are watched.
    public var prefix: [UInt8]?
    /// Watches this key.
    public var key: [UInt8]?
    /// The Redis database, 0 to 15; nil for all databases.
    public var database: Int? = 0
    /// Whether events leave out `value`, `expiresAt` and `isSuperseded`.
    public var keysOnly = false
    /// The approximate number of events to fetch per request, from 1 to 10,000.
    public var pageSize = 1000
    /// How often an idle stream reports its position, from a millisecond to a minute.
    ///
    /// If a node is silent for this long plus the attempt timeout, the stream switches to another node.
    public var progressInterval = Duration.seconds(5)

    /// A query for a prefix, a key, or both.
    public init(prefix: [UInt8]? = nil, key: [UInt8]? = nil) {
        self.prefix = prefix
        self.key = key
    }

    func check() throws(ClientError) {
        guard (1...10_000).contains(pageSize) else {
            throw .invalidArgument("invalid page size \(pageSize); expected 1 to 10000 events")
        }
        guard (1...60_000).contains(progressInterval.milliseconds) else {
            throw .invalidArgument("invalid progress interval \(progressInterval); expected 1 ms to 1 minute")
        }
    }

    /// Returns the URL path and query that request the page of changes after `position`.
    func path(after position: ChangePosition, waits: Bool) -> String {
        var path = "/v1/changes/page?from=\(HTTPAccess.percentEncoded(Array(position.description.utf8)))"
        path += "&limit=\(pageSize)&database=\(database.map(String.init) ?? "all")"
        if let prefix { path += "&prefix=\(HTTPAccess.percentEncoded(prefix))" }
        if let key { path += "&key=\(HTTPAccess.percentEncoded(key))" }
        if keysOnly { path += "&keys_only=true" }
        if waits { path += "&wait=\(progressInterval.milliseconds)ms" }
        return path
    }
}
