package import KVBase

/// A replica's settings; all but the limits must be the same throughout a group.
package struct RaftSettings: Sendable {
    /// The minimum election timeout, in ticks.
    ///
    /// The actual timeout is drawn from `electionTicks..<2 * electionTicks` at every change of role or term.
    package var electionTicks = 10
    /// Ticks between a leader's heartbeats; below `electionTicks`.
    package var heartbeatTicks = 1
    /// Ticks between heartbeats while the leader's whole log is committed and on every replica.
    ///
    /// Must be below `electionTicks`, and has no effect unless it is above `heartbeatTicks`.
    package var restingHeartbeatTicks = 1
    /// Whether a replica collects pre-votes first, so that a partitioned replica does not raise the group's term.
    package var preVotes = true
    /// Whether a leader steps down after an election timeout without responses from a quorum.
    ///
    /// Also enables stickiness: replicas refuse to vote for an election timeout after hearing from a leader.
    package var checksQuorum = true
    /// Whether leases may rely on replicas not voting for an election timeout after a heartbeat.
    ///
    /// If set, a follower never forgets its leader early.
    package var isLeaseEnabled = false
    /// How long a leader may serve reads after sending a round that a quorum confirmed; 0 disables leases.
    ///
    /// The lease must end on the slowest clock before `electionTicks` pass on the fastest; see
    /// `leaseNanoseconds(ticks:of:)`. Requires `isLeaseEnabled` and `checksQuorum`. Replicas that promise less time do
    /// not count toward a lease.
    package var leaseNanoseconds: UInt64 = 0
    /// Whether a new commit index waits for the next append or tick instead of being sent immediately.
    ///
    /// This saves a message per follower and commit, but followers apply up to a tick later. A forwarded read still has
    /// the commit index sent immediately.
    package var tellsCommitAtTicks = false
    /// Whether rounds for reads ask only the followers that formed the last quorum, unless leases are on.
    ///
    /// That halves the messages of reads. If one of these followers stops, reads wait until the next tick.
    package var asksQuickestForReads = false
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
    /// The limit on bytes that the host is still applying; one page may exceed it.
    package var applyingBytesMax = 16 << 20
    /// The limit on reads that wait for a round, for the term's first commit, or for the leader's response.
    package var pendingReadsMax = 64 << 10
    /// The group, which is part of each entry's checksum.
    package var group = GroupID(0)
    /// Whether `Effects.events` is filled.
    package var tracesEvents = false
    /// Deliberate bugs, which show that the tests can find them.
    package var plantedBugs: PlantedBugs = []

    package init() {}

    /// The longest safe lease if followers promise not to vote for `ticks`.
    ///
    /// One tick is subtracted because a follower may tick immediately, and one as a margin. The lease is four fifths of
    /// the rest, since clock rates may differ by a fifth.
    package static func leaseNanoseconds(ticks: Int, of tickNanoseconds: UInt64) -> UInt64 {
        UInt64(max(0, ticks - 2)) * tickNanoseconds * 4 / 5
    }
}
