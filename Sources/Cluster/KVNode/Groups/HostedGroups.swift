import KVBase
import KVReplication
import KVRequests

/// The replicas on this node, by group.
///
/// SENDABLE: touched on the home scheduler only.
final class HostedGroups: @unchecked Sendable {
    private var replicas: [GroupID: GroupReplica] = [:]
    private var shardMachines: [GroupID: ShardGroupMachine] = [:]
    /// The groups whose directories are being created on a worker thread.
    private var opening: Set<GroupID> = []
    /// The replicas, sorted by group id so that simulations are deterministic.
    private(set) var sorted: [GroupReplica] = []
    /// Describes how the shared log lost acknowledged entries; nil if none were lost.
    ///
    /// Once this is set, any group that opens later must also stop.
    private(set) var logLoss: String?
    /// Whether a shard move may be unfinished.
    ///
    /// While this is false, ticks and requests do not check for moving shards.
    var mayHaveMovingShards = true

    subscript(id: GroupID) -> GroupReplica? { replicas[id] }

    var count: Int { sorted.count }

    /// The replicas of all groups except group 0.
    var data: [GroupReplica] { sorted.filter { $0.id != .controller } }

    func shardMachine(of id: GroupID) -> ShardGroupMachine? { shardMachines[id] }

    func isOpening(_ id: GroupID) -> Bool { opening.contains(id) }

    /// Marks a group as being opened; returns false if it is already open or being opened.
    func beginOpening(_ id: GroupID) -> Bool { replicas[id] == nil && opening.insert(id).inserted }

    func endOpening(_ id: GroupID) { opening.remove(id) }

    func add(_ replica: GroupReplica, machine: any GroupStateMachine) {
        replicas[replica.id] = replica
        shardMachines[replica.id] = machine as? ShardGroupMachine
        sorted.insert(replica, at: sorted.firstIndex { $0.id > replica.id } ?? sorted.endIndex)
    }

    func remove(_ id: GroupID) {
        replicas[id] = nil
        shardMachines[id] = nil
        sorted.removeAll { $0.id == id }
    }

    /// Waits for the barrier of every group, one after the other.
    func barrier(_ groups: [GroupReplica], _ completion: @escaping @Sendable (ServiceError?) -> Void) {
        guard let first = groups.first else { return completion(nil) }
        let rest = Array(groups.dropFirst())
        first.barrier { [self] error in
            if let error { completion(error) } else { barrier(rest, completion) }
        }
    }

    /// Records that one group found the shared log incomplete, and returns the other replicas, which must stop.
    func noteLogLoss(foundBy id: GroupID, reason: String) -> [GroupReplica] {
        logLoss = reason
        return sorted.filter { $0.id != id }
    }
}
