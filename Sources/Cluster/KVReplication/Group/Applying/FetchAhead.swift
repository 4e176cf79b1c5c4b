import KVBase
import KVEnvironment
import KVShard
import KVStorage
import Synchronization

/// Overlaps the disk reads of a group's committed writes, which are applied one after the other.
///
/// If an entry waits for the disk, workers first rehearse its writes and those of the next entries, side by side. That
/// only fills caches, so the results are the same on every replica. Data in memory never gets here.
struct FetchAhead {
    /// Further entries are taken until there are this many writes, or until this many bytes have been examined.
    private static let writesMin = 256
    private static let payloadBytesMax = 1 << 20
    private static let jobsMax = 16

    /// Whether the last attempt to apply an entry ended because rows were missing.
    var lacksRows = false
    /// The last entry whose writes have been rehearsed.
    private var lastIndex: LogIndex = 0
    private var coldReads: UInt64 = 0

    /// Chooses the writes to rehearse; `coldReads` counts how often the node has found that it needs the disk.
    mutating func take(
        from entries: some Sequence<Entry>,
        coldReads: UInt64,
        _ applier: EntryApplier<Tablet>
    ) -> [Rehearsal<Tablet>] {
        // An entry also waits for a worker if it just needs much work, which a rehearsal would double.
        guard lacksRows, exchange(&self.coldReads, with: coldReads) != coldReads else { return [] }
        var (rehearsals, bytes) = ([Rehearsal<Tablet>](), 0)
        for entry in entries {
            // If the waiting entry was rehearsed, it gets its rows in the usual way.
            guard entry.index > lastIndex, rehearsals.count < Self.writesMin, bytes < Self.payloadBytesMax else {
                break
            }
            rehearsals += Rehearsal.all(of: entry, in: applier)
            (lastIndex, bytes) = (entry.index, bytes + entry.payload.count)
        }
        return rehearsals.count > 1 ? rehearsals : []
    }

    /// Runs the rehearsals, and calls `completion` on a worker after the last one.
    static func run(
        _ rehearsals: [Rehearsal<Tablet>],
        on workers: any WorkerPool,
        _ completion: @escaping @Sendable () -> Void
    ) {
        let progress = Progress()
        for _ in 0..<min(rehearsals.count, jobsMax) {
            workers.submit {
                while case let next = progress.started.add(1, ordering: .relaxed).oldValue, next < rehearsals.count {
                    rehearsals[next].run()
                    if progress.ended.add(1, ordering: .acquiringAndReleasing).newValue == rehearsals.count {
                        completion()
                    }
                }
            }
        }
    }

    private final class Progress: Sendable {
        let started = Atomic(0)
        let ended = Atomic(0)
    }
}
