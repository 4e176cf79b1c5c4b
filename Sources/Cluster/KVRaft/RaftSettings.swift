package import KVBase

/// How a group's replica behaves; the same on all replicas of a group but for the bounds.
package struct RaftSettings: Sendable {
    /// Ticks without word from a leader after which a replica may campaign: drawn anew from [this, twice this) at every change of
    /// role or term.
    package var electionTicks = 10
    /// Ticks between a leader's heartbeats; below `electionTicks`.
    package var heartbeatTicks = 1
    /// The same where a leader has nothing to tell: all that it has is committed, and everybody holds it.
    ///
    /// Below `electionTicks`; up to `heartbeatTicks` it has no effect.
    package var restingHeartbeatTicks = 1
    /// Whether a replica asks first whether it would be elected, so one that was cut off does not disturb terms.
    package var preVotes = true
    /// Whether a leader steps down that did not hear from a quorum for an election timeout, and whether replicas that heard from a
    /// leader within one refuse to vote (stickiness).
    package var checksQuorum = true
    /// Whether anything relies on nobody voting within an election timeout of the last heartbeat: then a leader is
    /// never forgotten early.
    ///
    package var isLeaseEnabled = false
    /// For how long a quorum's answer lets a leader serve reads without asking again, in nanoseconds from when it asked; 0: no leases.
    ///
    /// It must end, by the slowest clock, before `electionTicks` do by the fastest: `leaseNanoseconds(ticks:of:)`. Needs `isLeaseEnabled` and
    /// `checksQuorum`. Replicas that promise less than this, or nothing, do not count for a lease.
    package var leaseNanoseconds: UInt64 = 0
    /// Whether followers hear of a commit that no append tells them of at the next tick only, and not at once.
    ///
    /// A message to each follower for each commit then costs nobody anything; a follower applies up to a tick later. A read that a
    /// follower passed on is told of at once.
    package var tellsCommitAtTicks = false
    /// Whether rounds for reads ask only the followers that formed the last quorum, unless leases are on.
    ///
    /// That halves the messages of reads. If one of these followers stops, reads wait until the next tick.
    package var asksQuickestForReads = false
    /// Whether a leader that is no longer a voter steps down when it applies that.
    package var stepsDownOnRemoval = true
    /// Whether a change of the configuration is checked against the present one when it is proposed.
    ///
    /// Off only in scenarios.
    package var validatesChanges = true
    /// The entries of one append, in bytes; one entry may be larger.
    package var messageBytesMax = 1 << 20
    /// Appends on their way to one follower.
    package var inflightMessagesMax = 256
    /// Bytes on their way to one follower; one message may pass it.
    package var inflightBytesMax = 16 << 20
    /// Proposed bytes that are not committed; one proposal may pass it where nothing else waits.
    package var uncommittedBytesMax = 64 << 20
    /// Bytes given to apply in one batch of effects; one entry may be larger.
    package var applyPageBytesMax = 4 << 20
    /// Bytes given to apply and not reported applied; one page may pass it.
    package var applyingBytesMax = 16 << 20
    /// Reads that wait for a round or for the term's first commit, and on a follower for the leader.
    package var pendingReadsMax = 64 << 10
    /// What the checksums of this group's entries start from.
    package var group = GroupID(0)
    /// Whether `Effects.events` is filled.
    package var tracesEvents = false
    /// Errors to make on purpose, for the tests of the tests.
    package var plantedBugs: PlantedBugs = []

    /// The defaults, for ticks of 25 ms.
    package init() {}

    /// The longest lease for promises of so many ticks.
    ///
    /// A follower's first tick may follow at once, and another is kept in reserve. Of the rest it is four fifths: the clocks of two nodes may
    /// differ in speed by a fifth.
    package static func leaseNanoseconds(ticks: Int, of tickNanoseconds: UInt64) -> UInt64 {
        UInt64(max(0, ticks - 2)) * tickNanoseconds * 4 / 5
    }
}
