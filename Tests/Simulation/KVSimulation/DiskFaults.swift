package import KVEnvironment

/// Which unsynced changes survive a crash.
package enum CrashSurvival: Sendable, CaseIterable {
    /// Only synced data survives.
    case loseAll
    /// All written data survives, synced or not.
    case keepAll
    /// Each sector is randomly kept, dropped or torn, and each change of a directory entry is kept or dropped.
    case random
}

/// The faults of a simulated disk.
///
/// Modifying operations (create, write, sync, truncate, rename, remove, link, directory sync) are numbered from 1 in
/// `operationCount`. A crash sweep runs a workload once to count them, and then crashes it at each number.
package struct DiskFaults: Sendable {
    /// The number of the modifying operation in which the machine crashes.
    ///
    /// The operation takes effect without becoming durable. It and all later operations throw I/O errors.
    package var crashAt: Int?
    /// If set, only the modifying operation with this sequence number fails.
    package var failAt: Int?
    /// All modifying operations fail, starting with this operation number.
    package var failFrom: Int?
    /// The number of the read that fails, counted from 1 in `readCount`.
    package var failReadAt: Int?
    /// The error reason for `failAt`, `failFrom` and `errorProbability`.
    package var reason: FileError.Reason = .inputOutput
    /// The probability that any modifying operation fails.
    package var errorProbability = 0.0
    /// The probability that a sync fails; its data may then be lost, even after a later successful sync.
    package var synchronizeErrorProbability = 0.0
    /// The probability that a read fails.
    package var readErrorProbability = 0.0
    /// The file with this path cannot be read.
    package var unreadable: String?
    /// All reads fail in paths with this prefix.
    package var unreadablePrefix: String?
    /// All modifying operations fail in paths with this prefix.
    package var unwritablePrefix: String?
    /// The probability that a read returns fewer bytes than are available.
    package var shortReadProbability = 0.0
    /// The probability that a non-blocking read finds its bytes in the page cache.
    package var cachedReadProbability = 0.0
    /// If set, creating a hard link fails with this reason.
    package var linkRefusal: FileError.Reason?
    /// The disk's capacity in bytes; nil for unlimited.
    package var capacityBytes: Int?
    /// The maximum number of files; nil for unlimited.
    package var capacityFiles: Int?
    /// Whether overwriting needs free space, as on btrfs.
    package var copiesOnWrite = false

    package init() {}
}

package struct DiskStatistics: Sendable, Equatable {
    /// Syncs of files that succeeded.
    package var fileSyncs = 0
    /// Syncs of directories that succeeded.
    package var directorySyncs = 0
    package var bytesWritten = 0
    package var crashes = 0
    /// Sectors that crashes left in their old state.
    package var sectorsDropped = 0
    /// The number of torn sectors, in which a crash left a mix of old and new data.
    package var sectorsTorn = 0
    /// Unsynced directory changes that were lost in crashes.
    package var namesLost = 0
    package var errorsInjected = 0
    /// Injected errors in syncs.
    package var syncErrors = 0
    /// Injected errors in reads.
    package var readErrors = 0
    /// The number of writes, file creations and space reservations that failed because the disk was full.
    package var roomRefusals = 0
    package var bitsFlipped = 0

    package init() {}
}
