import KVBase

/// Which keys a scan reads.
package struct ScanRequest: Sendable, Equatable {
    /// The inclusive lower bound; if it is empty, the range starts at the first key.
    package var start: [UInt8]
    /// The exclusive upper bound, or nil if the scan is unbounded.
    package var end: [UInt8]?
    /// Restricts the scan to keys that start with this prefix.
    package var prefix: [UInt8]
    /// The maximum number of keys, 1 … 10,000.
    ///
    /// Pages also end after about 4 MiB of keys and values.
    package var limit: Int
    /// Whether to scan in descending key order.
    ///
    /// In both directions, `start` is the lower bound and `end` is the upper bound.
    package var isReversed: Bool
    /// Whether values are left out.
    package var keysOnly: Bool
    package var consistency: Consistency
    /// Restricts the scan to the shards that own at least one of these slots; nil scans all shards.
    package var slots: SlotSet?

    package init(
        start: [UInt8] = [],
        end: [UInt8]? = nil,
        prefix: [UInt8] = [],
        limit: Int = 100,
        isReversed: Bool = false,
        keysOnly: Bool = false,
        consistency: Consistency = .linearizable,
        slots: SlotSet? = nil
    ) {
        self.start = start
        self.end = end
        self.prefix = prefix
        self.limit = limit
        self.isReversed = isReversed
        self.keysOnly = keysOnly
        self.consistency = consistency
        self.slots = slots
    }
}

package struct ScanPage: Sendable, Equatable {
    package struct Row: Sendable, Equatable {
        /// The user's key.
        package var key: [UInt8]
        /// The key's value; empty if the key holds a collection, the value is left out, or the request set `keysOnly`.
        package var value: [UInt8]
        /// The length of a string that is left out because it exceeds `Limits.valueBytesMax`; otherwise 0.
        package var omittedValueBytes = 0
        package var version: UInt64
        /// When the key expires, in milliseconds since 1970; 0 for never.
        package var expiresAt: UInt64
        package var type: ValueType

        package init(key: [UInt8], value: [UInt8], version: UInt64, expiresAt: UInt64, type: ValueType = .string) {
            self.type = type
            self.key = key
            self.value = value
            self.version = version
            self.expiresAt = expiresAt
        }
    }
    /// The page's rows in ascending key order, or in descending order if the scan is reversed.
    package var rows: [Row]
    /// Whether more keys may exist; the next page starts just after the last row's key.
    package var hasMore: Bool
    /// Counts this page against the node's memory budget for as long as the charge is held.
    package var charge: ReplyCharge?

    package init(rows: [Row], hasMore: Bool) {
        self.rows = rows
        self.hasMore = hasMore
    }
}
