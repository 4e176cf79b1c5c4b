import KVBase

/// The tables left by an interrupted snapshot, which are kept while the next transfer may reuse them.
struct LeftSSTables {
    let bytes: UInt64
    /// The replica's last log index when the transfer ended.
    let lastIndex: LogIndex
    /// When the transfer ended, in monotonic nanoseconds.
    let since: UInt64

    /// How long the tables are kept for reuse.
    ///
    /// A snapshot that starts after that time must be sent in full.
    private static let usefulNanoseconds: UInt64 = 3_600_000_000_000

    /// Whether the next snapshot may still reuse the tables.
    func areUseful(appliedIndex: LogIndex, isDiskFull: Bool, now: UInt64) -> Bool {
        // If the replica has applied newer entries, it has caught up from the log and needs no snapshot.
        appliedIndex <= lastIndex && !isDiskFull && now < since + Self.usefulNanoseconds
    }
}
