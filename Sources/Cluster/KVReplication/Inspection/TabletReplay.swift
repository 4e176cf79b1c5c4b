package import KVBase
import KVRaft
package import KVShard
package import KVStorage

/// Applies log entries to one shard's tablet offline, using the same state machine as a node.
///
/// The replay is single-threaded. When an entry must wait for the tablet's background work, the replay calls the
/// `settle` closure to run that work.
package final class TabletReplay {
    private let applier: EntryApplier<Tablet>
    package let shard: ShardID
    private let settle: () -> Void
    /// How many times an entry is retried on full memtables before the replay gives up.
    private static let stallsMax = 1_000

    /// Creates a replay that applies entries to `tablet`, which holds `shard` as of `epoch`.
    package init(_ tablet: Tablet, shard: ShardID, epoch: Epoch, settle: @escaping () -> Void) {
        self.shard = shard
        self.settle = settle
        applier = EntryApplier([ShardStateMachine(shard: shard, store: tablet, epoch: epoch)])
    }

    /// The tablet's mark, which shows how far the log has been replayed.
    package var mark: TabletMark { applier[shard]?.mark ?? TabletMark() }

    /// Applies the next entry, unless the tablet has already applied it.
    ///
    /// - Throws: if the entry cannot be applied.
    package func apply(_ entry: Entry) throws(ApplyError) {
        var stalls = 0
        while true {
            switch try applier.apply(entry, wantsReplies: false) {
            case .applied: return
            case .blocked(let missing):
                for rows in missing {
                    do throws(StorageError) { applier.deliver(try rows.fetch(), for: rows.shard) } catch {
                        throw .storage(shard, error)
                    }
                }
            case .stalled:
                stalls += 1
                guard stalls < Self.stallsMax else { throw .storage(shard, .memtablesFull) }
                settle()
            }
        }
    }
}
