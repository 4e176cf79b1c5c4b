package import KVBase
import KVRequests

/// Request latencies by stage, over all groups of a node; updated once per batch.
///
/// Home scheduler only.
package struct GroupTimings: Sendable {
    /// From the arrival of an entry's oldest request until the proposal.
    package var queue = Distribution.latency
    /// From the proposal until the log thread began to write the entry.
    package var propose = Distribution.latency
    /// From the start of the log write until the entry was durable on this node.
    package var sync = Distribution.latency
    /// From the local sync until a majority had the entry.
    package var replicate = Distribution.latency
    /// From the commit until the entry was applied and answered.
    package var apply = Distribution.latency
    /// Write latency, from arrival to reply.
    ///
    /// All writes in an entry are recorded with the latency of the oldest write.
    package var writes = Distribution.latency
    /// The latency of linearizable reads served from memory.
    ///
    /// All reads in a batch are recorded with the latency of the oldest read.
    package var reads = Distribution.latency
    /// How many requests an entry carries.
    package var requestsPerEntry = Distribution.count
    /// How many reads share one round of heartbeats.
    package var readsPerRound = Distribution.count
    package var slow: SlowLog

    /// Whether requests are timed at all.
    let isTiming: Bool

    /// If `isTiming` is false, nothing is ever measured.
    package init(slowNanoseconds: UInt64, isTiming: Bool = true) {
        slow = SlowLog(thresholdNanoseconds: slowNanoseconds)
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
