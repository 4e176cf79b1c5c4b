import KVBase
import KVRequests
import NIOCore

/// The slots of a connection's stopped writes, each with the end of the input that had arrived by then.
///
/// In a long pipeline, the input that a failure covers may end between a COPY and the DEL that relies on it. A stopped
/// write therefore covers input of its own. A *fingerprint* stands for a write's command and keys.
struct StoppedSlots {
    /// The input in which the writes to some slots are stopped.
    private struct Cover {
        private(set) var end = 0
        /// The end for the repeats of the only stopped write; on a hot key, they would stop each other for ever.
        private var endOfRepeats = 0
        private var first: Int?
        private var isMixed = false

        mutating func add(_ fingerprint: Int?, arrived: Int) {
            end = arrived
            guard !isRepeat(fingerprint) else { return }
            endOfRepeats = arrived
            if first == nil { first = fingerprint } else if fingerprint != nil { isMixed = true }
        }

        func stops(_ fingerprint: Int, at offset: Int) -> Bool { offset < (isRepeat(fingerprint) ? endOfRepeats : end) }

        private func isRepeat(_ fingerprint: Int?) -> Bool { !isMixed && first != nil && fingerprint == first }
    }

    private var covers: [Slot: Cover] = [:]
    /// The cover of the stopped writes that may use any slot, and that of all stopped writes.
    private var ofUnlimited = Cover()
    private var ofAny = Cover()
    private var error: ServiceError?
    /// When a stopped write first stopped another, and the `end` when that last happened.
    private var prolonged: (since: NIODeadline, end: Int)?

    /// The highest of all ends.
    private(set) var end = 0

    var isEmpty: Bool { end == 0 }

    /// A write without a `fingerprint` has no repeats.
    mutating func add(_ write: CommandReach, fingerprint: Int?, _ error: ServiceError, arrived: Int) {
        for slot in write.slots { covers[slot, default: Cover()].add(fingerprint, arrived: arrived) }
        if write.extent == .all { ofUnlimited.add(fingerprint, arrived: arrived) }
        (end, self.error) = (max(end, arrived), error)
        ofAny.add(fingerprint, arrived: end)
    }

    /// The error for a write that begins at `offset` of the input, if it must not run.
    func stop(_ write: CommandReach, fingerprint: Int, at offset: Int) -> ServiceError? {
        let isCovered =
            (write.extent == .all ? ofAny : ofUnlimited).stops(fingerprint, at: offset)
            || write.slots.contains { covers[$0]?.stops(fingerprint, at: offset) == true }
        return isCovered ? error : nil
    }

    /// Returns how long the refusals have lasted, or zero if they have covered no new input since the last call.
    mutating func noteProlongation(at now: NIODeadline) -> TimeAmount {
        let (since, lastEnd) = prolonged ?? (now, end)
        prolonged = (since, end)
        return end > lastEnd ? now - since : .zero
    }
}
