import Synchronization

// Once a shard has left its group, its tablet is *released* and needs to keep only the epoch. The tables are deleted
// outright, because removing the rows by compaction would read the whole shard.

extension Tablet {
    /// Whether the tablet's tables may be deleted once `mark` is durable.
    func isDiscardable(_ mark: TabletMark) -> Bool { mark.flags.contains(.released) && options.shared.discardsReleased }

    /// Whether all tables can be dropped now.
    ///
    /// They must stay while any snapshot may still read them.
    func mayDiscardTables(_ state: borrowing BackgroundState) -> Bool {
        isDiscardable(state.durableMark) && state.version.hasTables && snapshots.oldest == nil
    }

    /// Drops all tables with a single manifest edit, instead of compacting them.
    ///
    /// Returns false if there are no tables or they must not be discarded.
    func discardTables() -> Bool {
        var edit = VersionEdit()
        edit.removed = background.withLock { state in
            !state.isClosing && mayDiscardTables(state) ? state.version.allFiles.map(\.file.metadata.number) : []
        }
        guard !edit.removed.isEmpty else { return false }
        install(PendingInstall(edit: edit, added: [], memtable: nil) { self.compactionInstalled($0) })
        return true
    }

    /// If the shard has left the group, flushes the tablet so that its tables can be dropped.
    ///
    /// Returns true once the tablet is empty. The empty tablet no longer counts toward the memory budget. Home
    /// scheduler only.
    package func discardIfReleased() -> Bool {
        guard isDiscardable(mark) else { return false }
        flush()
        guard background.withLock({ isDiscardable($0.durableMark) && !$0.version.hasTables }) else { return false }
        leaveBudget()
        return true
    }
}

extension Version {
    fileprivate var hasTables: Bool { levels.contains { !$0.files.isEmpty } }
}
