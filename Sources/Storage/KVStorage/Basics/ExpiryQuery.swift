/// Selects the rows that expire within a time range; times are in milliseconds.
package struct ExpiryQuery: Sendable {
    let after: UInt64
    let through: UInt64
    let seenSequence: UInt64

    /// Creates a query for rows whose expiry time lies between the bounds `after` and `through`.
    ///
    /// A row whose sequence number is above `seenSequence` matches even if it expired before that range. This is needed
    /// because a row may already be expired when it is written.
    package init(after: UInt64, through: UInt64, seenSequence: UInt64 = .max) {
        self.after = min(after, through)
        self.through = through
        self.seenSequence = seenSequence
    }

    /// Returns the start of the time range that applies to a row with this sequence number.
    ///
    /// The start is 0 if the row was written after `seenSequence`.
    func after(forSequence sequence: UInt64) -> UInt64 { sequence > seenSequence ? 0 : after }
}
