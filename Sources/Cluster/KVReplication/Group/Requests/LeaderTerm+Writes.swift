import KVRequests

// Tells the callers of writes that time out what the writes were waiting for.

extension GroupReplica {
    /// The error for writes that time out before they are logged.
    var unproposedError: ServiceError {
        if let diskShortage { return diskShortage.error }
        if host.disk.failure != nil, let error = diskError(.overloaded) { return error }
        if isStorageBehind, !isPausedForSplit {
            let text = "storage is behind with flushing and compaction; try again, or reduce the load"
            return ServiceError(.overloaded, text)
        }
        return ServiceError(.overloaded, "group \(id) \(occupation), so nothing was done; try again")
    }

    private var occupation: String {
        if isPausedForSplit {
            return hasAppliedItsTerm ? "is splitting a shard" : "has a new leader, which is still catching up"
        }
        if executor.isRunning { return "is busy with a slow script or a large request" }
        return isTransferring ? "is changing its leader" : "is still logging or applying earlier writes"
    }
}
