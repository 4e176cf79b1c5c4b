import KVBase
import KVRaft

/// Combines the state of this node's storage with the other replicas' reports, to decide whether writes can proceed.
struct StoragePressure {
    /// The condition of the storage on this node: the shared log and this group's tablets.
    struct Local {
        var isDiskFull = false
        /// Whether flushes have fallen behind; if so, the leader proposes no writes.
        var isBehind = false
        /// Whether any tablet is read-only; such a tablet cannot add SSTables until its disk works again.
        var isReadOnly = false
        /// Whether any tablet is read-only, or must retry a flush or compaction.
        var hasFailedJob = false
    }

    private(set) var local = Local()
    /// Whether only removals are accepted, because this node's disk or too many other disks are full.
    private(set) var isFull = false
    /// Whether the leader currently refuses all writes except deletions; used only while this replica is a follower.
    private(set) var leaderRefusesWrites = false
    /// The replicas that last reported a full disk; used only on the leader.
    private(set) var fullReplicas: Set<ReplicaID> = []
    /// The replicas that last reported a disk that hangs or fails; used only on the leader.
    private(set) var suspectReplicas: Set<ReplicaID> = []
    private var lastSuspectAt: [ReplicaID: UInt64] = [:]
    private var didRefuseLastWrite = false

    /// Records the local storage state and recomputes `isFull`.
    ///
    /// Reports from followers do not change `isFull` until this is called.
    mutating func measured(_ local: Local, in configuration: Configuration) {
        self.local = local
        isFull = local.isDiskFull || lacksQuorum(in: configuration)
    }

    mutating func followerReported(_ replica: ReplicaID, isDiskFull: Bool) {
        if isDiskFull { fullReplicas.insert(replica) } else { fullReplicas.remove(replica) }
    }

    mutating func followerReported(_ replica: ReplicaID, isDiskSuspect: Bool, at now: @autoclosure () -> UInt64) {
        if isDiskSuspect {
            suspectReplicas.insert(replica)
            lastSuspectAt[replica] = now()
        } else if !suspectReplicas.isEmpty {
            suspectReplicas.remove(replica)
        }
    }

    /// The replicas that have reported a suspect disk in the last `nanoseconds`.
    func suspects(inLast nanoseconds: UInt64, at now: UInt64) -> [ReplicaID] {
        lastSuspectAt.compactMap { now < $0.value + nanoseconds ? $0.key : nil }
    }

    mutating func leaderReported(refusesWrites: Bool) { leaderRefusesWrites = refusesWrites }

    mutating func forgetFollowers() { (fullReplicas, suspectReplicas, lastSuspectAt) = ([], [], [:]) }

    /// Whether too few replicas have free disk space to form a quorum; used only on the leader.
    func lacksQuorum(in configuration: Configuration) -> Bool {
        !fullReplicas.isEmpty && configuration.quorum.outcome { !fullReplicas.contains($0) } != .won
    }

    /// Returns whether a write is accepted, which normally depends on the `fits` argument.
    ///
    /// A write that is joined to the previous write gets the same decision as that write.
    mutating func admitWrite(fits: Bool, joinsPrevious: Bool) -> Bool {
        if !joinsPrevious { didRefuseLastWrite = !fits }
        return !didRefuseLastWrite
    }
}
