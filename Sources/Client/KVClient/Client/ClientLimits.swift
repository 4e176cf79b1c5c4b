import KVBase

/// Fixed limits on the client's input and memory use.
package enum ClientLimits {
    /// The longest text line of a reply (simple strings, errors, numbers, headers), in bytes.
    static let replyLineBytesMax = 64 * 1024
    /// The longest bulk string in a reply: the longest string, plus headroom for the framing of DUMP.
    static let replyBulkBytesMax = Limits.stringBytesMax + 64 * 1024
    /// The maximum number of elements in one array or map of a reply; each map entry counts as two.
    ///
    /// This leaves ample room for a scan page of 10,000 rows.
    static let replyElementsMax = 1 << 20
    /// The maximum nesting depth of arrays and maps in a reply; Redis needs 5 levels for CLUSTER SHARDS.
    static let replyDepthMax = 16
    /// The size limit of a whole reply, enough for the longest string and several of the longest elements.
    static let replyBytesMax = Limits.stringBytesMax + 4 * Limits.valueBytesMax
    /// The maximum size of an HTTP body.
    ///
    /// This admits the longest string. A scan page is smaller: it holds up to 20 MiB of data, which is sent both as
    /// base64 (1.4 times the size) and as escaped text (up to 6 times).
    static let httpBodyBytesMax = replyBulkBytesMax
    /// The maximum number of change streams waiting at one node, which matches the server's limit.
    static let watchesMax = 10_000
    /// A request or a reply of up to this size must fit into the configured timeouts.
    package static let ordinaryTransferBytesMax = 4 << 20
    /// The slowest rate at which a longer transfer still counts as progress.
    private static let transferBytesPerSecondMin = 2 << 20

    /// The time that is added to a timeout for transferring and storing this many bytes.
    package static func allowance(forBytes count: Int) -> Duration {
        count <= ordinaryTransferBytesMax ? .zero : .seconds(count) / transferBytesPerSecondMin
    }
}
