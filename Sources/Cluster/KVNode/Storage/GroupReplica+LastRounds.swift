import KVBase
import KVReplication
import KVShard
import KVStorage

extension GroupReplica {
    /// The last round of each shard that has taken part in one; for shard 0, the newest closed round.
    ///
    /// It may read one block per shard from disk, so it is only for rare events such as backups.
    func lastRounds() throws -> [ShardID: RoundID] {
        var rounds: [ShardID: RoundID] = [:]
        for hosted in tablets {
            let isCoordinator = hosted.shard == .ofCoordinator
            let row = try hosted.tablet.get(isCoordinator ? RoundRows.closedRound : RoundRows.lock)
            rounds[hosted.shard] = try row?.withUnsafeBytes {
                try isCoordinator ? RoundRows.decode($0).round : ShardLock($0).round
            }
        }
        return rounds
    }
}
