package import KVBase
package import KVStorage

/// Chooses a shard's next revision after a restore or recovery, when clients may have seen versions that were lost.
package enum Revisions {
    /// The increment if the time cannot be used.
    ///
    /// It exceeds the revisions issued between any backup and its restore.
    private static let jump: UInt64 = 1 << 40

    /// The revision to continue from, given the last known `revision`.
    ///
    /// `moment` is in microseconds since 1970, or 0 if unknown. No shard sustains a million revisions a second, so it
    /// exceeds all earlier revisions, even after several restores. It is a parameter because all members must use the
    /// same number.
    package static func next(after revision: UInt64, from moment: UInt64) -> UInt64 {
        revision < moment ? moment : revision + jump
    }
}

extension ShardStateMachine {
    /// Advances the revision to `moment` while applying an entry without commands.
    ///
    /// A frozen shard is skipped, because its next group expects it unchanged.
    package func continueRevisions(from moment: UInt64, at entry: Entry) throws(StorageError) {
        guard entry.index > mark.appliedIndex, !mark.flags.contains(.frozen) else { return }
        var next = mark
        next.appliedIndex = entry.index
        next.appliedTerm = entry.term
        next.revision = Revisions.next(after: mark.revision, from: moment)
        // Readers may have seen changes that this replica never had.
        var batch = WriteBatch()
        next.restartHistory(in: &batch)
        try continueFrom(next, writing: batch)
    }
}
