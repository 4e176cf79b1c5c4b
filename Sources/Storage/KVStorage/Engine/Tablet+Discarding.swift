import Synchronization

// A released tablet only remembers its epoch. Compacting its rows away would read the whole shard, so its tables are
// dropped unread.

extension Tablet {
    /// Whether the tables of a tablet with this durable mark can be left out.
    func isDiscardable(_ mark: TabletMark) -> Bool { mark.flags.contains(.released) && options.shared.discardsReleased }

    /// Whether all tables can be dropped now; a snapshot from before the release still needs them.
    func mayDiscardTables(_ state: borrowing BackgroundState) -> Bool {
        isDiscardable(state.durableMark) && state.version.hasTables && snapshots.oldest == nil
    }

    /// Drops all tables with one edit, in place of a compaction; returns false if that is not allowed.
    func discardTables() -> Bool {
        var edit = VersionEdit()
        edit.removed = background.withLock { state in
            !state.isClosing && mayDiscardTables(state) ? state.version.allFiles.map(\.file.metadata.number) : []
        }
        guard !edit.removed.isEmpty else { return false }
        install(PendingInstall(edit: edit, added: [], memtable: nil) { self.compactionInstalled($0) })
        return true
    }

    /// Flushes a released tablet so that its tables can be dropped; returns true once it holds nothing.
    ///
    /// From then on it has no share of the memory budget. Home scheduler only.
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
