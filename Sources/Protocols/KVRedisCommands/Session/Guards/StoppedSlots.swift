import KVBase
import KVRequests
import NIOCore

/// The slots of a connection's stopped writes, each with the end of the input that had arrived by then.
///
/// In a long pipeline, the input that a failure covers may end between a COPY and the DEL that relies on it. A stopped
/// write therefore covers input of its own.
struct StoppedSlots {
    private static let fingerprintsMax = 4_096

    private var fingerprints: Set<Int> = []
    private var ends: [Slot: Int] = [:]
    private var endOfAll = 0
    /// The highest of all ends.
    private(set) var end = 0
    private var error: ServiceError?
    private var prolongation = TimeAmount.zero
    /// The time and the `end` up to which `prolongation` is counted; nil while it is paused.
    private var counted: (time: NIODeadline, end: Int)?

    var isEmpty: Bool { end == 0 }

    /// Notes a stopped write's fingerprint, and returns false if it is known to repeat an earlier one.
    mutating func isNew(_ fingerprint: Int) -> Bool {
        if fingerprints.count == Self.fingerprintsMax { fingerprints = [] }
        return fingerprints.insert(fingerprint).inserted
    }

    mutating func add(_ write: CommandReach, _ error: ServiceError, arrived: Int) {
        for slot in write.slots { ends[slot] = arrived }
        if write.extent == .all { endOfAll = arrived }
        (end, self.error) = (max(end, arrived), error)
    }

    /// Returns how long new input has prolonged the refusals; a pipeline that has fully arrived adds nothing.
    mutating func countProlongation(until now: NIODeadline) -> TimeAmount {
        guard end != counted?.end else { return prolongation }
        prolongation += now - (counted?.time ?? now)
        counted = (now, end)
        return prolongation
    }

    /// Leaves out the time until the next `countProlongation`.
    mutating func pauseProlongation() { counted = nil }

    /// The error for a write that begins at `offset` of the input, if it must not run.
    func stop(_ write: CommandReach, at offset: Int) -> ServiceError? {
        let isCovered =
            offset < (write.extent == .all ? end : endOfAll) || write.slots.contains { offset < ends[$0] ?? 0 }
        return isCovered ? error : nil
    }
}
