import KVBase
import KVShard

/// Decides how long a follower may collect committed entries before it applies them.
///
/// See "Followers apply entries in runs" in docs/design/core.md.
struct ApplyDeferral {
    /// The limits of a run; a longer one would save little more, and would delay the next acknowledgement.
    static let entriesMax = 16
    static let bytesMax = 32 << 10
    /// For how many ticks after a stale read no entry waits.
    static let ticksAfterStaleRead = 10

    private var count = 0
    private var bytes = 0
    /// Whether the run must be applied; it stays true until the whole run is applied.
    private var isDue = false
    private var ticksWithoutDeferring = 0

    /// Whether there are entries, and all of them may wait.
    var mayWait: Bool { count > 0 && !isDue && ticksWithoutDeferring == 0 }

    mutating func add(_ entry: Entry) {
        count += 1
        bytes += entry.size
        guard !isDue else { return }
        // Elections wait for configuration changes, and other groups wait for shard orders.
        isDue =
            count >= Self.entriesMax || bytes >= Self.bytesMax || entry.kind != .commands
            || ShardOrderEntry(entry.payload) != nil
    }

    mutating func tick(_ ticks: Int) {
        if count > 0 { isDue = true }
        ticksWithoutDeferring = max(0, ticksWithoutDeferring - ticks)
    }

    mutating func noteStaleRead() { ticksWithoutDeferring = Self.ticksAfterStaleRead }

    /// Begins a new run; call it once no entry is left to apply.
    mutating func endRun() { (count, bytes, isDue) = (0, 0, false) }
}
