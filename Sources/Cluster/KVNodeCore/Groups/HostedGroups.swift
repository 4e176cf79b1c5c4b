package import KVBase
package import KVReplication
package import KVRequests
package import KVShard

/// The replicas on this node, by group.
///
/// SENDABLE: touched on the home scheduler only.
package final class HostedGroups: @unchecked Sendable {
    /// The sessions that the replicas have used.
    package let sessionActivity = SessionActivity()
    /// The ids of the replicas in `sorted`.
    private var ids: [GroupID] = []
    private var shardMachines: [GroupID: ShardGroupMachine] = [:]
    /// The groups whose directories are being created on a worker thread.
    private var opening: Set<GroupID> = []
    /// The replicas, sorted by group id so that simulations are deterministic.
    package private(set) var sorted: [GroupReplica] = []
    package let roster = GroupRoster()
    /// Describes how the shared log lost acknowledged entries; nil if none were lost.
    ///
    /// Once this is set, any group that opens later must also stop.
    package private(set) var logLoss: String?
    /// Whether a shard move may be unfinished.
    ///
    /// While this is false, ticks and requests do not check for moving shards.
    package var mayHaveMovingShards = true
    /// Whether an eviction policy ranks keys by their reads, which a leader knows only if it serves them.
    package var leadersWatchReads = false

    package subscript(id: GroupID) -> GroupReplica? {
        let position = position(of: id)
        return position < ids.count && ids[position] == id ? sorted[position] : nil
    }

    /// The position of the first replica whose id is at least `id`.
    ///
    /// Every request and message looks up its group, and a binary search costs less than hashing the id.
    private func position(of id: GroupID) -> Int {
        var (low, high) = (0, ids.count)
        while low < high {
            let middle = (low + high) / 2
            if ids[middle] < id { low = middle + 1 } else { high = middle }
        }
        return low
    }

    package var count: Int { sorted.count }

    /// The replicas of all groups except group 0.
    package var data: [GroupReplica] { sorted.filter { $0.id != .controller } }

    package func shardMachine(of id: GroupID) -> ShardGroupMachine? { shardMachines[id] }

    package func isOpening(_ id: GroupID) -> Bool { opening.contains(id) }

    /// Marks a group as being opened; returns false if it is already open or being opened.
    package func beginOpening(_ id: GroupID) -> Bool { self[id] == nil && opening.insert(id).inserted }

    package func endOpening(_ id: GroupID) { opening.remove(id) }

    package func add(_ replica: GroupReplica, machine: any GroupStateMachine) {
        shardMachines[replica.id] = machine as? ShardGroupMachine
        shardMachines[replica.id]?.reportSessions(to: sessionActivity)
        let position = position(of: replica.id)
        ids.insert(replica.id, at: position)
        sorted.insert(replica, at: position)
        roster.add(replica)
    }

    package func remove(_ id: GroupID) {
        shardMachines[id] = nil
        roster.remove(id)
        ids.removeAll { $0 == id }
        sorted.removeAll { $0.id == id }
    }

    /// Waits for the barrier of every group, one after the other.
    package func barrier(
        _ groups: [GroupReplica],
        forListing: Bool = false,
        _ completion: @escaping @Sendable (ServiceError?) -> Void
    ) {
        guard let first = groups.first else { return completion(nil) }
        let rest = Array(groups.dropFirst())
        first.barrier(forListing: forListing) { [self] error in
            if let error { completion(error) } else { barrier(rest, forListing: forListing, completion) }
        }
    }

    /// Records that one group found the shared log incomplete, and returns the other replicas, which must stop.
    package func noteLogLoss(foundBy id: GroupID, reason: String) -> [GroupReplica] {
        logLoss = reason
        return sorted.filter { $0.id != id }
    }
}
