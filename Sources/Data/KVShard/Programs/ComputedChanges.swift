package import KVBase
import KVCollections
import KVRequests
import KVStorage

/// The changes that an entry of the leader executor makes to one shard, as its overlay computed them.
///
/// The leader stores them instead of running the entry's commands again. The other replicas run the commands and get
/// the same rows, because the outcome depends only on the entry and on the state that `start` identifies.
///
/// It is a class, so that passing it on costs one retain instead of one for each buffer.
package final class ComputedChanges: Sendable {
    package let shard: ShardID
    /// The shard's staged mark before the entry's first command, and after its last.
    fileprivate let start: TabletMark
    fileprivate let end: TabletMark
    /// The kinds of events that `events` holds.
    fileprivate let demand: EventDemand
    fileprivate let batch: WriteBatch
    fileprivate let pages: PageChanges
    fileprivate let hasLongRoot: Bool
    fileprivate let events: KeyEvents
    fileprivate let expiredCount: UInt64

    @inline(__always)
    fileprivate init<Store>(takenFrom overlay: ShardStateMachine<Store>, start: TabletMark) {
        shard = overlay.shard
        self.start = start
        end = overlay.staged
        demand = overlay.demand
        batch = overlay.batch
        pages = exchange(&overlay.collections.pages, with: PageChanges())
        hasLongRoot = exchange(&overlay.collections.hasLongRoot, with: false)
        events = exchange(&overlay.events, with: KeyEvents())
        expiredCount = exchange(&overlay.expiredCount, with: 0)
    }
}

extension ShardStateMachine {
    /// Ends an overlay's speculative entry, and returns its changes, if any.
    ///
    /// The overlay keeps the changed rows readable, because it may run the next entry before they reach the store.
    func endTrials() -> ComputedChanges? {
        var start = mark
        (start.appliedIndex, start.appliedTerm) = (staged.appliedIndex, staged.appliedTerm)
        start.loggedTime = staged.loggedTime
        guard start != staged else { return nil }
        completeBatch()
        let changes = ComputedChanges(takenFrom: self, start: start)
        if !changes.pages.isEmpty { collections.earlierPages.merge(changes.pages) }
        // The next entry is probably as large, so a small batch is replaced by one of the same capacity.
        if batch.byteCount > 4 << 10 { batch = WriteBatch() } else { batch.removeAll() }
        recordedChanges.removeAll(keepingCapacity: true)
        (mark, stagedBytes, collections.byteCount) = (staged, 0, 0)
        return changes
    }

    /// Keeps the changes of a proposed entry until that entry is applied.
    package func expect(_ changes: ComputedChanges) {
        // Drop the changes from earlier terms, because another leader may have overwritten their entries.
        computed.removeAll { $0.start.appliedTerm != changes.start.appliedTerm }
        computed.append(changes)
    }

    /// Stages the changes that were computed for the entry that has just begun, and drops the commands that made them.
    ///
    /// If the shard's state or the wanted events differ from those that the overlay had, the commands run as usual.
    @inline(never)
    func stageComputedChanges(in payload: UnsafeRawBufferPointer) {
        defer { computed.removeAll { [index = staged.appliedIndex] in $0.start.appliedIndex <= index } }
        guard let changes = computed.first(where: { $0.start == staged && $0.demand == demand }) else { return }
        (staged, batch, events, expiredCount) = (changes.end, changes.batch, changes.events, changes.expiredCount)
        (collections.pages, collections.hasLongRoot) = (changes.pages, changes.hasLongRoot)
        // Keep the `advanceTime` commands: they serve as placeholders whose replies the clients are waiting for.
        commands.removeAll { $0.request(in: payload).first != Operation.advanceTime.rawValue }
    }
}
