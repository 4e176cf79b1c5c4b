import KVBase

/// Which keys a scan reads.
package struct ScanRequest: Sendable, Equatable {
    /// The first key, inclusive; empty for the start.
    package var start: [UInt8]
    /// The end, exclusive; nil for no end.
    package var end: [UInt8]?
    /// Only keys that start with this.
    package var prefix: [UInt8]
    /// How many keys at most, 1 … 10,000.
    ///
    /// Pages also end after about 4 MiB of keys and values.
    package var limit: Int
    /// Whether to go from the end to the start.
    ///
    /// `start` and `end` stay the lower and upper bound.
    package var isReversed: Bool
    /// Whether values are left out.
    package var keysOnly: Bool
    /// How fresh it must be.
    package var consistency: Consistency
    /// Only shards that have one of these slots are read; nil for all.
    package var slots: SlotSet?

    /// A scan of these keys.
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

/// A page of a scan.
package struct ScanPage: Sendable, Equatable {
    /// A key with what belongs to it.
    package struct Row: Sendable, Equatable {
        /// The user's key.
        package var key: [UInt8]
        /// The value; empty for a collection, and if only keys were asked for.
        package var value: [UInt8]
        /// The key's version.
        package var version: UInt64
        /// When it expires, in milliseconds since 1970; 0 for never.
        package var expiresAt: UInt64
        package var type: ValueType

        /// A row with these parts.
        package init(key: [UInt8], value: [UInt8], version: UInt64, expiresAt: UInt64, type: ValueType = .string) {
            self.type = type
            self.key = key
            self.value = value
            self.version = version
            self.expiresAt = expiresAt
        }
    }
    /// The keys in order (descending where reversed).
    package var rows: [Row]
    /// Whether keys after the last row may exist; the next page starts just behind its key.
    package var hasMore: Bool
    /// Counts it against the node's memory while it lives.
    package var charge: ReplyCharge?

    /// A page with these rows.
    package init(rows: [Row], hasMore: Bool) {
        self.rows = rows
        self.hasMore = hasMore
    }
}
