package import KVBase
import KVCollections
import KVRequests
import KVStorage

/// The changes that an entry of the leader executor makes to one shard, as its overlay computed them.
///
/// The leader stores them instead of running the entry's commands again. The other replicas run the commands and get
/// the same rows, because the outcome depends only on the entry and on the state that `start` identifies.
///
/// This type is a class, so that passing it on costs one retain instead of one for each buffer.
package final class ComputedChanges: Sendable {
    package let shard: ShardID
    /// The shard's staged mark before the entry's first command.
    fileprivate let start: TabletMark
    /// The kinds of events that `changes` holds.
    fileprivate let demand: EventDemand
    let changes: EntryChanges

    var index: LogIndex { start.appliedIndex }

    @inline(__always)
    fileprivate init(endingTrialsOf entry: inout StagedEntry, start: TabletMark) {
        (shard, self.start, demand) = (entry.shard, start, entry.demand)
        changes = entry.endTrials()
    }
}

extension ShardStateMachine {
    /// Ends an overlay's speculative entry, and returns its changes, if any.
    func endTrials() -> ComputedChanges? {
        roundStart = nil
        var start = mark
        (start.appliedIndex, start.appliedTerm) = (entry.mark.appliedIndex, entry.mark.appliedTerm)
        start.loggedTime = entry.mark.loggedTime
        guard start != entry.mark else { return nil }
        let changes = ComputedChanges(endingTrialsOf: &entry, start: start)
        mark = entry.mark
        computed.append(changes)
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
        defer { computed.removeAll { [index = entry.mark.appliedIndex] in $0.index <= index } }
        guard let found = computed.first(where: { $0.start == entry.mark && $0.demand == entry.demand }) else { return }
        entry.adopt(found.changes)
        // Keep the `advanceTime` commands: they serve as placeholders whose replies the clients are waiting for.
        entry.commands.removeAll { $0.request(in: payload).first != Operation.advanceTime.rawValue }
    }
}
