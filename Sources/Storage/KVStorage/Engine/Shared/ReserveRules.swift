package import KVEnvironment

/// Pure rules for the size of the disk reserve, and for when the disk is too full for ordinary writes.
///
/// The reserve is 64 MiB unless memtables need more, and at most a sixteenth of the disk.
package struct ReserveRules: Equatable, Sendable {
    /// How many bytes one file of the reserve takes.
    package let pieceBytes: UInt64
    /// The reserve's minimum target size, which is enough for a compaction to write two tables.
    package let leastBytes: UInt64
    private let mostBytes: UInt64
    /// The reserve's target size.
    package private(set) var wantedBytes: UInt64
    /// The reserve's current size.
    package private(set) var heldBytes: UInt64 = 0
    /// The number of placeholder files, each of which also reserves an inode.
    package private(set) var heldFiles: UInt64 = 0
    /// The free space outside the reserve when the disk was last checked; nil if it was never checked.
    package private(set) var freeBytes: UInt64?
    /// Whether ordinary writes are refused, so that the remaining space is left for jobs that reclaim space.
    package private(set) var isShort = false
    /// Whether the disk has run out of inodes although it still has free bytes.
    package private(set) var isOutOfInodes = false

    private static let usualBytes: UInt64 = 64 << 20
    private static let blockBytes: UInt64 = 4096
    /// The reserve normally consists of this many files.
    private static let pieceCount: UInt64 = 64
    /// The number of free inodes that one job needs, because it creates new files before it removes old ones.
    ///
    /// If fewer inodes are free, writes are refused.
    static let inodesPerJob: UInt64 = 8
    /// Writes resume once this many inodes are free.
    ///
    /// The headroom keeps the next job from blocking writes again.
    private static let inodesToResume = 2 * inodesPerJob
    /// If at most this many inodes are free, the reserve uses as few files as possible.
    private static let scarceInodes = 2 * pieceCount

    package init(totalBytes: UInt64) {
        mostBytes = max(totalBytes / 16, 16 * Self.blockBytes)
        leastBytes = min(mostBytes, Self.usualBytes)
        pieceBytes = max(1, leastBytes / Self.pieceCount / Self.blockBytes) * Self.blockBytes
        wantedBytes = leastBytes / pieceBytes * pieceBytes
    }

    /// The maximum amount of memtable data that could still be flushed into the reserved disk space.
    package var memtableBytesMax: UInt64 { mostBytes / 3 * 4 }

    /// The space to keep free outside the reserve, for small log segments and other small writes.
    package var marginBytes: UInt64 { leastBytes / 4 }

    /// The space that a new log segment must leave free: enough to refill the reserve, plus twice `marginBytes`.
    ///
    /// The margin is doubled so that writes resume after a full disk only once there is space to spare.
    package var bytesToLeave: UInt64 { wantedBytes - min(heldBytes, wantedBytes) + 2 * marginBytes }

    /// How much a compaction may write without touching the reserve.
    package var bytesForCompaction: UInt64 { freeBytes.map { $0 - min($0, marginBytes) } ?? .max }

    /// How much a compaction may write if its purpose is to free space; such a compaction may use the reserve.
    package var bytesForReclaiming: UInt64 { freeBytes.map { $0 + heldBytes } ?? .max }

    /// Sizes the reserve so that all memtables can be flushed even if another program fills the disk.
    package mutating func need(memtableBytes: UInt64) {
        let pieces = (memtableBytes + leastBytes / 2) / pieceBytes + 1
        wantedBytes = max(wantedBytes, min(mostBytes / pieceBytes, pieces) * pieceBytes)
    }

    private var usualFiles: UInt64 { min(Self.pieceCount, leastBytes / pieceBytes) }

    /// The minimum number of placeholder files.
    ///
    /// Each file reserves one inode. There must be enough inodes for one new table per tablet, plus one background job.
    private var filesMin: UInt64 { usualFiles / 2 }

    /// Whether obsolete files should be kept as placeholders in the disk reserve instead of being deleted.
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
        // Inodes are scarce, so refill the reserve with a single file. If the reserve already has enough files, add
        // `pieceBytes` to the new file's size, so that one of the small files can be deleted afterwards.
        return min(wantedBytes - heldBytes + (heldFiles >= filesMin ? pieceBytes : 0), space.freeBytes - marginBytes)
    }

    /// Counts a file that joined the reserve.
    package mutating func add(_ bytes: UInt64) {
        heldBytes += bytes
        heldFiles += 1
    }

    /// Records that a file left the reserve.
    ///
    /// If its space was lent to a job, the disk counts as full until the reserve is refilled.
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
        // Some file systems allocate inodes on demand, and report zero free inodes when they are really out of bytes.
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
