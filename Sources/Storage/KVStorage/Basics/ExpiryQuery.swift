/// Selects the rows that expire within a time range; times are in milliseconds.
package struct ExpiryQuery: Sendable {
    let after: UInt64
    let through: UInt64
    let seenSequence: UInt64

    /// Creates a query for the time range from `after` to `through`.
    ///
    /// Rows written after `seenSequence` also match if they expired earlier, because a row may already be expired when
    /// it is written.
    package init(after: UInt64, through: UInt64, seenSequence: UInt64 = .max) {
        self.after = min(after, through)
        self.through = through
        self.seenSequence = seenSequence
    }

    /// The start of the period for rows with this sequence.
    func after(forSequence sequence: UInt64) -> UInt64 { sequence > seenSequence ? 0 : after }
}
