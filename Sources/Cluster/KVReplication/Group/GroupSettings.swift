package import KVBase
import KVRequests
package import KVShard

package struct GroupSettings: Sendable {
    /// The length of one tick; an idle node delivers several ticks in one call.
    package var tickNanoseconds: UInt64 = 10_000_000
    /// The interval between heartbeats, in ticks.
    package var heartbeatTicks = 5
    /// The minimum election timeout, in ticks; the actual timeout is random, and less than twice as long.
    package var electionTicks = 25
    /// How long a leader must be idle before it proposes to its followers that the group sleep, in ticks.
    package var ticksBeforeSleep = 200
    /// Whether leaders may serve reads from a lease if the client asks for that; must be the same on all nodes.
    package var leases = false
    /// Whether a leader confirms reads with only the fastest majority of voters; see `RaftSettings`.
    package var asksQuickestForReads = true
    /// Whether rounds for reads overlap if the nodes are far apart; see `ReadOverlap`.
    package var overlapsReadRounds = true
    /// Whether a follower serves its own clients' linearizable reads, instead of forwarding them.
    package var followerReads = true
    /// Whether a follower leaves lease reads to its leader, instead of serving them like linearizable reads.
    package var forwardsLeaseReads = true
    /// Whether a follower collects committed entries for up to one tick, and then applies them back to back.
    package var followersApplyInRuns = true
    /// The size at which the leader stops adding requests to an entry; a single request may be larger.
    package var entryBytesMax = 64 * 1024
    /// The size limit of an append message; a single entry may be larger.
    package var appendBytesMax = 1024 * 1024
    /// How many append messages may be on their way to one follower.
    package var appendsInFlightMax = 64
    /// How many bytes may be on their way to one follower.
    package var appendBytesInFlightMax = 16 * 1024 * 1024
    /// The limit on queued and uncommitted bytes; further writes are refused as "overloaded".
    package var uncommittedBytesMax = Limit.uncommittedBytes.value
    /// The number of unfinished log writes at which the leader delays its next proposal.
    ///
    /// While it is delayed, the proposal collects more requests.
    package var logWritesInFlightMax = 1
    package var atomicLimits = AtomicLimits()
    package var answerLimits = AnswerLimits()
    /// How many reads may wait for their read index.
    package var readsWaitingMax = Limit.waitingReads.value
    /// The maximum number of scan and key-count requests that may wait for their read index to be applied.
    package var barriersMax = Limit.waitingScans.value
    /// The time after which a waiting request fails.
    ///
    /// A write that is already logged fails with "outcome unknown", and a read fails with "timeout".
    package var requestTimeoutNanoseconds: UInt64 = 5_000_000_000
    /// How long reads wait for an entry before they try to pass it; looking into quick entries would only delay them.
    package var slowEntryNanoseconds: UInt64 = 10_000_000
    /// The limit on bytes applied in one turn; at least one entry is applied.
    package var applyBytesMax = 64 * 1024
    /// The limit on bytes of values returned in one turn; at least one read is served.
    package var readBytesMax = 1024 * 1024
    /// How many bytes of already flushed log entries are kept, so that lagging followers can catch up.
    package var retainedLogBytes: UInt64 = 512 * 1024 * 1024
    /// The number of entries kept for lagging followers; 0 means that only the byte limit applies.
    package var retainedLogEntries: UInt64 = 0
    /// How long entries are kept for lagging followers; 0 means that only the byte limit applies.
    package var retainedLogNanoseconds: UInt64 = 0
    /// The limit on log bytes retained for a snapshot transfer; above it, the transfer is aborted.
    package var snapshotLogBytesMax: UInt64 = 2 * 1024 * 1024 * 1024
    /// How many bytes of applied entries stay in memory for followers that lag a little.
    package var logBytesInMemoryMax = 32 * 1024 * 1024
    package var snapshotChunkBytes = 256 * 1024
    /// The rate limit that all of a node's snapshots to standby replicas share.
    package var standbyBytesPerSecond = 32 * 1024 * 1024
    /// The longest delay before a follower campaigns after its leader closed the connection.
    package var quickElectionNanosecondsMax: UInt64 = 20_000_000
    /// How long a leader's own log writes may stall before it transfers leadership.
    ///
    /// This applies only if a majority has already stored the entries.
    package var slowDiskNanoseconds: UInt64 = 1_000_000_000
    /// The minimum time between two attempts of a leader to give up leadership, for example because its disk is slow.
    package var slowDiskRestNanoseconds: UInt64 = 10_000_000_000

    /// How long a node may be silent before it counts as down; at least a second, to tolerate short pauses.
    package var silenceNanoseconds: UInt64 { max(1_000_000_000, 2 * UInt64(electionTicks) * tickNanoseconds) }

    /// Bugs that a test switched on; empty in production.
    package var plantedBugs: PlantedBugs = []

    package init() {}
}
