import KVBase
import KVEnvironment
import KVRequests
import KVShard

struct LockWait {
    let request: HeldRequest
    let nanoseconds: UInt64
}

/// Measures the latency of one replica's requests by stage, and records it in the node's `GroupTimings`.
///
/// The clock is read once per entry and stage, never per request.
final class RequestTimer {
    private let group: GroupID
    private let host: GroupHost
    private let timeoutNanoseconds: UInt64
    private var entryClock = EntryClock()

    init(_ group: GroupID, _ host: GroupHost, timeoutNanoseconds: UInt64) {
        (self.group, self.host, self.timeoutNanoseconds) = (group, host, timeoutNanoseconds)
    }

    /// Starts timing a newly proposed entry that has callers waiting for it.
    func clockProposal(_ filled: Proposals.Filling, index: LogIndex, term: Term) {
        guard host.timings.isTiming else { return }
        let waiter = entryClock.assignLockWait(to: index, term, holding: filled.origins)
        entryClock.propose(
            index,
            term,
            requests: filled.origins.count,
            arrived: arrival(deadline: (waiter ?? filled.origins.first)?.deadline ?? 0),
            now: host.clock.monotonicNanoseconds
        )
    }

    /// Records the times of the log write that has just made the entries through `last` durable.
    func clockSync(through last: LogIndex) {
        entryClock.sync(through: last, began: host.log.lastWrite.began, ended: host.log.lastWrite.ended)
    }

    /// Records the commit time of the entries that are about to be applied.
    func clockCommit(through last: LogIndex) {
        guard entryClock.isOpen(last) else { return }
        entryClock.commit(through: last, now: host.clock.monotonicNanoseconds)
    }

    /// Records the timings of an entry after it was applied and its callers were answered.
    func clockApplied(_ entry: Entry) {
        guard entryClock.isOpen(entry.index),
            let (stages, requests) = entryClock.apply(entry.index, entry.term, now: host.clock.monotonicNanoseconds)
        else { return }
        host.timings.record(stages, requests: requests)
        let wait = entryClock.takeLockWait(entry.index, entry.term)
        guard host.timings.slow.isSlow(stages.total) else { return }
        if let wait {
            var stages = stages
            stages.countAsLockWait(wait.nanoseconds)
            return wait.request.withRequest { noteSlow($0.bytes, $0.shard, requests, entry.index, stages) }
        }
        entry.payload.withUnsafeBytes { payload in
            var reader = EntryReader(payload)
            // The entry was applied, so decoding should not fail; a failure would only skip the slow log.
            while let command = try? reader.next() {
                // An entry of the leader executor begins with placeholders.
                guard command.request(in: payload).first != Operation.advanceTime.rawValue else { continue }
                return noteSlow(command.request(in: payload), command.shard, requests, entry.index, stages)
            }
        }
    }

    /// Records the latency of a batch of reads, once they are served from memory or handed to a worker.
    func clockReads(_ batch: PendingReads.Batch) {
        guard host.timings.isTiming, !batch.isResumed, let first = batch.items.first,
            let stages = clock(batch, count: batch.items.count, deadline: first.origin.deadline)
        else { return }
        batch.bytes.withUnsafeBytes {
            noteSlow(first.request(in: $0).bytes, first.shard, batch.items.count, batch.index, stages)
        }
    }

    /// Records the latency of the reads that a batch's view requests stand for, up to their views.
    func clockViewRequests(of batch: PendingReads.Batch) {
        let count = batch.readCount - batch.items.count
        guard host.timings.isTiming, let first = batch.viewRequests.first,
            let stages = clock(batch, count: count, deadline: first.deadline)
        else { return }
        first.sample.batch.withRequest(first.sample.item) {
            noteSlow($0, first.sample.shard, count, batch.index, stages)
        }
    }

    /// Records how long clients' requests waited, when they leave the lock queue.
    ///
    /// A plain write is considered for the slow log only after its entry is applied, so that the record includes the
    /// later stages. Any other request is considered now.
    func clockLockWait(of requests: [HeldRequest], nanoseconds: UInt64, hasTimedOut: Bool) {
        host.timings.lockWaits.observe(nanoseconds, times: UInt64(requests.count))
        guard host.timings.isTiming, let first = requests.first else { return }
        first.withRequest { request in
            let operation = request.item.operation
            if !hasTimedOut, request.item.isWrite, !Request.isForExecutor(request.bytes, operation) {
                return entryClock.release(LockWait(request: first, nanoseconds: nanoseconds))
            }
            let now = host.clock.monotonicNanoseconds
            var stages = SlowRequestRecord.Stages()
            stages.queue = now - min(now, arrival(deadline: first.origin.deadline))
            stages.countAsLockWait(nanoseconds)
            guard host.timings.slow.isSlow(stages.total) else { return }
            noteSlow(request.bytes, request.shard, requests.count, 0, stages)
        }
    }

    /// Returns the stages if the reads were slow.
    private func clock(_ batch: PendingReads.Batch, count: Int, deadline: UInt64) -> SlowRequestRecord.Stages? {
        var stages = SlowRequestRecord.Stages()
        stages.queue = batch.began - min(arrival(deadline: deadline), batch.began)
        stages.replicate = max(batch.confirmed, batch.began) - batch.began
        stages.apply = max(host.clock.monotonicNanoseconds, batch.confirmed) - batch.confirmed
        host.timings.reads.observe(stages.total, times: UInt64(count))
        host.timings.readsPerRound.observe(UInt64(count))
        return host.timings.slow.isSlow(stages.total) ? stages : nil
    }

    /// When a request reached this node: its deadline minus the request timeout.
    private func arrival(deadline: UInt64) -> UInt64 { deadline - min(deadline, timeoutNanoseconds) }

    private func noteSlow(
        _ bytes: UnsafeRawBufferPointer,
        _ shard: ShardID,
        _ requests: Int,
        _ index: LogIndex,
        _ stages: SlowRequestRecord.Stages
    ) {
        // Decode it as a logged request, because checking a long one again would take long.
        guard let request = try? Request(bytes, from: .logged), !request.operation.isInternal else { return }
        host.timings.slow.add(
            SlowRequestRecord(
                id: 0,
                finishedAt: host.clock.wallMilliseconds,
                group: group,
                shard: shard,
                operation: request.operation,
                key: KeyStart(request: bytes).bytes,
                requests: requests,
                index: index,
                stages: stages
            )
        )
    }
}
