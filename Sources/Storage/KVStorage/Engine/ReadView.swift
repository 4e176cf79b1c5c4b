import KVBase
import Synchronization

/// The data that a read consults: the memtables, newest first, and the `Version` that lists the SSTables.
///
/// A view is immutable, and keeps its memtables and table files alive.
final class ReadView: Sendable {
    let memtables: [Memtable]
    let version: Version

    init(memtables: [Memtable], version: Version) {
        self.memtables = memtables
        self.version = version
    }
}

/// A consistent point-in-time view of a tablet; thread-safe.
///
/// While it lives, flushes and compactions keep the versions that it sees.
package final class Snapshot: Sendable {
    /// The highest sequence number that is visible to this snapshot.
    package let sequence: UInt64
    private let registry: SnapshotRegistry

    init(sequence: UInt64, registry: SnapshotRegistry) {
        self.sequence = sequence
        self.registry = registry
    }

    deinit { registry.remove(sequence) }
}

/// A thread-safe record of the sequence numbers of all live snapshots.
final class SnapshotRegistry: Sendable {
    private let counts = Mutex<[UInt64: Int]>([:])

    /// Registers a snapshot at the sequence number that the closure `current` returns.
    ///
    /// The closure runs under the lock that also guards the `sequences` property. So if a compaction does not see this
    /// snapshot, the compaction must have started before the snapshot's sequence number was read.
    func make(_ current: () -> UInt64) -> Snapshot {
        counts.withLock { counts in
            let sequence = current()
            counts[sequence, default: 0] += 1
            return Snapshot(sequence: sequence, registry: self)
        }
    }

    func remove(_ sequence: UInt64) {
        counts.withLock { counts in
            guard let count = counts[sequence] else { return }
            counts[sequence] = count > 1 ? count - 1 : nil
        }
    }

    /// The sequence of the oldest live snapshot, if any.
    var oldest: UInt64? { counts.withLock { $0.keys.min() } }

    /// The sequence of the newest live snapshot, if any.
    var newest: UInt64? { counts.withLock { $0.isEmpty ? nil : $0.keys.max() } }

    /// The sequence numbers in use, in ascending order and without duplicates.
    var sequences: [UInt64] { counts.withLock { $0.keys.ordered() } }
}

/// The result of a lookup, whose bytes are valid only inside the closure that receives it.
package enum GetResult {
    /// The key's value, a view over pinned memory.
    case found(UnsafeRawBufferPointer)
    case absent
    /// The answer is not in memory; repeat the lookup on a worker, which may read the disk.
    case needsDisk
}
