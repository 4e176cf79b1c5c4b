/// A write-ahead log that belongs to one tablet.
///
/// KVStandalone implements it; the tablets of a node have none.
///
/// Only the tablet's writer calls it, unless a method says otherwise.
package protocol TabletLog: AnyObject {
    /// Whether a write or sync failed, so that the log accepts nothing more.
    var isPoisoned: Bool { get }
    /// Logs a batch before it is applied.
    func write(_ batch: StagedBatch, firstSequence: UInt64, mark: TabletMark) throws(StorageError)
    /// Starts a new segment when a memtable is sealed.
    ///
    /// The manifest stores the returned number when that memtable is flushed.
    func roll() throws(StorageError) -> UInt64
    /// Removes segments whose batches are all in tables.
    ///
    /// Called on a worker.
    func removeSegments(before number: UInt64)
    /// Closes the log; called on a worker after the last write.
    func close()
}

/// Opens the log of a tablet that is being created or opened.
package protocol TabletLogProvider: Sendable {
    /// Passes all batches after `tablet.lastSequence` to `tablet.replay`, and returns the log, ready for writing.
    ///
    /// `firstSegment` is the oldest segment that the manifest needs, or 0 before the first flush.
    func openLog(for tablet: Tablet, firstSegment: UInt64) throws(StorageError) -> any TabletLog
}

extension Tablet {
    /// Makes the tablet read-only if its log is poisoned.
    ///
    /// Returns `error` for the caller to throw.
    package func logFailed(_ error: StorageError) -> StorageError {
        if log?.isPoisoned == true { enter(.readOnly(error)) }
        return error
    }

    /// Applies a recovered batch.
    ///
    /// Call this only from `TabletLogProvider.openLog`, when no background job is running.
    @export(interface)
    package func replay(_ batch: StagedBatch, mark: TabletMark) throws(StorageError) {
        if !active.fits(bytes: batch.memtableBytes) || active.used >= options.memtableBytes {
            try sealWhileRecovering(room: batch.memtableBytes)
        }
        apply(batch, mark: mark)
    }

    /// Seals the active memtable, which the workers will flush once the tablet is open.
    ///
    /// If the tablet was reopened with a smaller memtable size, the replayed log may not fit in memory. In that case,
    /// the sealed memtables are flushed on this thread.
    private func sealWhileRecovering(room: Int) throws(StorageError) {
        while background.withLock({ state in
            guard state.sealed.count >= options.sealedHardMax else { return false }
            state.isFlushing = true
            return true
        }) {
            runFlush()
            switch state {
            case .retrying(let error), .readOnly(let error), .damaged(let error): throw error
            case .diskFull: throw .memtablesFull
            case .healthy: break
            }
        }
        try seal(room: room)
    }
}
