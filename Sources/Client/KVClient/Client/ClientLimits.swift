import KVBase

/// Fixed limits on the client's input and memory use.
enum ClientLimits {
    /// The longest text line of a reply (simple strings, errors, numbers, headers), in bytes.
    static let replyLineBytesMax = 64 * 1024
    /// The longest bulk string in a reply: the largest key and value, plus headroom for future formats.
    static let replyBulkBytesMax = Limits.valueBytesMax + Limits.keyBytesMax + 64 * 1024
    /// The maximum number of elements in one array or map of a reply; each map entry counts as two.
    ///
    /// This leaves ample room for a scan page of 10,000 rows.
    static let replyElementsMax = 1 << 20
    /// The maximum nesting depth of arrays and maps in a reply; Redis needs 5 levels for CLUSTER SHARDS.
    static let replyDepthMax = 16
    /// The size limit of a whole reply, enough for four values of the maximum size.
    static let replyBytesMax = 4 * replyBulkBytesMax
    /// The maximum size of an HTTP body.
    ///
    /// A scan page holds about 4 MiB of data, which is sent both as base64 (1.4 times the size) and as escaped text (up
    /// to 6 times).
    static let httpBodyBytesMax = 64 * 1024 * 1024
    /// The maximum number of change streams waiting at one node, which matches the server's limit.
    static let watchesMax = 10_000
    /// The longest import record: the largest key and value in base64, plus field names.
    static let recordBytesMax = (Limits.valueBytesMax + Limits.keyBytesMax) / 3 * 4 + 64 * 1024
    /// How many records an import may send ahead of its oldest unacknowledged record.
    ///
    /// This bounds the import's memory.
    static let importSpanMax = 1 << 18
    /// An import aborts once this many records have been refused.
    static let importRejectedMax = 10_000
}
