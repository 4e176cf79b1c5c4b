import KVBase
import KVReplication

/// The replicas on this node, by group.
struct HostedGroups {
    private var replicas: [GroupID: GroupReplica] = [:]
    private var shardMachines: [GroupID: ShardGroupMachine] = [:]
    /// Groups whose directory a worker is creating.
    private var opening: Set<GroupID> = []
    /// The replicas in the order of their groups' ids, so that a simulated run repeats exactly.
    private(set) var sorted: [GroupReplica] = []
    /// Why the shared log is known to lack acknowledged entries; a group that opens later must stop too.
    private(set) var logLoss: String?
    /// The replicas that have stopped and whose files are being deleted.
    var deletions: [GroupID: ReplicaDeleter] = [:]
    /// Groups that have a directory but no replica, because creating or deleting the replica was interrupted.
    var leftovers: Set<GroupID> = []
    /// Groups whose new replica could not be created at the last attempt.
    var unopened: Set<GroupID> = []
    /// Sees each replica as it stops for deletion; for tests.
    var onDeleted: ((GroupID, ReplicaID) -> Void)?

    subscript(id: GroupID) -> GroupReplica? { replicas[id] }

    var count: Int { sorted.count }

    /// The replicas of all groups except group 0.
    var data: [GroupReplica] { sorted.filter { $0.id != .controller } }

    func shardMachine(of id: GroupID) -> ShardGroupMachine? { shardMachines[id] }

    func isOpening(_ id: GroupID) -> Bool { opening.contains(id) }

    /// Returns false if the group is open, or if its directory is being created or deleted.
    mutating func beginOpening(_ id: GroupID) -> Bool {
        guard replicas[id] == nil, deletions[id] == nil, opening.insert(id).inserted else { return false }
        leftovers.remove(id)
        unopened.remove(id)
        return true
    }

    mutating func endOpening(_ id: GroupID) { opening.remove(id) }

    mutating func add(_ replica: GroupReplica, machine: any GroupStateMachine) {
        replicas[replica.id] = replica
        shardMachines[replica.id] = machine as? ShardGroupMachine
        sorted.insert(replica, at: sorted.firstIndex { $0.id > replica.id } ?? sorted.endIndex)
    }

    mutating func remove(_ id: GroupID) {
        replicas[id] = nil
        shardMachines[id] = nil
        sorted.removeAll { $0.id == id }
    }

    /// Records that one group found the shared log incomplete, and returns the other replicas, which must stop.
    mutating func noteLogLoss(foundBy id: GroupID, reason: String) -> [GroupReplica] {
        logLoss = reason
        return sorted.filter { $0.id != id }
    }
}
