import KVBase
import KVNodeCore
import KVReplication
import KVRequests

/// Holds the writes of this node's clients that wait for memory or for a former leader, and those behind them.
///
/// Use this class only on the home scheduler.
final class ClientWrites {
    private static let overloaded = ServiceError(
        .overloaded,
        "too many writes are waiting for earlier writes; reduce the load"
    )

    private var held = HeldWrites()
    private let weights = WriteWeights()

    var isEmpty: Bool { held.isEmpty }

    /// Whether some writes wait for a former leader, and so can time out.
    var hasTimeouts: Bool { held.routedCount > 0 }

    /// Whether `takes` could return true for any part of a batch.
    func mayTake(_ batch: RequestBatch, at router: Router) -> Bool {
        !held.isEmpty || (router.memory != nil && weights.isHeavy(batch, at: router))
    }

    /// Takes over a batch whose writes may have to wait; if the result is false, the caller must route the batch.
    func takes(_ batch: RequestBatch, for sink: any ReplySink, at router: Router) -> Bool {
        guard batch.items.contains(where: { $0.isWrite }) else { return false }
        let line = HeldWrites.Line.client(ObjectIdentifier(sink))
        let isBehind = !held.isEmpty && held.first(in: line) != nil
        guard isBehind || (router.memory != nil && weights.isHeavy(batch, at: router)) else { return false }
        let bytesMax = router.memory?.heldBytesMax ?? router.core.settings.waitingBytesMax
        let reads = batch.leaving(writesThat: \.isWrite) { writes in
            let run = HeldWrites.Run(writes, for: sink, in: [line])
            if held.byteCount < bytesMax {
                held.append(run)
            } else {
                run.fail(held.first(in: line)?.reason == .formerLeader ? Self.overloaded : MemoryGate.overloaded)
            }
            return true
        }
        if !reads.items.isEmpty { router.routeAdmitted(reads, to: sink) }
        if !isBehind { advance(line, at: router) }
        return true
    }

    /// Holds a routed write until its client's earlier writes have been answered or sent back by a former leader.
    func follow(_ bytes: UnsafeRawBufferPointer, item: RequestBatch.Item, origin: Origin) {
        held.putBack(bytes, item: item, origin: origin)
    }

    /// Routes the writes whose client has no earlier write at a former leader any more.
    func releaseFollowers(at router: Router) {
        for run in held.runs(where: { $0.reason == .formerLeader }) where held.first(in: run.lines[0]) === run {
            advance(run.lines[0], at: router)
        }
    }

    /// Fails the writes that wait for a former leader and whose deadline is not after `time`.
    func failFollowers(dueBy time: UInt64, at router: Router, with error: (GroupID) -> ServiceError) {
        guard hasTimeouts else { return }
        let due = held.runs { $0.origins.first.map { $0.deadline <= time } == true }
        for run in due { held.drop(run) }
        for run in due { run.fail(error(router.core.cluster.shardMap.locate(run.batch.items[0].slot).group)) }
        for run in due { advance(run.lines[0], at: router) }
    }

    /// Routes a line's writes until one has to wait.
    private func advance(_ line: HeldWrites.Line, at router: Router) {
        var scale = WriteScale()
        while let run = held.first(in: line) {
            if run.reason == .formerLeader {
                guard !router.proxies.isBehind(run.sink) else { return }
                held.release(run)
                for (item, origin) in zip(run.batch.items, run.origins) {
                    run.batch.withRequest(item) { router.route($0, item: item, origin: origin) }
                }
                router.core.turnEnd.ask()
                continue
            }
            guard run.reason == .earlierWrite else { return }
            do {
                guard try reserveMemory(for: run, on: &scale, at: router) else { return }
                held.release(run)
                router.routeAdmitted(run.batch, to: run.sink)
            } catch {
                scale = WriteScale()
                held.drop(run)
                run.fail(error)
            }
        }
    }

    /// Returns whether the run has its memory; if not, its line advances once the memory is granted.
    private func reserveMemory(
        for run: HeldWrites.Run,
        on scale: inout WriteScale,
        at router: Router
    ) throws(ServiceError) -> Bool {
        guard let gate = router.memory else { return true }
        let before = scale.certainBytes
        let weight = weights.weight(of: run.batch, on: &scale, at: router)
        let (certain, tag) = (scale.certainBytes - before, run.batch.items[0].tag)
        guard certain <= router.core.settings.touchedBytesMax else {
            throw ServiceError(
                .tooLarge,
                "the request touches \(certain) bytes of values, but memory.limit allows"
                    + " \(router.core.settings.touchedBytesMax); split the request, or raise that setting"
            )
        }
        guard weight > 0 else { return true }
        let longest = max(Limits.valueBytesMax, router.core.settings.group.atomicLimits.bytesMax)
        let claim = MemoryQueue.Claim(kind: .write, bytes: max(certain, min(weight, longest)), sink: run.sink, tag: tag)
        if let charge = run.grant.take() ?? gate.grant(claim) {
            run.sink.keep(charge, for: tag)
            return true
        }
        held.wait(run, for: .memory)
        gate.wait(claim) { [weakRouter = router.weakSelf, line = run.lines[0]] charge in
            guard let router = weakRouter.value else { return }
            router.writes.held.grantMemory(in: line, charge)
            router.writes.advance(line, at: router)
        }
        return false
    }
}
