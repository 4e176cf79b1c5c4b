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
    /// What the disk had left beside the reserve at the last look; nil before the first.
    package private(set) var freeBytes: UInt64?
    /// Whether ordinary writes are refused, since what is left is for making room.
    package private(set) var isShort = false

    private static let usualBytes: UInt64 = 64 << 20
    private static let blockBytes: UInt64 = 4096
    /// Enough for a table of each tablet where the disk takes no more files, and for what else makes room then.
    private static let pieceCount: UInt64 = 64
    /// With fewer files left the disk is as good as full.
    private static let filesMin: UInt64 = 64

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

    /// Whether the reserve is to have another piece, and the disk has the room for it.
    package func wantsPiece(_ space: DiskSpace) -> Bool {
        heldBytes < wantedBytes && space.freeBytes >= pieceBytes + marginBytes
            && space.freeFiles ?? .max > Self.filesMin
    }

    /// Pieces of the reserve came.
    package mutating func add(_ bytes: UInt64) { heldBytes += bytes }

    /// Pieces of the reserve were given up; if they were lent to work that makes room, the disk is full until they are back.
    package mutating func remove(_ bytes: UInt64, isLent: Bool = true) {
        heldBytes -= min(heldBytes, bytes)
        if isLent { isShort = true }
    }

    /// Judges by what the disk has left beside the reserve.
    package mutating func judge(_ space: DiskSpace) {
        freeBytes = space.freeBytes
        let filesMin = isShort ? 2 * Self.filesMin : Self.filesMin
        if space.freeFiles ?? .max < filesMin {
            isShort = true
        } else if isShort {
            isShort = heldBytes < wantedBytes || space.freeBytes < 2 * marginBytes
        } else {
            isShort = space.freeBytes + heldBytes < wantedBytes + marginBytes
        }
    }
}
