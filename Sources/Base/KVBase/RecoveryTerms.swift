/// Numbers the Raft terms of a group that was recovered after losing its majority.
///
/// A recovery skips to the next multiple of a billion. The recovered group thus outranks any leader that the lost
/// replicas elected, and a term shows which side of a recovery it belongs to.
package enum RecoveryTerms {
    private static let span: UInt64 = 1_000_000_000

    /// How many recoveries came before a term.
    package static func recoveries(before term: UInt64) -> UInt64 { term / span }

    /// The term from which a replica resumes if it is recovered in `term`.
    package static func first(after term: UInt64) -> UInt64 { (recoveries(before: term) + 1) * span }
}
