import KVBase
import Synchronization

/// The data that a read consults: the memtables, newest first, and the `Version` that lists the SSTables.
///
/// A view is immutable, and keeps its memtables and table files alive.
final class ReadView: Sendable {
    let memtables: [Memtable]
    /// The first of `memtables`; reading it from the array would count references.
    let active: Memtable
    let version: Version

    init(memtables: [Memtable], version: Version) {
        (self.memtables, active) = (memtables, memtables[0])
        self.version = version
    }
}

/// A consistent point-in-time view of a tablet; thread-safe.
///
/// While it lives, flushes and compactions keep the versions that it sees.
package final class Snapshot: Sendable {
    /// The highest sequence number that is visible to this snapshot.
    package let sequence: UInt64
    /// The tablet's range of slots when the snapshot was taken; a later split hides no rows from the snapshot.
    package let slots: Range<Int>?
    /// Nil if `view` keeps the rows alive instead.
    private let registry: SnapshotRegistry?
    let view: TabletView?

    init(sequence: UInt64, slots: Range<Int>?, registry: SnapshotRegistry) {
        self.sequence = sequence
        self.slots = slots
        (self.registry, view) = (registry, nil)
    }

    init(_ view: TabletView) { (sequence, slots, registry, self.view) = (view.sequence, nil, nil, view) }

    deinit { registry?.remove(sequence, slots: slots) }
}

/// A thread-safe record of the sequence numbers and slots of all live snapshots.
final class SnapshotRegistry: Sendable {
    private struct State {
        var counts: [UInt64: Int] = [:]
        var slots: Range<Int>?
        /// The number of live snapshots that were taken before the last split.
        ///
        /// They are counted separately because a split has no sequence number to compare them with.
        var widerCount = 0
        /// A range that includes the slots of all snapshots counted in `widerCount`.
        var widerSlots: Range<Int>?
    }

    private let state: Mutex<State>

    init(slots: Range<Int>?) { state = Mutex(State(slots: slots)) }

    /// Registers a snapshot at the sequence number that the closure `current` returns.
    ///
    /// The closure runs under the lock that also guards the `sequences` property. So if a compaction does not see this
    /// snapshot, the compaction must have started before the snapshot's sequence number was read.
    func make(_ current: () -> UInt64) -> Snapshot {
        state.withLock { state in
            let sequence = current()
            state.counts[sequence, default: 0] += 1
            return Snapshot(sequence: sequence, slots: state.slots, registry: self)
        }
    }

    func remove(_ sequence: UInt64, slots: Range<Int>?) {
        state.withLock { state in
            guard let count = state.counts[sequence] else { return }
            state.counts[sequence] = count > 1 ? count - 1 : nil
            if slots != state.slots { state.widerCount -= 1 }
        }
    }

    func narrow(to slots: Range<Int>?) {
        state.withLock { state in
            if state.widerCount == 0 { state.widerSlots = state.slots }
            (state.slots, state.widerCount) = (slots, state.counts.values.reduce(0, +))
        }
    }

    /// The slots that a new snapshot would see.
    var slots: Range<Int>? { state.withLock { $0.slots } }

    /// A range that includes every slot that a live or future snapshot can see; nil for all slots.
    var widestSlots: Range<Int>? { state.withLock { $0.widerCount > 0 ? $0.widerSlots : $0.slots } }

    /// The sequence of the oldest live snapshot, if any.
    var oldest: UInt64? { state.withLock { $0.counts.keys.min() } }

    /// The sequence of the newest live snapshot, if any.
    var newest: UInt64? { state.withLock { $0.counts.isEmpty ? nil : $0.counts.keys.max() } }

    /// The sequence numbers in use, in ascending order and without duplicates.
    var sequences: [UInt64] { state.withLock { $0.counts.keys.ordered() } }
}

/// The result of a lookup, whose bytes are valid only inside the closure that receives it.
package enum GetResult {
    /// The key's value, a view over pinned memory.
    case found(UnsafeRawBufferPointer)
    case absent
    /// The answer is not in memory; repeat the lookup on a worker, which may read the disk.
    case needsDisk
}
