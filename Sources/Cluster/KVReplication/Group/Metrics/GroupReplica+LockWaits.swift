extension GroupReplica {
    /// Records that clients' requests have left the lock queue.
    func noteLockWait(of requests: [HeldRequest], nanoseconds: UInt64) {
        counters.lockWaits += UInt64(requests.count)
    }
}
