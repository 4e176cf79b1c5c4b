/// A request for the changes after a position, which can wait if there are no such changes yet.
package struct ChangeQuery: Sendable, Equatable {
    package enum Start: Sendable, Equatable {
        /// Starts at the current end of the stream.
        ///
        /// Writes that were acknowledged before the query are skipped. Writes that start after the query has returned
        /// are included.
        ///
        /// A stream's first query should not wait for changes, so that the consumer gets a position immediately.
        case now
        /// Starts at the oldest change that is still in the history.
        case oldest
        case after(ChangePosition)

        /// Parses the forms that all protocols share: `now` (also `$`), `oldest` (also `0`), or the text of a position.
        /// - Throws: `badPosition`.
        package init(parsing text: some StringProtocol) throws(ServiceError) {
            switch text {
            case "now", "$": self = .now
            case "oldest", "0": self = .oldest
            default: self = .after(try ChangePosition(parsing: text))
            }
        }
    }

    package var filter: ChangeFilter
    package var start: Start
    /// The maximum number of events in a page, clamped to 1 … `ChangeLimits.pageEventsMax`.
    ///
    /// Events that share a revision stay together, so a page can slightly exceed this limit.
    package var limit: Int
    /// How long to wait for a matching change, up to `ChangeLimits.waitMillisecondsMax`.
    ///
    /// A value of 0 means that the query does not wait.
    package var waitMilliseconds: UInt64
    /// Whether events carry `value`, `expiresAt` and `isSuperseded`.
    package var wantsValues: Bool

    package init(
        _ filter: ChangeFilter = ChangeFilter(),
        from start: Start = .now,
        limit: Int = ChangeLimits.pageEventsDefault,
        waitMilliseconds: UInt64 = 0,
        wantsValues: Bool = true
    ) {
        (self.filter, self.start, self.limit) = (filter, start, limit)
        (self.waitMilliseconds, self.wantsValues) = (waitMilliseconds, wantsValues)
    }

    /// Checks that the filter is within the size limits.
    ///
    /// The service calls this method for every query.
    ///
    /// - Throws: `tooLarge`.
    package func check() throws(ServiceError) {
        let names = filter.keys + filter.prefixes
        let bytes = names.reduce(0) { $0 + $1.count }
        guard names.count > ChangeLimits.namesMax || bytes > ChangeLimits.nameBytesMax else { return }
        throw ServiceError(
            .tooLarge,
            "a watch has \(names.count) keys and prefixes of \(bytes) bytes, but the limit is \(ChangeLimits.namesMax) of "
                + "\(ChangeLimits.nameBytesMax) bytes in all; watch a common prefix instead"
        )
    }
}

package enum ChangeLimits {
    package static let pageEventsDefault = 1_000
    package static let pageEventsMax = 10_000
    /// A page ends as soon as its events total this many bytes.
    package static let pageBytesMax = 1 << 20
    /// How long each query of a change stream waits for changes.
    ///
    /// An idle stream therefore reports progress at this interval.
    package static let progressMilliseconds: UInt64 = 20_000
    /// The longest wait of one query; a caller that wants to wait longer asks again from the page's position.
    package static let waitMillisecondsMax: UInt64 = 60_000
    /// The maximum combined number of keys and prefixes in a filter.
    package static let namesMax = 256
    /// The maximum total size of a filter's keys and prefixes.
    package static let nameBytesMax = 128 << 10
    /// How many queries may be open at one node; further ones get `overloaded`.
    package static let queriesMax = 10_000
}
