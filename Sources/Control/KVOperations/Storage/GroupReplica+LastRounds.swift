import KVBase
import KVReplication
import KVShard
import KVStorage

extension GroupReplica {
    /// Each shard's last transaction round, if it took part in any; for shard 0, the newest closed round.
    ///
    /// This may read one block per shard from disk, so use it only for rare events such as backups.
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
