import KVBase

/// How a leader sends entries to a follower.
///
/// - `probe`: one append at a time. Switches to `replicate` on an acknowledgement, or to `snapshot` if the needed
///   entries were truncated.
/// - `replicate`: pipelined appends. Switches to `probe` on a refusal or a lost connection.
/// - `snapshot`: no appends. Switches to `replicate` once the follower can continue from the log, or to `probe` on
///   failure.
package enum ReplicationState: UInt8, Sendable {
    case probe
    case replicate
    case snapshot
}

/// The leader's view of one replica, which may be the leader itself.
///
/// Invariants:
/// - `match < next`.
/// - In `probe` and `replicate`, the entries below `next` were sent or are known to be on the replica.
/// - While entries are being read from disk, there is room to send them.
/// - On a non-leader, every progress is in `probe` and awaits no entries.
struct Progress: Sendable {
    let replica: ReplicaID
    /// The highest index known to be durable on the replica.
    var match: LogIndex = 0
    /// The index of the next entry to send to the replica.
    var next: LogIndex
    var state: ReplicationState = .probe
    /// The log index that the snapshot in flight must at least cover; used only in the `snapshot` state.
    var pendingSnapshot: LogIndex = 0
    /// Whether the replica has responded since the last quorum check.
    var isRecentlyActive: Bool
    /// Whether sending is paused until the replica responds to an append or a heartbeat.
    var isFlowPaused = false
    /// Whether the host is reading entries from disk for this replica.
    var awaitsEntries = false
    /// Whether a heartbeat response may start a probe.
    ///
    /// The flag is set only once per heartbeat interval. Otherwise, the extra heartbeats that confirm reads would cause
    /// extra probes.
    var mayProbe = true
    var isLearner: Bool
    /// The highest commit index sent to the replica.
    var sentCommit: LogIndex = 0
    /// The latest read round that the replica confirmed in this term.
    var confirmedRead: UInt64 = 0
    /// Like `confirmedRead`, but counts only responses that promise not to vote until the leader's lease ends.
    var promisedRead: UInt64 = 0
    /// Whether the replica asked for a snapshot to replace its applied state, although its log is intact.
    var isRebuilding = false
    /// In the `snapshot` state, the message that announces the snapshot; set once its data is delivered.
    var snapshotMessage: Message.Snapshot?
    var inflight: InflightWindow

    init(replica: ReplicaID, next: LogIndex, isLearner: Bool, isRecentlyActive: Bool, settings: RaftSettings) {
        self.replica = replica
        self.next = next
        self.isLearner = isLearner
        self.isRecentlyActive = isRecentlyActive
        self.inflight = InflightWindow(
            countMax: settings.inflightMessagesMax,
            bytesMax: settings.inflightBytesMax
        )
    }

    var isPaused: Bool { state == .snapshot || isFlowPaused || awaitsEntries }

    mutating func becomeProbe() {
        let first = state == .snapshot ? max(match, pendingSnapshot) : match
        enter(.probe)
        next = first + 1
        sentCommit = min(sentCommit, next - 1)
    }

    mutating func becomeReplicate() {
        enter(.replicate)
        next = match + 1
    }

    mutating func becomeSnapshot(atLeast index: LogIndex) {
        enter(.snapshot)
        pendingSnapshot = index
        next = max(index, match) + 1
        sentCommit = min(sentCommit, next - 1)
    }

    private mutating func enter(_ newState: ReplicationState) {
        state = newState
        isFlowPaused = false
        awaitsEntries = false
        pendingSnapshot = 0
        snapshotMessage = nil
        inflight.removeAll()
    }

    /// Records that an append was sent.
    mutating func sent(count: Int, bytes: Int, commit: LogIndex) {
        switch state {
        case .replicate:
            if count > 0 {
                next += LogIndex(count)
                inflight.add(last: next - 1, bytes: bytes)
            }
            isFlowPaused = inflight.isFull
        case .probe:
            if count > 0 { isFlowPaused = true }
        case .snapshot:
            preconditionFailure("an append to a replica that waits for a snapshot")
        }
        sentCommit = max(sentCommit, commit)
    }

    /// Records an acknowledgement through `index`; returns whether `match` advanced.
    mutating func acknowledged(through index: LogIndex) -> Bool {
        guard index > match else { return false }
        match = index
        next = max(next, index + 1)
        isFlowPaused = false
        return true
    }

    /// Records that the follower refused an append whose preceding entry has the index `rejected`.
    ///
    /// `hint` is an index at which the two logs may match. Returns false if the refusal is stale.
    mutating func refused(at rejected: LogIndex, hint: LogIndex) -> Bool {
        if state == .replicate {
            guard rejected > match else { return false }
            next = match + 1
            sentCommit = min(sentCommit, next - 1)
            return true
        }
        guard next - 1 == rejected else { return false }
        next = max(min(rejected, hint + 1), match + 1)
        sentCommit = min(sentCommit, next - 1)
        isFlowPaused = false
        awaitsEntries = false
        return true
    }
}
