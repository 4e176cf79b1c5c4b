import DequeModule
import KVBase
import KVController
import KVReplication
import KVShard
import KVStorage

/// The entries that a replica has applied, described as far as other logs may wait for them.
struct AppliedPrefix: Sendable, Equatable {
    var index: LogIndex = 0
    /// The newest closed round, if the replica holds shard 0.
    var closedRound = RoundID()
    var stages: [ShardID: ShardStage] = [:]
    /// The shards in `stages` whose data the replica has deleted.
    var released: Set<ShardID> = []
    /// Only in group 0: the groups that no longer exist.
    var removedGroups: Set<GroupID> = []
}

extension AppliedPrefix {
    /// Describes a replica of group 0.
    init(through index: LogIndex, of state: ControllerState) {
        self.index = index
        let started = Set(state.movingShards + [state.plannedSplit?.shard].compactMap { $0 })
        for (number, owner) in (state.shardMap?.owners ?? []).enumerated() {
            let shard = ShardID(UInt32(number))
            let phase: ShardStage.Phase =
                started.contains(shard) ? .planned : state.unsettledShards.contains(shard) ? .changing : .settled
            stages[shard] = ShardStage(owner.epoch, phase)
        }
        removedGroups = Set((0..<state.nextGroup.rawValue).map { GroupID($0) }.filter { state.groups[$0] == nil })
    }

    /// Describes a replica of a data group; this may read one block from disk.
    ///
    /// - Throws: if the row of the closed round cannot be read.
    init(through index: LogIndex, of tablets: [HostedTablet]) throws {
        self.index = index
        for hosted in tablets {
            stages[hosted.shard] = ShardStage(hosted.presentEpoch, hosted.isFrozen ? .changing : .settled)
            if hosted.isReleased { released.insert(hosted.shard) }
            guard hosted.shard == .ofCoordinator, !hosted.isReleased else { continue }
            let row = try hosted.tablet.get(RoundRows.closedRound)
            closedRound = try row?.withUnsafeBytes { try RoundRows.decode($0).round } ?? RoundID()
        }
    }
}

/// Holds back a replica's applied prefixes until their commit index is synced, so that no crash takes one back.
struct SyncedPrefix {
    private static let unsyncedMax = 64

    /// The longest prefix that the replica would apply again after a crash.
    private(set) var announced = AppliedPrefix()
    private var unsynced: Deque<AppliedPrefix> = []

    var newest: AppliedPrefix { unsynced.last ?? announced }
    var isSynced: Bool { unsynced.isEmpty }

    mutating func add(_ prefix: AppliedPrefix) {
        assert(prefix.index > newest.index, "invariant 2 of CauseGate")
        if unsynced.count == Self.unsyncedMax { unsynced.removeLast() }
        unsynced.append(prefix)
    }

    /// Returns whether `announced` has grown.
    mutating func advance(syncedCommit: LogIndex) -> Bool {
        let before = announced.index
        while let first = unsynced.first, first.index <= syncedCommit { announced = unsynced.removeFirst() }
        return announced.index > before
    }
}
