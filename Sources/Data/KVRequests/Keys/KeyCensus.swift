package import KVBase

/// The number of keys in each database.
package struct KeyCensus: Equatable, Sendable {
    /// The keys of one database.
    package struct Count: Equatable, Sendable {
        package var keys: UInt64
        /// How many of the keys have an expiry.
        package var expiring: UInt64
        /// The saturating sum of the expiry times, in seconds since 1970.
        package var expirySeconds: UInt64

        package init(keys: UInt64 = 0, expiring: UInt64 = 0, expirySeconds: UInt64 = 0) {
            self.keys = keys
            self.expiring = expiring
            self.expirySeconds = expirySeconds
        }

        /// Creates the count for a single key.
        ///
        /// `expiresAt` is in milliseconds since 1970, or 0 if the key never expires.
        package init(expiresAt: UInt64) {
            self.init(keys: 1, expiring: expiresAt == 0 ? 0 : 1, expirySeconds: expiresAt / 1_000)
        }

        /// The average time to live of the keys that expire, exact to a second.
        package func averageMillisecondsToLive(now: UInt64) -> UInt64 {
            guard expiring > 0 else { return 0 }
            let moment = min(expirySeconds / expiring, .max / 1_000) * 1_000
            return moment - min(moment, now)
        }
    }

    /// Indexed by database number; the last element is for `Database.system`.
    package private(set) var counts = [Count](repeating: Count(), count: Database.count + 1)

    package init() {}

    /// Attributes all keys to database 0, for callers that know only the total.
    package init(total: UInt64) { counts[0].keys = total }

    package subscript(_ database: Database) -> Count { counts[database.number] }

    /// The total number of keys in all databases, including the internal `Database.system`.
    package var total: UInt64 { counts.reduce(0) { $0 &+ $1.keys } }

    /// - Precondition: `number` is an index of `counts`.
    package mutating func add(_ count: Count, toDatabase number: Int) {
        let (sum, overflowed) = counts[number].expirySeconds.addingReportingOverflow(count.expirySeconds)
        counts[number].keys &+= count.keys
        counts[number].expiring &+= count.expiring
        counts[number].expirySeconds = overflowed ? .max : sum
    }

    package mutating func add(_ other: KeyCensus) {
        for (number, count) in other.counts.enumerated() { add(count, toDatabase: number) }
    }
}
