import KVBase
import KVRaft

/// The state of the followers' disks, as they have reported it to their leader.
struct FollowerDisks {
    /// The replicas that last reported a full disk.
    private(set) var full: Set<ReplicaID> = []
    /// The replicas that last reported a disk that hangs or fails.
    private(set) var suspect: Set<ReplicaID> = []
    private var lastSuspectAt: [ReplicaID: UInt64] = [:]

    mutating func note(_ replica: ReplicaID, isDiskFull: Bool) {
        if isDiskFull { full.insert(replica) } else { full.remove(replica) }
    }

    mutating func note(_ replica: ReplicaID, isDiskSuspect: Bool, at now: @autoclosure () -> UInt64) {
        if isDiskSuspect {
            suspect.insert(replica)
            lastSuspectAt[replica] = now()
        } else if !suspect.isEmpty {
            suspect.remove(replica)
        }
    }

    /// The replicas that have reported a suspect disk in the last `nanoseconds`.
    func suspects(inLast nanoseconds: UInt64, at now: UInt64) -> [ReplicaID] {
        lastSuspectAt.compactMap { now < $0.value + nanoseconds ? $0.key : nil }
    }

    /// Whether too few replicas have free disk space to form a quorum.
    func lacksQuorum(in configuration: Configuration) -> Bool {
        !full.isEmpty && configuration.quorum.outcome { !full.contains($0) } != .won
    }
}
