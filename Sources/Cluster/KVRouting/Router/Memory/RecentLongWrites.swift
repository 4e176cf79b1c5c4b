import KVBase
import KVRequests

/// Remembers the size of the largest recent write to each slot, because the local replica may not have applied it yet.
///
/// Otherwise, a pipeline could store a large value and return it a thousand times before the memory estimate reflects
/// its size.
struct RecentLongWrites {
    static let bytesMin = 16 << 10
    /// A write is remembered for at least this long.
    static let keptNanoseconds: UInt64 = 1_000_000_000

    private var writes: [Slot: (bytes: Int, until: UInt64)] = [:]

    var isEmpty: Bool { writes.isEmpty }

    mutating func note(bytes: Int, in slot: Slot, now: UInt64) {
        // A smaller write must not extend the expiry. Otherwise a busy slot would keep the large size forever.
        if bytes >= self.bytes(in: slot, now: now) { writes[slot] = (bytes, now + Self.keptNanoseconds) }
    }

    /// The size of the largest recent write to the slot, or 0 if none is recorded.
    mutating func bytes(in slot: Slot, now: UInt64) -> Int {
        guard let write = writes[slot] else { return 0 }
        if write.until > now { return write.bytes }
        writes[slot] = nil
        return 0
    }
}

extension WriteScale.Stored {
    /// Estimates the value's size after a write of `bytes` bytes is applied.
    func after(writeOf bytes: Int) -> Self {
        switch self {
        case .bytes(let count): count >= bytes ? self : .assumed(bytes)
        case .spread(let count, let longest):
            bytes == 0 ? self : .spread(count: count + 1, elementBytes: max(longest, bytes))
        case .paged: self
        case .assumed(let guess): .assumed(max(guess, bytes))
        }
    }
}
