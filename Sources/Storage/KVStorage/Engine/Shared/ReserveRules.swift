package import KVEnvironment

/// Pure rules for the size of the disk reserve, and for when the disk is too full for ordinary writes.
///
/// The reserve is 64 MiB unless memtables need more, and at most a sixteenth of the disk.
package struct ReserveRules: Equatable, Sendable {
    /// How many bytes one file of the reserve takes.
    package let pieceBytes: UInt64
    /// The minimum size of a complete reserve: enough for two tables of a compaction.
    package let leastBytes: UInt64
    private let mostBytes: UInt64
    /// The reserve's target size.
    package private(set) var wantedBytes: UInt64
    /// The reserve's current size.
    package private(set) var heldBytes: UInt64 = 0
    /// The number of placeholder files, each of which also reserves an inode.
    package private(set) var heldFiles: UInt64 = 0
    /// The free space outside the reserve at the last check; nil before the first.
    package private(set) var freeBytes: UInt64?
    /// Whether ordinary writes are refused, to leave the remaining space to jobs that free more.
    package private(set) var isShort = false
    /// Whether the shortage is one of inodes, on a disk that still has free bytes.
    package private(set) var isOutOfInodes = false

    private static let usualBytes: UInt64 = 64 << 20
    private static let blockBytes: UInt64 = 4096
    /// The reserve normally consists of this many files.
    private static let pieceCount: UInt64 = 64
    /// The free inodes that one job needs, since it creates new files before it removes old ones.
    ///
    /// With fewer, writes are refused.
    static let inodesPerJob: UInt64 = 8
    /// Writes resume at this many free inodes, so that the next job does not stop them again.
    private static let inodesToResume = 2 * inodesPerJob
    /// With no more free inodes than this, the reserve uses as few as it can.
    private static let scarceInodes = 2 * pieceCount

    package init(totalBytes: UInt64) {
        mostBytes = max(totalBytes / 16, 16 * Self.blockBytes)
        leastBytes = min(mostBytes, Self.usualBytes)
        pieceBytes = max(1, leastBytes / Self.pieceCount / Self.blockBytes) * Self.blockBytes
        wantedBytes = leastBytes / pieceBytes * pieceBytes
    }

    /// The most memtable data that could still be flushed into the reserve.
    package var memtableBytesMax: UInt64 { mostBytes / 3 * 4 }

    /// The space to keep free outside the reserve, for small log segments and other small writes.
    package var marginBytes: UInt64 { leastBytes / 4 }

    /// The space that a new log segment must leave free: the reserve's deficit plus twice the margin.
    ///
    /// The second margin makes a full disk resume writes only once there is space to spare.
    package var bytesToLeave: UInt64 { wantedBytes - min(heldBytes, wantedBytes) + 2 * marginBytes }

    /// How much a compaction may write without touching the reserve.
    package var bytesForCompaction: UInt64 { freeBytes.map { $0 - min($0, marginBytes) } ?? .max }

    /// The output limit of a compaction that frees space, which may use the reserve.
    package var bytesForReclaiming: UInt64 { freeBytes.map { $0 + heldBytes } ?? .max }

    /// Sizes the reserve so that all memtables can be flushed even if another program fills the disk.
    package mutating func need(memtableBytes: UInt64) {
        let pieces = (memtableBytes + leastBytes / 2) / pieceBytes + 1
        wantedBytes = max(wantedBytes, min(mostBytes / pieceBytes, pieces) * pieceBytes)
    }

    private var usualFiles: UInt64 { min(Self.pieceCount, leastBytes / pieceBytes) }

    /// The inodes that the reserve needs for the next shortage: a table for each tablet, and one job.
    private var filesMin: UInt64 { usualFiles / 2 }

    /// Whether obsolete files should join the reserve instead of being removed.
    var keepsFiles: Bool { heldBytes < wantedBytes && !(isOutOfInodes && heldFiles >= filesMin) }

    /// The size of the next file to create, or nil if the reserve is complete or the disk has no room.
    ///
    /// A file of size 0 reserves only an inode.
    package func nextPieceBytes(_ space: DiskSpace) -> UInt64? {
        let isScarce = space.freeFiles ?? .max <= Self.scarceInodes
        guard heldBytes < wantedBytes else {
            guard let inodes = space.freeFiles, inodes > Self.inodesToResume else { return nil }
            return heldFiles < (isScarce ? filesMin : usualFiles) ? 0 : nil
        }
        guard space.freeBytes >= pieceBytes + marginBytes, space.freeFiles ?? .max > Self.inodesPerJob else {
            return nil
        }
        guard isScarce else { return pieceBytes }
        // Inodes are scarce, so cover the whole deficit with one file. If the reserve has enough files, add one piece's
        // worth, so that a small file can then be removed as excess.
        return min(wantedBytes - heldBytes + (heldFiles >= filesMin ? pieceBytes : 0), space.freeBytes - marginBytes)
    }

    /// Counts a file that joined the reserve.
    package mutating func add(_ bytes: UInt64) {
        heldBytes += bytes
        heldFiles += 1
    }

    /// Counts a file that left the reserve; if it was lent to a job, the disk counts as full until it is replaced.
    package mutating func remove(_ bytes: UInt64, isLent: Bool = true) {
        heldBytes -= min(heldBytes, bytes)
        heldFiles -= min(heldFiles, 1)
        if isLent { isShort = true }
    }

    /// Decides whether the disk is full, given the free space outside the reserve.
    package mutating func judge(_ space: DiskSpace) {
        freeBytes = space.freeBytes
        let inodesNeeded = (isShort ? Self.inodesToResume : Self.inodesPerJob) + filesMin - min(heldFiles, filesMin)
        let lacksInodes = space.freeFiles ?? .max < inodesNeeded
        // File systems that allocate inodes on demand report none when their bytes run out.
        isOutOfInodes = lacksInodes && space.freeBytes >= marginBytes
        if lacksInodes {
            isShort = true
        } else if isShort {
            isShort = heldBytes < wantedBytes || space.freeBytes < 2 * marginBytes
        } else {
            isShort = space.freeBytes + heldBytes < wantedBytes + marginBytes
        }
    }
}
