/// Counts the work of a node as the coordinator since the node started.
package struct TransactionCounters: Sendable, Equatable {
    /// The requests in committed rounds.
    package var jobs: UInt64 = 0
    package var committedRounds: UInt64 = 0
    /// The rounds that were given up, or whose outcome the coordinator did not learn.
    package var abandonedRounds: UInt64 = 0
    package var committedOptionalSequences: UInt64 = 0
    package var declinedOptionalSequences: UInt64 = 0
    package var passes: UInt64 = 0
    package var fetchedBytes: UInt64 = 0

    package init() {}
}
