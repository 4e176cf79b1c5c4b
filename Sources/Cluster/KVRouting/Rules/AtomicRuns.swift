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
            // Each number is a group and a position, because sorting the items themselves is slow.
            let items = Array(self[run])
            var order = items.indices.map { UInt64(group(items[$0].slot).rawValue) << 32 | UInt64($0) }
            order.sort()
            for (offset, next) in order.enumerated() {
                self[run.lowerBound + offset] = items[Int(next & 0xffff_ffff)]
                self[run.lowerBound + offset].joinsPrevious = offset > 0 && order[offset - 1] >> 32 == next >> 32
            }
        }
    }
}
