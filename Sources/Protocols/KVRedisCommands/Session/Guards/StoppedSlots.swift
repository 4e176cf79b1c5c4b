import KVBase
import KVRequests
import NIOCore

/// The slots of a connection's stopped writes, each with the end of the input that had arrived by then.
///
/// In a long pipeline, the input that a failure covers may end between a COPY and the DEL that relies on it. A stopped
/// write therefore covers input of its own.
struct StoppedSlots {
    private var ends: [Slot: Int] = [:]
    private var endOfAll = 0
    /// The highest of all ends.
    private(set) var end = 0
    private var error: ServiceError?
    /// When a stopped write first stopped another, and the `end` when that last happened.
    private var prolonged: (since: NIODeadline, end: Int)?

    var isEmpty: Bool { end == 0 }

    mutating func add(_ write: CommandReach, _ error: ServiceError, arrived: Int) {
        for slot in write.slots { ends[slot] = arrived }
        if write.extent == .all { endOfAll = arrived }
        (end, self.error) = (max(end, arrived), error)
    }

    /// The error for a write that begins at `offset` of the input, if it must not run.
    func stop(_ write: CommandReach, at offset: Int) -> ServiceError? {
        let isCovered =
            offset < (write.extent == .all ? end : endOfAll) || write.slots.contains { offset < ends[$0] ?? 0 }
        return isCovered ? error : nil
    }

    /// Returns how long the refusals have lasted, or zero if they have covered no new input since the last call.
    mutating func noteProlongation(at now: NIODeadline) -> TimeAmount {
        let (since, lastEnd) = prolonged ?? (now, end)
        prolonged = (since, end)
        return end > lastEnd ? now - since : .zero
    }
}
