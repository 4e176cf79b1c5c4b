import KVRequests

/// The time that a request has spent in the lock queue.
struct LockWait {
    let request: HeldRequest
    let nanoseconds: UInt64
}

extension GroupReplica {
    /// Records how long clients' requests waited, when they leave the lock queue.
    ///
    /// A plain write is considered for the slow log only after its entry is applied, so that the record includes the
    /// later stages. Any other request is considered now.
    func noteLockWait(of requests: [HeldRequest], nanoseconds: UInt64) {
        host.timings.lockWaits.observe(nanoseconds, times: UInt64(requests.count))
        guard host.timings.isTiming, let first = requests.first else { return }
        let hasTimedOut = lockKeeper.map { nanoseconds >= $0.waitNanosecondsMax } ?? false
        first.withRequest { request in
            let operation = request.item.operation
            if !hasTimedOut, request.item.isWrite, !Request.isForExecutor(request.bytes, operation) {
                return entryClock.release(LockWait(request: first, nanoseconds: nanoseconds))
            }
            let now = host.clock.monotonicNanoseconds
            var stages = SlowRequestRecord.Stages()
            stages.queue = now - min(now, arrival(first.origin))
            stages.countAsLockWait(nanoseconds)
            guard host.timings.slow.isSlow(stages.total) else { return }
            noteSlow(request.bytes, request.shard, requests.count, 0, stages)
        }
    }
}
