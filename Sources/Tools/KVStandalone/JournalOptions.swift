package import KVStorage

/// The settings of a tablet's own write-ahead log.
///
/// Assign them to `TabletOptions.journal` to use a tablet without Raft.
package struct JournalOptions: TabletLogProvider {
    /// Whether a write returns only after it is on stable storage.
    package var synchronizes: Bool
    /// The size of one segment.
    package var segmentBytes: UInt64
    /// Whether workers create segments ahead of their use.
    package var preparesSegments: Bool

    package init(synchronizes: Bool, segmentBytes: UInt64 = 64 << 20, preparesSegments: Bool = true) {
        self.synchronizes = synchronizes
        self.segmentBytes = segmentBytes
        self.preparesSegments = preparesSegments
    }

    package func openLog(for tablet: Tablet, firstSegment: UInt64) throws(StorageError) -> any TabletLog {
        let contents = try TabletJournal.replay(into: tablet, firstSegment: firstSegment)
        return try TabletJournal(tablet.options, self, identity: tablet.identity, after: contents)
    }
}

extension TabletOptions {
    /// The tablet's journal.
    ///
    /// Without one, a crash loses every write since the last flush.
    package var journal: JournalOptions? {
        get { logProvider as? JournalOptions }
        set { logProvider = newValue }
    }
}
