import Synchronization

extension Tablet {
    /// Flushes the active memtable if it is old, if it records a split, or if its deletions would free much space.
    ///
    /// Call it about once a second. Home scheduler only.
    @export(interface)
    package func flushIfDue() {
        let now = options.clock.monotonicNanoseconds
        let isAwaited = reviewGarbage(now: now)
        guard !active.isClean else { return }
        if hasUnsealedSplit { return flush() }
        let age = now &- active.bornNanoseconds
        // If the disk is full, flush deletions early, because writes are waiting for the space they will free.
        if options.shared.isRoomWanted, age >= options.retryNanoseconds, hasDeletions { return flush() }
        guard age >= options.reclaimAgeNanoseconds else { return }
        if age >= options.memtableAgeNanoseconds || isAwaited || isWorthReclaiming { flush() }
    }

    private var hasDeletions: Bool { active.tombstoneCount > 0 || active.rangeTombstones != nil }

    /// Whether the active memtable's deletions remove a significant part of the tablet's data.
    private var isWorthReclaiming: Bool {
        let version = background.withLock { $0.version }
        let entries = UInt64(active.entryCount) + version.entryCount
        guard UInt64(active.used) + version.weight >= options.reclaimBytesMin else { return false }
        if active.rangeTombstones != nil { return true }
        return active.tombstoneCount > 0 && UInt64(active.tombstoneCount) * CompactionPicker.reclaimShare >= entries
    }
}
