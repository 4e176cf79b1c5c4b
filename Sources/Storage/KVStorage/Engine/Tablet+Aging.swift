import Synchronization

extension Tablet {
    /// Brings the active memtable into tables where it has waited long enough: its deletions free much of what the
    /// tables hold, or it is old.
    ///
    /// Call it now and then (a second is often enough). Home scheduler only.
    package func flushIfDue() {
        let now = options.clock.monotonicNanoseconds
        let isAwaited = reviewGarbage(now: now)
        guard !active.isClean else { return }
        let age = now &- active.bornNanoseconds
        // On a full disk writes wait for the space that deletions free.
        if options.shared.isRoomWanted, age >= options.retryNanoseconds, hasDeletions { return flush() }
        guard age >= options.reclaimAgeNanoseconds else { return }
        if age >= options.memtableAgeNanoseconds || isAwaited || isWorthReclaiming { flush() }
    }

    private var hasDeletions: Bool { active.tombstoneCount > 0 || active.rangeTombstones != nil }

    /// Whether the active memtable's deletions remove a good part of what the tablet holds.
    private var isWorthReclaiming: Bool {
        var (entries, bytes) = (UInt64(active.entryCount), UInt64(active.used))
        for level in background.withLock({ $0.version }).levels {
            for file in level.files { entries += file.metadata.entryCount }
            bytes += level.bytes
        }
        guard bytes >= options.reclaimBytesMin else { return false }
        if active.rangeTombstones != nil { return true }
        return active.tombstoneCount > 0 && UInt64(active.tombstoneCount) * CompactionPicker.reclaimShare >= entries
    }
}
