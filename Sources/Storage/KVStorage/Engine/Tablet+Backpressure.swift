import KVEnvironment
import Synchronization

/// When a tablet will have room for more writes.
package enum RoomOutlook {
    /// The tablet has room for a write now.
    case now
    /// There will be room for a write when a running flush or compaction ends.
    case soon
    /// There will be no room for a write until disk space is freed or the tablet is reopened.
    case never
}

// Backpressure for writers that can block their thread. A node never blocks; it uses `pressure` to throttle proposals
// instead.
extension Tablet {
    /// Whether writers should wait for a flush or compaction.
    ///
    /// Takes no lock while the workers keep up.
    package var isBehind: Bool { (mayBeBehind.load(ordering: .acquiring) || isOverBytes) && roomOutlook == .soon }

    /// Whether a flush is pending and expected to succeed.
    package var isFreeingMemory: Bool { background.withLock { !$0.sealed.isEmpty && $0.state == .healthy } }

    /// The error for work that is refused because the disk is full.
    package var noSpaceError: StorageError {
        .file(FileError(.space, path: options.directory, reason: .noSpace, isOutOfInodes: options.shared.isOutOfInodes))
    }

    /// Calls `observer`, on any thread, whenever `roomOutlook` may have changed.
    ///
    /// Replaces the previous observer.
    package func observeRoom(_ observer: @escaping @Sendable () -> Void) { roomObserver.withLock { $0 = observer } }

    /// Whether the tablet has room for a write now, will have room soon, or cannot expect any.
    ///
    /// Any thread may read this property.
    package var roomOutlook: RoomOutlook {
        if refusesWrites.load(ordering: .acquiring) { return .never }
        return background.withLock { state in
            if state.isClosing { return .never }
            if hasRoom(state) { return .now }
            return state.state == .healthy ? .soon : .never
        }
    }

    /// Whether the memtables exceed their limit while a flush is pending.
    var isOverBytes: Bool { activeBytes.load(ordering: .relaxed) > activeBytesMax.load(ordering: .acquiring) }

    /// Whether flushes and compactions keep up, judged by the number of sealed memtables and level-0 tables.
    func hasRoom(_ state: borrowing BackgroundState) -> Bool {
        let isStopped = options.compactsAutomatically && state.version.levels[0].files.count >= options.levelZero.stopAt
        return !isStopped && !isOverBytes && state.sealed.count <= min(options.sealedMax, options.sealedHardMax - 1)
    }

    /// Wakes the writers that wait for room.
    func noteRoom() {
        let observer = roomObserver.withLock { $0 }
        observer?()
    }
}
