import KVStorage
import KVTransport

/// Decides whether a node has room for another snapshot transfer.
///
/// Concurrent transfers slow each other down, so each keeps the shared log from being truncated for longer. Only large
/// snapshots for new replicas wait. A voter never waits, because its group may need it for a majority.
struct TransferLimits {
    enum Direction {
        case incoming
        case outgoing

        var countMax: Int { self == .incoming ? 1 : 2 }
    }

    /// A transfer that has been silent for this long no longer counts toward the limits, because the node at its other
    /// end may be dead.
    static let silenceNanoseconds: UInt64 = 5_000_000_000
    /// A transfer without progress for this long is aborted.
    static let patienceNanoseconds: UInt64 = 30_000_000_000
    /// Snapshots of up to this many chunks finish quickly, so they are exempt from the limits.
    private static let smallChunksMax: UInt64 = 32

    let chunkBytes: Int

    /// Whether a transfer of `bytes` may start; `running` has the sizes of the transfers in progress.
    func admits(_ direction: Direction, bytes: UInt64, isForVoter: Bool, running: [UInt64]) -> Bool {
        isForVoter || !isLarge(bytes) || running.count(where: isLarge) < direction.countMax
    }

    private func isLarge(_ bytes: UInt64) -> Bool { bytes > Self.smallChunksMax * UInt64(chunkBytes) }
}

extension GroupReplica {
    /// An estimate of how large a snapshot of this replica would be.
    var snapshotBytes: UInt64 {
        machine.activeTablets.reduce(0) {
            $0 + $1.tablet.statistics.fileBytes + UInt64($1.tablet.activeMemtableBytes)
        }
    }
}

extension SnapshotChunk {
    /// The snapshot's total size according to the manifest in this chunk; 0 if the manifest is invalid.
    var announcedBytes: UInt64 { (try? SnapshotManifest(decoding: bytes))?.files.reduce(0) { $0 &+ $1.size } ?? 0 }
}
