import KVEnvironment

extension GroupHost {
    /// Updates `disk`; call it on every tick, with the replicas that are awake.
    package func checkDisks(of replicas: [GroupReplica], at now: UInt64) {
        var sample = diskActivity.sample()
        for replica in replicas where replica.stopReason == nil {
            // A log that waits for space does not hang, and its node must keep serving reads.
            if !log.isDiskFull, let since = replica.durability.waitingSince {
                sample.logWrite = min(since, sample.logWrite ?? .max)
            }
            if replica.pressure.local.hasFailedJob { sample.hasFailedJob = true }
            if replica.isStorageBehind || replica.pipeline.isPaused { sample.isAwaited = true }
        }
        disk.observe(sample, at: now)
    }

    /// Whether a read has recently failed with an I/O error, even since the last tick.
    func checkReadErrors() -> Bool {
        disk.observe(readErrorCount: diskActivity.readErrorCount, at: clock.monotonicNanoseconds)
        return disk.hasReadErrors
    }
}
