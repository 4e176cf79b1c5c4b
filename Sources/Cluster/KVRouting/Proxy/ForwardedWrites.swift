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
    /// The writes that must keep their order: those of one connection or, without a connection, those of one slot.
    private enum Line: Hashable {
        case connection(NodeID, UInt32)
        case slot(NodeID, Slot)
    }

    /// One write, or several that are atomic together.
    private struct Run {
        let batch: RequestBatch
        let proxy: IncomingProxy
        let lines: Set<Line>
        /// Since when no earlier write has been ahead of the run.
        var firstSince: UInt64?
    }

    private let core: NodeCore
    /// In the order of arrival.
    private var held: [Run] = []
    private var heldLines: Set<Line> = []
    private var nextSignOfLife: UInt64 = 0
    private var lastLook: (time: UInt64, openBytes: Int) = (0, 0)

    init(_ core: NodeCore) { self.core = core }

    var isEmpty: Bool { held.isEmpty }

    func holdsWrites(of node: NodeID) -> Bool { held.contains { $0.proxy.from == node } }

    /// Holds back the writes that must wait, and returns the other requests; nil if the batch needs no room.
    func admit(_ batch: RequestBatch, for proxy: IncomingProxy) -> RequestBatch? {
        guard !held.isEmpty || replyBytes(of: batch) > 0 else { return nil }
        var (admitted, rest) = (RequestBatch(), batch.items[...])
        while let first = rest.first {
            let end = rest.dropFirst().firstIndex { !$0.joinsPrevious } ?? rest.endIndex
            let items = rest[..<end]
            rest = rest[end...]
            if first.mayWaitForReplyRoom {
                var writes = RequestBatch()
                Self.append(items, of: batch, to: &writes)
                let lines = items.map { item in
                    proxy.connection(of: item.tag).map { Line.connection(proxy.from, $0) }
                        ?? Line.slot(proxy.from, item.slot)
                }
                let run = Run(batch: writes, proxy: proxy, lines: Set(lines))
                if !heldLines.isDisjoint(with: run.lines) || !reserve(for: run) {
                    core.host.answers.noteDelayed()
                    hold(run)
                    continue
                }
            }
            Self.append(items, of: batch, to: &admitted)
        }
        return admitted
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
        var (admitted, refusedLines) = ([Run](), Set<Line>())
        heldLines = []
        for var run in exchange(&held, with: []) {
            let followsRefusal = !refusedLines.isDisjoint(with: run.lines)
            let isFirst = !followsRefusal && heldLines.isDisjoint(with: run.lines)
            if isFirst, run.firstSince == nil { run.firstSince = now }
            let isOverdue = run.firstSince.map { now >= $0 + answers.limits.leaseNanoseconds } == true
            if isFirst, reserve(for: run, isOverdue: isOverdue) {
                admitted.append(run)
            } else if isOverdue || followsRefusal {
                refusedLines.formUnion(run.lines)
                for item in run.batch.items { run.proxy.complete(item.tag, .failed(answers.refuse())) }
            } else {
                hold(run)
            }
        }
        lastLook = (now, answers.counts.bytes)
        Self.sendSignsOfLife(for: admitted)
        if now >= nextSignOfLife {
            nextSignOfLife = now + settings.requestTimeoutNanoseconds / 4
            Self.sendSignsOfLife(for: held)
        }
        return admitted.map { ($0.batch, $0.proxy) }
    }

    /// Drops the writes of a node that has given them up, because its connection was lost.
    func forget(_ node: NodeID) {
        held.removeAll { $0.proxy.from == node }
        heldLines = Set(held.flatMap(\.lines))
    }

    private func hold(_ run: Run) {
        held.append(run)
        heldLines.formUnion(run.lines)
    }

    /// Reserves room for the replies, and returns whether the run may start.
    private func reserve(for run: Run, isOverdue: Bool = false) -> Bool {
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
                ?? .assumed(HeavyWrites.remoteValueBytes)
        }
    }

    private static func append(
        _ items: ArraySlice<RequestBatch.Item>,
        of batch: RequestBatch,
        to other: inout RequestBatch
    ) {
        for item in items {
            batch.withRequest(item) { other.append($0, like: item, tag: item.tag, joinsPrevious: item.joinsPrevious) }
        }
    }

    private static func sendSignsOfLife(for runs: [Run]) {
        var last: IncomingProxy?
        for run in runs where exchange(&last, with: run.proxy) !== run.proxy { run.proxy.sendSignOfLife() }
    }
}
