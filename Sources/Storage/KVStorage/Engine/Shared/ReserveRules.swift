package import KVEnvironment

/// Decides, by what a disk has left, how much of it is held in reserve and whether the disk is too full for ordinary writes.
///
/// Pure. The sizes follow from the disk's: a sixteenth of it is held at most, and 64 MiB are enough unless memtables need more.
package struct ReserveRules: Equatable, Sendable {
    /// How many bytes one file of the reserve takes.
    package let pieceBytes: UInt64
    /// How many bytes the reserve has at least when it is whole: room for two tables of a compaction.
    package let leastBytes: UInt64
    private let mostBytes: UInt64
    /// How many bytes the reserve is to have.
    package private(set) var wantedBytes: UInt64
    /// How many it has.
    package private(set) var heldBytes: UInt64 = 0
    /// How many files it has.
    ///
    /// Each one also reserves an inode.
    package private(set) var heldFiles: UInt64 = 0
    /// What the disk had left beside the reserve at the last look; nil before the first.
    package private(set) var freeBytes: UInt64?
    /// Whether ordinary writes are refused, since what is left is for making room.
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

    /// Rules for a disk of `totalBytes`.
    package init(totalBytes: UInt64) {
        mostBytes = max(totalBytes / 16, 16 * Self.blockBytes)
        leastBytes = min(mostBytes, Self.usualBytes)
        pieceBytes = max(1, leastBytes / Self.pieceCount / Self.blockBytes) * Self.blockBytes
        wantedBytes = leastBytes / pieceBytes * pieceBytes
    }

    /// How many bytes memtables may take: with more the reserve could not take them all in.
    package var memtableBytesMax: UInt64 { mostBytes / 3 * 4 }

    /// What is to stay free beside the reserve: for small segments of the log, and for others who write a little.
    package var marginBytes: UInt64 { leastBytes / 4 }

    /// How many bytes the log leaves free when it makes a segment: what the reserve lacks, and the margin twice, so that a disk that was full
    /// takes writes again only once there is room to spare.
    package var bytesToLeave: UInt64 { wantedBytes - min(heldBytes, wantedBytes) + 2 * marginBytes }

    /// How much a compaction may write without touching the reserve.
    package var bytesForCompaction: UInt64 { freeBytes.map { $0 - min($0, marginBytes) } ?? .max }

    /// How much a compaction may write that frees more than it takes.
    package var bytesForReclaiming: UInt64 { freeBytes.map { $0 + heldBytes } ?? .max }

    /// All memtables have to find room in the reserve, if another program takes what is left.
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
        // One file takes all that is missing. If there are enough files, it also replaces a small one, which is then removed as excess.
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

    /// Judges by what the disk has left beside the reserve.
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
