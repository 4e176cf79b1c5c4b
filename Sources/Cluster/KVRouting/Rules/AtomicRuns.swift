import KVBase
import KVRequests

extension [RequestBatch.Item] {
    /// Finds the atomic writes that span several slots, and returns the first slot of each write.
    ///
    /// DEL and FLUSHALL are ignored, because nearly every application uses them and they still work across groups.
    var firstSlotsOfMultiSlotRuns: [Slot] {
        chains { run in
            let first = self[run.lowerBound]
            return (first.operation == .put || first.operation == .transaction)
                && self[run].contains { $0.slot != first.slot }
        }.map { self[$0.lowerBound].slot }
    }

    /// Splits each sequence of joined requests into one sequence per group.
    ///
    /// The requests are reordered so that those for the same group are adjacent. This is necessary because a request
    /// can be joined only to its direct predecessor, and queues accept or refuse the two together.
    mutating func joinByGroup(_ group: (Slot) -> GroupID) {
        for run in chains(where: { _ in true }) {
            let sorted = self[run].map { (item: $0, group: group($0.slot)) }.sorted { $0.group < $1.group }
            for (offset, next) in sorted.enumerated() {
                self[run.lowerBound + offset] = next.item
                self[run.lowerBound + offset].joinsPrevious = offset > 0 && sorted[offset - 1].group == next.group
            }
        }
    }
}
