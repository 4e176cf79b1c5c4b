package import KVBase
import KVStorage

/// Chooses a shard's next revision after a restore or recovery, when clients may have seen versions that were lost.
package enum Revisions {
    /// How far the revision jumps if it is already too high to be replaced by the current timestamp.
    ///
    /// The jump is larger than the number of revisions that a shard could issue between a backup and its restore.
    private static let jump: UInt64 = 1 << 40

    /// The revision to continue from, given the last known `revision`.
    ///
    /// `moment` is the time in microseconds since 1970, or 0 if unknown. No shard sustains a million revisions a
    /// second, so `moment` exceeds all earlier revisions, even after several restores. The caller supplies it because
    /// all replicas must use the same value.
    package static func next(after revision: UInt64, from moment: UInt64) -> UInt64 {
        revision < moment ? moment : revision + jump
    }
}

extension ShardStateMachine {
    /// Applies an entry that has no commands, and advances the revision to at least the timestamp `moment`.
    ///
    /// A frozen shard is skipped, because the group that will adopt the shard expects it to be unchanged. A later
    /// `ShardOrder.continueRevisions` advances that shard's revision instead.
    package func continueRevisions(from moment: UInt64, at logged: Entry) throws {
        guard logged.index > mark.appliedIndex, !mark.flags.contains(.frozen) else { return }
        var next = mark
        next.appliedIndex = logged.index
        next.appliedTerm = logged.term
        var batch = WriteBatch()
        try stageJump(from: moment, &next, &batch)
        try continueFrom(next, writing: batch)
        // The lost entries may have removed any key.
        removals?.add([Removal(of: .all, version: next.revision)], through: next.revision)
        _ = commitEtcd()
    }

    func stageJump(from moment: UInt64, _ next: inout TabletMark, _ batch: inout WriteBatch) throws {
        next.revision = Revisions.next(after: mark.revision, from: moment)
        // Restart the change history, because consumers may have seen changes that this replica never had.
        next.restartHistory(in: &batch)
        guard mark.flags.contains(.holdsEtcd) else { return }
        try reader.continueEtcdRevisions(from: moment, in: &batch).map(stageEtcdJump)
    }
}
