import KVRequests

/// The time that a request has spent in the lock queue.
struct LockWait {
    let request: HeldRequest
    let nanoseconds: UInt64
}

extension GroupReplica {
    /// Records that clients' requests have left the lock queue.
    ///
    /// A plain write enters the slow log with its entry, which has the later stages. Any other request enters it now.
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
