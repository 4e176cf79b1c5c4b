/// Combines the state of this node's storage with the other replicas' reports, to decide whether writes can proceed.
struct StoragePressure {
    /// The condition of the storage on this node: the shared log and this group's tablets.
    struct Local {
        var isDiskFull = false
        /// Whether flushes have fallen behind; if so, the leader proposes no writes.
        var isBehind = false
        /// How far compactions have fallen behind, from 0 to 1; the leader slows its writes accordingly.
        var slowdown = 0.0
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
    private var didRefuseLastWrite = false

    /// Records the local storage state and recomputes `isFull`.
    ///
    /// Reports from followers do not change `isFull` until this is called.
    mutating func measured(_ local: Local, lacksQuorum: Bool) {
        self.local = local
        isFull = local.isDiskFull || lacksQuorum
    }

    mutating func leaderReported(refusesWrites: Bool) { leaderRefusesWrites = refusesWrites }

    /// Returns whether a write is accepted, which normally depends on the `fits` argument.
    ///
    /// A write that is joined to the previous write gets the same decision as that write.
    mutating func admitWrite(fits: Bool, joinsPrevious: Bool) -> Bool {
        if !joinsPrevious { didRefuseLastWrite = !fits }
        return !didRefuseLastWrite
    }
}
