package import KVBase
package import KVStorage

/// Where a shard's versions continue if some were given out that its data does not know of: after a restore, and after a recovery.
package enum Revisions {
    /// How far they jump if time does not decide: more than are given out between a backup and its restore.
    private static let jump: UInt64 = 1 << 40

    /// The revision counter that follows `revision`, which was the last that is known.
    ///
    /// A shard never makes a million revisions a second for long, so a moment in microseconds since 1970 is higher than all that were given out
    /// before it, also after several restores. All members must continue with the same number, so they are told the moment; 0 if nobody knows one.
    package static func next(after revision: UInt64, from moment: UInt64) -> UInt64 {
        revision < moment ? moment : revision + jump
    }
}

extension ShardStateMachine {
    /// Has versions continue from `moment` once an entry without commands is applied; a shard that moves is left as its next group expects it.
    package func continueRevisions(from moment: UInt64, at entry: Entry) throws(StorageError) {
        guard entry.index > mark.appliedIndex, !mark.flags.contains(.frozen) else { return }
        var next = mark
        next.appliedIndex = entry.index
        next.appliedTerm = entry.term
        next.revision = Revisions.next(after: mark.revision, from: moment)
        // Readers may have been told changes that this replica never had.
        var batch = WriteBatch()
        next.restartHistory(in: &batch)
        try continueFrom(next, writing: batch)
    }
}
