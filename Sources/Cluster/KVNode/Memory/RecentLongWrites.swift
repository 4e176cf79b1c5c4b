import KVBase
import KVRequests

/// The longest recent write to each slot, whose value this node's replica may not have yet.
///
/// Without it, a pipeline could store a large value and return it a thousand times before anything weighs that value.
struct RecentLongWrites {
    static let bytesMin = 16 << 10
    /// A write is remembered for at least this long.
    static let keptNanoseconds: UInt64 = 1_000_000_000

    private var writes: [Slot: (bytes: Int, until: UInt64)] = [:]

    var isEmpty: Bool { writes.isEmpty }

    mutating func note(bytes: Int, in slot: Slot, now: UInt64) {
        // Shorter writes do not renew a longer one, or its size would stay for as long as the slot is busy.
        if bytes >= self.bytes(in: slot, now: now) { writes[slot] = (bytes, now + Self.keptNanoseconds) }
    }

    /// 0 if the slot has had no long write lately.
    mutating func bytes(in slot: Slot, now: UInt64) -> Int {
        guard let write = writes[slot] else { return 0 }
        if write.until > now { return write.bytes }
        writes[slot] = nil
        return 0
    }
}

extension WriteScale.Stored {
    /// The value as it may be once a write of this size is applied.
    func after(writeOf bytes: Int) -> Self {
        switch self {
        case .bytes(let count): count >= bytes ? self : .assumed(bytes)
        case .spread(let count, let longest):
            bytes == 0 ? self : .spread(count: count + 1, elementBytes: max(longest, bytes))
        case .assumed(let guess): .assumed(max(guess, bytes))
        }
    }
}
