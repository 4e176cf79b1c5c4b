import KVBase

/// Tables of a snapshot that was not installed, and how long they are worth their room.
struct LeftSSTables {
    /// How many bytes they take.
    let bytes: UInt64
    /// Where the replica's log ended when they were left.
    let lastIndex: LogIndex
    /// When that was.
    let since: UInt64

    /// A leader that needs longer for its next snapshot begins anew.
    private static let usefulNanoseconds: UInt64 = 3_600_000_000_000

    /// Whether the next snapshot may still need them.
    func areUseful(appliedIndex: LogIndex, isDiskFull: Bool, now: UInt64) -> Bool {
        // A replica that applies what came after follows the log again.
        appliedIndex <= lastIndex && !isDiskFull && now < since + Self.usefulNanoseconds
    }
}
