import DequeModule
import KVBase
import KVRaft
import KVRequests
import KVShard

// Builds the jobs that `GroupLoops` runs for a replica. A job's cost is expressed as an equivalent number of bytes of
// log entries to apply.

extension GroupReplica {
    /// The estimated cost of one read, expressed as the equivalent number of log entry bytes to apply.
    private static let workOfRead = 128

    /// The size of the next entry, or 0 if it cannot be applied on another loop.
    ///
    /// A `ShardOrder` is always applied on the home scheduler, because it involves other groups.
    var entryWork: Int {
        guard !pipeline.isPaused, !defersApplying, let entry = pipeline.first, entry.kind == .commands,
            pipeline.bytesInRounds < settings.applyBytesMax, workingShards != nil,
            ShardOrderEntry(entry.payload) == nil,
            passesGate(entry)
        else { return 0 }
        return entry.size
    }

    /// The estimated cost of the reads that are ready to be served.
    var readWork: Int {
        let count = reads.servableCount(applied: core.log.applied)
        return count > 0 && workingShards != nil ? count * Self.workOfRead : 0
    }

    func beginEntryJob() -> LoopJob? {
        guard let shards = workingShards, let entry = pipeline.first else { return nil }
        let wantsReplies = !beginCommands(entry).isEmpty
        shards.record(eventDemand)
        pipeline.bytesInRounds += entry.size
        return LoopJob { [id] in
            if entry.holdsChecksum(group: id) { shards.applyAhead(entry, wantsReplies: wantsReplies) }
        } finish: { [self] in
            applyCommitted(bytesMax: 1)
            shards.dropOutcomeAhead()
        }
    }

    func beginReadJob() -> LoopJob? {
        // While there are locks, `serveReads` takes the reads, because it keeps their pipelines together.
        guard let shards = workingShards, !shards.hasLocks, !lockedPipelinesState.isActive else { return nil }
        var lookups = ReadLookups()
        while var batch = reads.takeServable(applied: core.log.applied) {
            passViewRequests(of: &batch)
            if !batch.items.isEmpty { lookups.add(batch) }
        }
        let (now, bytesMax, position) = (logTime, settings.readBytesMax, readPosition)
        return LoopJob {
            lookups.run(in: shards, now: now, bytesMax: bytesMax)
        } finish: { [self] in
            answer(lookups, at: position, now: now)
        }
    }

    private func answer(_ lookups: ReadLookups, at position: ReadPosition, now: UInt64) {
        for batch in lookups.untouched.reversed() { reads.putBack(batch) }
        // Another group's job may have stopped this replica. `stop` could not reroute the reads that this job was
        // holding, so reroute them here.
        guard stopReason == nil else {
            for batch in lookups.tried.map(\.batch) + reads.takeAll() { returnToRouter(batch) }
            return
        }
        let shift = momentShift
        for tried in lookups.tried {
            tried.visit { read, reply in
                let count = reply.value?.count ?? 0
                let isAdmitted = tried.batch.bytes.withUnsafeBytes {
                    admitsReply(of: count, to: read.request(in: $0), read.origin)
                }
                guard isAdmitted else { return }
                shift.complete(
                    read.origin,
                    reply,
                    readAt: position,
                    isOfTransaction: read.item.operation == .transaction
                )
            } unanswered: { request, origin in
                serve(request, origin: origin, now: tried.batch.leaderTime ?? now)
            }
            timer.clockReads(tried.batch)
        }
    }
}
