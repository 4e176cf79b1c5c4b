/// Numbers the Raft terms of a group that was recovered after losing its majority.
///
/// A recovery advances the term to the next multiple of a billion, which exceeds any term that the lost replicas
/// reached. A term therefore also shows whether it came before or after a recovery.
package enum RecoveryTerms {
    private static let span: UInt64 = 1_000_000_000

    /// How many recoveries came before a term.
    package static func recoveries(before term: UInt64) -> UInt64 { term / span }

    /// Returns the term in which a replica resumes after a recovery, given its `term` before the recovery.
    package static func first(after term: UInt64) -> UInt64 { (recoveries(before: term) + 1) * span }
}
