import KVBase
import KVEnvironment
import KVNodeCore
import KVReplication
import KVRequests

/// Delays a forwarded write until this node has room to keep its reply, because a write cannot be repeated.
///
/// The later writes of its connection wait behind it. Each peer limits its unanswered requests, which bounds the queue.
/// Use this class only on the home scheduler.
final class ForwardedWrites {
    private let core: NodeCore
    private var held = HeldWrites()
    private var nextSignOfLife: UInt64 = 0
    private var lastLook: (time: UInt64, openBytes: Int) = (0, 0)

    init(_ core: NodeCore) { self.core = core }

    var isEmpty: Bool { held.isEmpty }

    func holdsWrites(of node: NodeID) -> Bool { !runs(of: node).isEmpty }

    /// Holds back the writes that must wait, and returns the other requests; nil if the batch needs no room.
    func admit(_ batch: RequestBatch, for proxy: IncomingProxy) -> RequestBatch? {
        guard !held.isEmpty || replyBytes(of: batch) > 0 else { return nil }
        return batch.leaving(writesThat: \.mayWaitForReplyRoom) { writes in
            let lines = writes.items.map { item -> HeldWrites.Line in
                proxy.connection(of: item.tag).map { .connection(proxy.from, $0) } ?? .slot(proxy.from, item.slot)
            }
            let run = HeldWrites.Run(writes, for: proxy, in: Array(Set(lines)))
            if held.isFirst(run), reserve(for: run) { return false }
            core.host.answers.noteDelayed()
            held.append(run)
            return true
        }
    }

    /// Removes and returns the writes that may run now.
    ///
    /// A client may be unable to take its replies before a waiting write is answered, so no write is first in its line
    /// for longer than a lease. It then runs if the share has room, and is otherwise refused with the writes behind it.
    func takeAdmitted() -> [(batch: RequestBatch, proxy: IncomingProxy)] {
        let (now, answers, settings) = (core.clock.monotonicNanoseconds, core.host.answers, core.settings.group)
        guard answers.counts.bytes != lastLook.openBytes || now >= lastLook.time + settings.tickNanoseconds else {
            return []
        }
        var (admitted, refusedLines) = ([HeldWrites.Run](), Set<HeldWrites.Line>())
        for run in held.runs() {
            if refusedLines.isDisjoint(with: run.lines) {
                guard held.isFirst(run) else { continue }
                if run.reason == .earlierWrite { held.wait(run, for: .replyRoom(since: now)) }
                guard case .replyRoom(let since) = run.reason else { preconditionFailure("\(run.reason) at a leader") }
                let isOverdue = now >= since + answers.limits.leaseNanoseconds
                if reserve(for: run, isOverdue: isOverdue) {
                    held.release(run)
                    admitted.append(run)
                    continue
                }
                guard isOverdue else { continue }
            }
            refusedLines.formUnion(run.lines)
            held.drop(run)
            for item in run.batch.items { run.sink.complete(item.tag, .failed(answers.refuse())) }
        }
        lastLook = (now, answers.counts.bytes)
        Self.sendSignsOfLife(for: admitted)
        if now >= nextSignOfLife {
            nextSignOfLife = now + settings.requestTimeoutNanoseconds / 4
            Self.sendSignsOfLife(for: held.runs())
        }
        return admitted.map { ($0.batch, $0.proxy) }
    }

    /// Drops the writes of a node that has given them up, because its connection was lost.
    func forget(_ node: NodeID) {
        for run in runs(of: node) { held.drop(run) }
    }

    private func runs(of node: NodeID) -> [HeldWrites.Run] { held.runs { $0.proxy.from == node } }

    /// Reserves room for the replies, and returns whether the run may start.
    private func reserve(for run: HeldWrites.Run, isOverdue: Bool = false) -> Bool {
        let (bytes, answers) = (replyBytes(of: run.batch), core.host.answers)
        guard bytes > 0, let tag = run.batch.items.last?.tag else { return true }
        let connection = run.proxy.connection(of: tag)
        if let connection, !isOverdue, !answers.hasRoom(forConnection: connection) { return false }
        guard answers.hasRoom(in: .writeReplies) else { return false }
        let longest = max(Limits.valueBytesMax, core.settings.group.atomicLimits.bytesMax)
        run.proxy.reservations[tag] = answers.reserve(replyBytes: min(bytes, longest), connection: connection)
        return true
    }

    /// Estimates the size of the replies to a batch's writes; 0 if they are short, or another node will run the writes.
    private func replyBytes(of batch: RequestBatch) -> Int {
        var weight = 0
        batch.bytes.withUnsafeBytes { bytes in
            for item in batch.items where item.mayWaitForReplyRoom {
                let request = item.request(in: bytes)
                if WriteScale.mayWeigh(request, item.operation, hasLongElements: hasLongElements(item.slot)) {
                    weight += self.weight(of: request, in: item.slot)
                }
            }
        }
        return weight > 0 && weight >= core.host.answers.limits.pushedReplyBytesMax / 2 ? weight : 0
    }

    private func hasLongElements(_ slot: Slot) -> Bool {
        let (shard, group, _) = core.cluster.slots.map.locate(slot)
        return core.groups.shardMachine(of: group)?.hasLongElements(in: shard) == true
    }

    @inline(never)
    private func weight(of request: UnsafeRawBufferPointer, in slot: Slot) -> Int {
        let map = core.cluster.slots.map
        guard core.groups[map.locate(slot).group]?.isLeader == true, !core.lifecycle.isStopping else { return 0 }
        var scale = WriteScale()
        return scale.add(request) { key in
            let (shard, group, _) = map.locate(Slot(key: key))
            return core.groups.shardMachine(of: group)?.storedValue(of: key, in: shard)
                ?? .assumed(WriteWeights.remoteValueBytes)
        }
    }

    private static func sendSignsOfLife(for runs: [HeldWrites.Run]) {
        var last: IncomingProxy?
        for run in runs where exchange(&last, with: run.proxy) !== run.proxy { run.proxy.sendSignOfLife() }
    }
}

extension HeldWrites.Run {
    fileprivate var proxy: IncomingProxy {
        guard let proxy = sink as? IncomingProxy else { preconditionFailure("the run was not forwarded") }
        return proxy
    }
}
