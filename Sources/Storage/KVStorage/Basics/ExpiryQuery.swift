/// Selects the rows that expire in a period, in milliseconds.
package struct ExpiryQuery: Sendable {
    let after: UInt64
    let through: UInt64
    let seenSequence: UInt64

    /// Rows that are newer than `seenSequence` match even if they expire before the period.
    ///
    /// A row can already be overdue when it is written.
    package init(after: UInt64, through: UInt64, seenSequence: UInt64 = .max) {
        self.after = min(after, through)
        self.through = through
        self.seenSequence = seenSequence
    }

    /// The start of the period for rows with this sequence.
    func after(forSequence sequence: UInt64) -> UInt64 { sequence > seenSequence ? 0 : after }
}
