package import KVBase

/// A batch of work for the host; the arrays are reused between batches.
///
/// The host performs these duties in any order:
/// - Send `messagesNow` immediately.
/// - Write `entries` and `hardState` in batch order, sync, then call `persisted(ticket:)`. The entries may overwrite
///   the end of the log. Several batches may be in flight; reporting one reports all earlier ones.
/// - Send `messagesAfterPersist` only once everything through `ticket` is durable.
/// - Apply `entriesToApply` in order, calling `applyConfiguration` for each configuration entry, then
///   `applied(through:)`.
/// - Answer the other requests when convenient.
package struct Effects: Sendable {
    /// Messages to send immediately.
    package var messagesNow: [Message] = []
    /// Entries to write.
    package var entries: [Entry] = []
    /// The term, vote and commit index to write, if they changed.
    ///
    /// If only the commit index changed, it is saved with the next write.
    package var hardState: HardState?
    /// Identifies this batch's log write.
    ///
    /// A batch that writes nothing has the previous ticket, which is 0 before the first write.
    package var ticket: UInt64 = 0
    /// Messages to send once all writes through `ticket` are durable.
    package var messagesAfterPersist: [Message] = []
    /// The entries to apply; they are committed, and durable on this replica.
    package var entriesToApply: [Entry] = []
    /// Reads that may be served once `index` is applied.
    package var readsReady: [ReadyRead] = []
    /// The contexts of reads that failed because the leader changed or did not answer; they may be retried.
    package var readsFailed: [UInt64] = []
    /// Set if the role, term or leader changed since the last batch.
    package var roleChange: RoleChange?
    /// Snapshots to create and send; the host then calls `snapshotDelivered` or `reportSnapshotFailed`.
    package var snapshotsToSend: [SnapshotRequest] = []
    /// A received snapshot to install; the host then calls `snapshotInstalled` or `snapshotRefused`.
    package var snapshotToInstall: SnapshotOffer?
    /// Entries to read from disk and pass to `supplyEntries`.
    package var entriesNeeded: [EntryRequest] = []
    /// Whether the host must propose `ConfigurationChange.leaveJoint`.
    ///
    /// The flag is set again with each heartbeat until the host has made the proposal.
    package var leaveJointWanted = false
    /// Trace events; empty unless `RaftSettings.tracesEvents` is set.
    package var events: [RaftEvent] = []

    package init() {}

    /// Whether there is something to write and sync.
    package var needsPersisting: Bool { !entries.isEmpty || hardState != nil }

    /// Whether this value holds a batch that has not been cleared.
    var isTaken = false

    /// Clears the batch, keeping the arrays' capacity.
    package mutating func removeAll() {
        guard isTaken else { return }
        isTaken = false
        messagesNow.removeAll(keepingCapacity: true)
        entries.removeAll(keepingCapacity: true)
        hardState = nil
        ticket = 0
        messagesAfterPersist.removeAll(keepingCapacity: true)
        entriesToApply.removeAll(keepingCapacity: true)
        readsReady.removeAll(keepingCapacity: true)
        readsFailed.removeAll(keepingCapacity: true)
        roleChange = nil
        snapshotsToSend.removeAll(keepingCapacity: true)
        snapshotToInstall = nil
        entriesNeeded.removeAll(keepingCapacity: true)
        leaveJointWanted = false
        events.removeAll(keepingCapacity: true)
    }
}

package enum Role: UInt8, Sendable {
    case follower
    /// Collecting pre-votes.
    case preCandidate
    case candidate
    case leader
}

package struct RoleChange: Sendable, Equatable {
    package var role: Role
    package var term: Term
    /// The leader of the term, if known.
    package var leader: ReplicaID?
}

/// A read that may be served once `index` is applied.
package struct ReadyRead: Sendable, Equatable {
    /// The identifier that the host passed to `readIndex`.
    package var context: UInt64
    package var index: LogIndex
    /// The time in the leader's answer to a follower; 0 if there is none.
    package var leaderTime: UInt64 = 0
}

/// A follower that needs a snapshot.
package struct SnapshotRequest: Sendable, Equatable {
    package var replica: ReplicaID
    /// The snapshot must cover the log at least through this index.
    package var atLeast: LogIndex
}

/// A snapshot that a leader sent.
package struct SnapshotOffer: Sendable, Equatable {
    package var from: ReplicaID
    /// The last index that the snapshot covers.
    package var index: LogIndex
    /// The term of the entry at `index`.
    package var term: Term
    /// The group's configuration as of `index`.
    package var configuration: Configuration
}

/// A request to read evicted entries from disk.
package struct EntryRequest: Sendable, Equatable {
    package enum Purpose: Sendable, Equatable {
        /// The entries will be sent to this follower.
        case replicate(ReplicaID)
        /// The entries will be applied to the state machine.
        case apply
    }

    package var purpose: Purpose
    package var first: LogIndex
    /// The last index to read; the host may stop earlier.
    package var last: LogIndex
    /// The size limit; the first entry is read even if it is larger.
    package var bytesMax: Int
}

/// An event for traces and tests; recorded only if tracing is enabled.
package enum RaftEvent: Sendable, Equatable {
    /// The replica became a follower; `leader` is nil if it does not know the leader yet.
    case becameFollower(term: Term, leader: ReplicaID?)
    /// The replica asks for pre-votes for `term + 1`.
    case becamePreCandidate(term: Term)
    case becameCandidate(term: Term)
    case becameLeader(term: Term)
    /// A vote or pre-vote was given or refused.
    case voted(for: ReplicaID, term: Term, isPreVote: Bool, granted: Bool)
    /// A vote request was ignored because this replica has recently heard from a leader.
    case stuckToLeader(ignored: ReplicaID, term: Term)
    /// The leader stepped down: no quorum answered, or it left the group.
    case steppedDown(term: Term, lostQuorum: Bool)
    /// A campaign did not start, because a committed configuration change is unapplied or the replica is ineligible.
    case campaignRefused(hasUnappliedChange: Bool)
    /// A follower refused the entries that follow `index`.
    ///
    /// `hint` is the highest index at which the follower's log may match the leader's log.
    case appendRefused(by: ReplicaID, index: LogIndex, hint: LogIndex)
    /// A follower lost entries that it had acknowledged.
    case acknowledgedLogMissing(at: ReplicaID, match: LogIndex, last: LogIndex)
    case snapshotNeeded(by: ReplicaID, atLeast: LogIndex)
    case switched(to: Configuration)
}
