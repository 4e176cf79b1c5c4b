package import KVBase
import KVRequests

/// Request latencies by stage, over all groups of a node; updated once per batch.
///
/// Home scheduler only.
package struct GroupTimings: Sendable {
    /// The time from the arrival of an entry's oldest request until the entry is proposed.
    package var queue = Distribution.latency
    /// The time from the proposal until the log thread begins to write the entry.
    package var propose = Distribution.latency
    /// The time from the start of the log write until the entry is durable on this node.
    package var sync = Distribution.latency
    /// The time from the local log sync until a majority has stored the entry.
    package var replicate = Distribution.latency
    /// The time from the commit until the entry is applied and its requests are answered.
    package var apply = Distribution.latency
    /// Write latency, from arrival to reply.
    ///
    /// All writes in an entry are recorded with the latency of the oldest write.
    package var writes = Distribution.latency
    /// The latency of linearizable reads served from memory.
    ///
    /// All reads in a batch are recorded with the latency of the oldest read.
    package var reads = Distribution.latency
    package var requestsPerEntry = Distribution.count
    /// How many reads share one round of heartbeats.
    package var readsPerRound = Distribution.count
    /// The time in the lock queue, for the requests that had to wait there.
    package var lockWaits = Distribution.latency
    package var slow: SlowRequestLog

    /// Whether requests are timed at all.
    let isTiming: Bool

    /// Creates empty statistics; if `isTiming` is false, no request is timed.
    package init(slowNanoseconds: UInt64, isTiming: Bool = true) {
        slow = SlowRequestLog(thresholdNanoseconds: slowNanoseconds)
        self.isTiming = isTiming
    }

    /// Records the stage latencies of an entry that this leader has applied and answered.
    mutating func record(_ stages: SlowRequestRecord.Stages, requests: Int) {
        queue.observe(stages.queue)
        propose.observe(stages.propose)
        sync.observe(stages.sync)
        replicate.observe(stages.replicate)
        apply.observe(stages.apply)
        writes.observe(stages.total, times: UInt64(requests))
        requestsPerEntry.observe(UInt64(requests))
    }
}
