package import KVBase
package import KVShard
package import KVStorage

// Every replica, leader or not, can serve the changes that it has applied. Home scheduler only.
//
// `GroupObserver.historyChanged` is called when there may be new changes.

extension GroupReplica {
    /// The histories of all shards whose data is here, ascending by shard.
    package var histories: [ShardHistory] { workingShards?.histories ?? [] }

    /// A shard's present revision and the extent of its history.
    ///
    /// The result is nil if the shard's data is not here, or if this replica has stopped or is in quarantine.
    package func history(of shard: ShardID) -> ShardHistory? { workingShards?.history(of: shard) }

    /// Returns a consistent view from which a worker can read the shard's changes; nil if `history(of:)` is nil.
    package func pinHistory(of shard: ShardID) -> PinnedHistory<Tablet>? {
        assert(host.home.isCurrentOrIdle)
        guard var pinned = workingShards?.pin(shard) else { return nil }
        pinned.millisecondsAhead = millisecondsAhead
        return PinnedHistory(pinned, plantedBugs: settings.plantedBugs)
    }

    func reportHistory() {
        if host.reportsHistory, id != .controller { observer?.historyChanged(self) }
    }
}
