import KVBase
import Synchronization

/// Remembers the script calls that recently used several groups although their declared keys are in one group.
///
/// Such calls go straight to the coordinator, which avoids a wasted run at their group's leader.
final class SpanningScripts: Sendable {
    struct Call: Hashable {
        let digest: String
        let function: String?
        /// The slot of the call's first key.
        let slot: Slot
    }

    static let countMax = 4_096
    static let keptMilliseconds: UInt64 = 10_000

    /// When each call last used several groups, in milliseconds since 1970.
    private let seenAt = Mutex<[Call: UInt64]>([:])

    func contains(_ call: Call, now: UInt64) -> Bool {
        seenAt.withLock { $0[call] }.map { max($0, now) - min($0, now) < Self.keptMilliseconds } ?? false
    }

    func note(_ call: Call, now: UInt64) {
        seenAt.withLock { seenAt in
            // If the table is full, clear it. A frequent call is added again after one wasted run.
            if seenAt.count >= Self.countMax, seenAt[call] == nil { seenAt.removeAll(keepingCapacity: true) }
            seenAt[call] = now
        }
    }
}

extension ScriptOrder {
    func call(routedBy slot: Slot) -> SpanningScripts.Call {
        SpanningScripts.Call(digest: script.digest, function: function, slot: slot)
    }
}
