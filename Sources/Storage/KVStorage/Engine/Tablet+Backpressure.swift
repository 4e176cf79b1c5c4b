import KVEnvironment
import Synchronization

/// When a tablet will have room for more writes.
package enum RoomOutlook {
    /// Immediately.
    case now
    /// When a running flush or compaction ends.
    case soon
    /// Not until disk space is freed or the tablet is reopened.
    case never
}

// For writers that block their thread. A node never blocks: it throttles proposals by `pressure`.
extension Tablet {
    /// Whether writers should wait for a flush or compaction.
    ///
    /// Takes no lock while the workers keep up.
    package var isBehind: Bool { (mayBeBehind.load(ordering: .acquiring) || isOverBytes) && roomOutlook == .soon }

    /// Whether a memtable is on its way to the disk, and can be expected to get there.
    package var isFreeingMemory: Bool { background.withLock { !$0.sealed.isEmpty && $0.state == .healthy } }

    /// The error for work that is refused because the disk is full.
    package var noSpaceError: StorageError {
        .file(FileError(.space, path: options.directory, reason: .noSpace, isOutOfInodes: options.shared.isOutOfInodes))
    }

    /// Calls `observer`, on any thread, whenever `roomOutlook` may have changed.
    ///
    /// Replaces the previous observer.
    package func observeRoom(_ observer: @escaping @Sendable () -> Void) { roomObserver.withLock { $0 = observer } }

    /// Any thread.
    package var roomOutlook: RoomOutlook {
        if refusesWrites.load(ordering: .acquiring) { return .never }
        return background.withLock { state in
            if state.isClosing { return .never }
            if hasRoom(state) { return .now }
            return state.state == .healthy ? .soon : .never
        }
    }

    /// Whether the memtables take more than they may while one of them is on its way to the disk.
    var isOverBytes: Bool { activeBytes.load(ordering: .relaxed) > activeBytesMax.load(ordering: .acquiring) }

    /// Whether flushes and compactions keep up, judged by the number of sealed memtables and level-0 tables.
    func hasRoom(_ state: borrowing BackgroundState) -> Bool {
        let isStopped = options.compactsAutomatically && state.version.levels[0].files.count >= options.levelZeroStopAt
        return !isStopped && !isOverBytes && state.sealed.count <= min(options.sealedMax, options.sealedHardMax - 1)
    }

    /// Wakes the writers that wait for room.
    func noteRoom() {
        let observer = roomObserver.withLock { $0 }
        observer?()
    }
}
