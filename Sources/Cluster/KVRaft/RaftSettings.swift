package import KVBase

/// A replica's Raft settings.
///
/// Limits may differ between the replicas of a group, but the other settings must match.
package struct RaftSettings: Sendable {
    /// The minimum election timeout, in ticks.
    ///
    /// The actual timeout is drawn from `electionTicks..<2 * electionTicks` at every change of role or term.
    package var electionTicks = 10
    /// Ticks between a leader's heartbeats; below `electionTicks`.
    package var heartbeatTicks = 1
    /// Ticks between heartbeats while the group is idle, with all entries committed and replicated.
    ///
    /// Must be below `electionTicks`, and has no effect unless it is above `heartbeatTicks`.
    package var restingHeartbeatTicks = 1
    /// Whether a replica collects pre-votes first, so that a partitioned replica does not raise the group's term.
    package var preVotes = true
    /// Whether a leader steps down after an election timeout without responses from a quorum.
    ///
    /// Also enables stickiness: replicas refuse to vote for an election timeout after hearing from a leader.
    package var checksQuorum = true
    /// Whether leader leases are allowed.
    ///
    /// If set, a follower never votes within an election timeout of the last heartbeat, even if the leader disconnects.
    package var isLeaseEnabled = false
    /// The duration of a leader's lease; 0 disables leases.
    ///
    /// It is counted from when the leader sent the heartbeats that a quorum confirmed. The lease must end before any
    /// follower's `electionTicks` have passed, despite clock drift; see `leaseNanoseconds(ticks:of:)`. Requires
    /// `isLeaseEnabled` and `checksQuorum`. A follower whose `leaseNanoseconds` is shorter than the leader's does not
    /// count toward a lease.
    package var leaseNanoseconds: UInt64 = 0
    /// Whether a new commit index waits for the next append or tick instead of being sent immediately.
    ///
    /// This saves a message per follower and commit, but followers apply up to a tick later. If a follower asks for a
    /// read index, the commit index is still sent immediately.
    package var tellsCommitAtTicks = false
    /// Whether the leader confirms reads with only the followers that answered fastest last time.
    ///
    /// That halves the messages for reads. If one of these followers stops, reads wait until the next tick. Ignored if
    /// leases are on.
    package var asksQuickestForReads = false
    /// Whether a follower's request for a read index also counts as its confirmation of the leader.
    ///
    /// With three voters, the leader can then answer without a round of heartbeats.
    package var countsAskerForReads = false
    /// Whether a leader steps down when it applies a change that removes it from the voters.
    package var stepsDownOnRemoval = true
    /// Whether configuration changes are validated when proposed; disabled only in test scenarios.
    package var validatesChanges = true
    /// The limit on the entries of one append, in bytes; a single entry may be larger.
    package var messageBytesMax = 1 << 20
    /// The limit on unacknowledged appends to one follower.
    package var inflightMessagesMax = 256
    /// The limit on unacknowledged bytes to one follower; one message may exceed it.
    package var inflightBytesMax = 16 << 20
    /// The limit on uncommitted bytes; a proposal may exceed it if nothing else is uncommitted.
    package var uncommittedBytesMax = 64 << 20
    /// The limit on bytes to apply in one batch of effects; a single entry may be larger.
    package var applyPageBytesMax = 4 << 20
    /// The maximum total size of the entries that the host has been given but has not yet applied.
    ///
    /// The last batch of entries may exceed this limit.
    package var applyingBytesMax = 16 << 20
    /// The maximum number of reads that wait for their read index.
    package var pendingReadsMax = 64 << 10
    /// The group, which is part of each entry's checksum.
    package var group = GroupID(0)
    /// Whether `Effects.events` is filled.
    package var tracesEvents = false
    /// Has an effect only in a build with the patches of Tests/Bugs.
    package var plantedBugs: PlantedBugs = []

    package init() {}

    /// The longest safe lease if followers promise not to vote for `ticks`.
    ///
    /// Two ticks are subtracted: one because a follower's first tick may come immediately, and one as a margin. The
    /// result is reduced by 20% to allow for clock drift.
    package static func leaseNanoseconds(ticks: Int, of tickNanoseconds: UInt64) -> UInt64 {
        UInt64(max(0, ticks - 2)) * tickNanoseconds * 4 / 5
    }
}
