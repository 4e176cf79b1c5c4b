import DequeModule
import KVBase
import KVNodeCore
import KVReplication
import KVRequests

/// Delays writes that touch large values until memory is available.
///
/// A client's later writes wait behind its delayed writes. Use this class only on the home scheduler.
final class HeavyWrites {
    private static let weightMin = 64 << 10
    /// The assumed size of a value whose group has no replica on this node.
    static let remoteValueBytes = 256 << 10

    /// Each client's waiting writes; a batch holds a single write or one atomic set of writes.
    private var held: [ObjectIdentifier: Deque<RequestBatch>] = [:]
    private var recent = RecentLongWrites()

    var isEmpty: Bool { held.isEmpty }

    /// Whether `takes` could return true for any part of a batch.
    func mayTake(_ batch: RequestBatch, at router: Router) -> Bool {
        var scale = WriteScale()
        return !held.isEmpty || weight(of: batch, on: &scale, at: router) >= Self.weightMin
    }

    /// Takes over routing a batch whose writes may have to wait for memory.
    ///
    /// If the result is false, the caller must route the batch itself.
    func takes(_ batch: RequestBatch, for sink: any ReplySink, _ gate: MemoryGate, at router: Router) -> Bool {
        let id = ObjectIdentifier(sink)
        let isBehind = !held.isEmpty && held[id] != nil
        guard isBehind || batch.items.contains(where: { $0.isWrite }) else { return false }
        var scale = WriteScale()
        guard isBehind || weight(of: batch, on: &scale, at: router) >= Self.weightMin else { return false }
        var (reads, rest) = (RequestBatch(), batch.items[...])
        while let first = rest.first {
            let end = rest.dropFirst().firstIndex { !$0.joinsPrevious } ?? rest.endIndex
            var run = first.isWrite ? RequestBatch() : exchange(&reads, with: RequestBatch())
            for item in rest[..<end] {
                batch.withRequest(item) { run.append($0, like: item, tag: item.tag, joinsPrevious: item.joinsPrevious) }
            }
            rest = rest[end...]
            if !first.isWrite {
                reads = run
            } else if gate.hold(bytes: run.bytes.count) {
                held[id, default: []].append(run)
            } else {
                for item in run.items { sink.complete(item.tag, .failed(MemoryGate.overloaded)) }
            }
        }
        if !reads.items.isEmpty { router.routeAdmitted(reads, to: sink) }
        if !isBehind { proceed(sink, paid: nil, gate, at: router) }
        return true
    }

    /// Routes a client's queued writes until memory runs out; `paid` is memory already reserved for the first write.
    private func proceed(_ sink: any ReplySink, paid: ReplyCharge?, _ gate: MemoryGate, at router: Router) {
        let id = ObjectIdentifier(sink)
        var (scale, paid) = (WriteScale(), paid)
        while let run = held[id]?.first {
            let before = scale.certainBytes
            let weight = weight(of: run, on: &scale, at: router)
            let (certain, tag) = (scale.certainBytes - before, run.items[0].tag)
            let fits = certain <= router.core.settings.touchedBytesMax
            if fits, weight > 0 {
                let bytes = max(
                    certain,
                    min(weight, max(Limits.valueBytesMax, router.core.settings.group.atomicLimits.bytesMax))
                )
                let claim = MemoryQueue.Claim(kind: .write, bytes: bytes, sink: sink, tag: tag)
                guard let charge = paid ?? gate.grant(claim) else {
                    return gate.wait(claim) { [unowned self, unowned gate, weakRouter = router.weakSelf] charge in
                        if let router = weakRouter.value { proceed(sink, paid: charge, gate, at: router) }
                    }
                }
                sink.keep(charge, for: tag)
            }
            paid = nil
            held[id]?.removeFirst()
            gate.release(bytes: run.bytes.count)
            if fits {
                router.routeAdmitted(run, to: sink)
            } else {
                scale = WriteScale()
                let text =
                    "the request touches \(certain) bytes of values, but memory.limit allows \(router.core.settings.touchedBytesMax);"
                    + " split the request, or raise that setting"
                for item in run.items { sink.complete(item.tag, .failed(ServiceError(.tooLarge, text))) }
            }
        }
        held[id] = nil
    }

    private func hasLongElements(_ slot: Slot, at router: Router) -> Bool {
        if !recent.isEmpty, recent.bytes(in: slot, now: router.core.clock.monotonicNanoseconds) > 0 { return true }
        let (shard, group, _) = router.core.cluster.slots.map.locate(slot)
        return router.core.groups.shardMachine(of: group)?.hasLongElements(in: shard) ?? true
    }

    private func weight(of batch: RequestBatch, on scale: inout WriteScale, at router: Router) -> Int {
        batch.bytes.withUnsafeBytes { bytes in
            var weight = 0
            // Do not count EXPIRE requests. They are frequent, their replies are short, and the leader limits their
            // memory use by splitting log entries.
            for item in batch.items where item.isWrite && item.operation != .expire {
                let request = UnsafeRawBufferPointer(rebasing: bytes[Int(item.offset)..<Int(item.offset + item.length)])
                var written = request.count
                if WriteScale.mayWeigh(request, item.operation, hasLongElements: hasLongElements(item.slot, at: router))
                {
                    let certain = scale.certainBytes
                    weight += self.weight(of: request, on: &scale, at: router)
                    let grown = item.operation == .setRange ? Self.offset(ofSetRange: request) : 0
                    written = min(max(written, grown, scale.certainBytes - certain), Limits.valueBytesMax)
                }
                guard written >= RecentLongWrites.bytesMin else { continue }
                recent.note(bytes: written, in: item.slot, now: router.core.clock.monotonicNanoseconds)
            }
            return weight
        }
    }

    /// The gap before a range weighs nothing in pages, but the next command may return it.
    @inline(never)
    private static func offset(ofSetRange request: UnsafeRawBufferPointer) -> Int {
        guard case .setRange(let offset, _) = try? Request(request, from: .logged).body else { return 0 }
        return Int(clamping: offset)
    }

    /// This is a function of its own, because its closure would otherwise retain the router for every write of a batch.
    @inline(never)
    private func weight(of request: UnsafeRawBufferPointer, on scale: inout WriteScale, at router: Router) -> Int {
        scale.add(request) { key in
            let slot = Slot(key: key)
            let (shard, group, _) = router.core.cluster.slots.map.locate(slot)
            let machine = router.core.groups.shardMachine(of: group)
            let stored = machine?.storedValue(of: key, in: shard) ?? .assumed(Self.remoteValueBytes)
            guard !recent.isEmpty else { return stored }
            return stored.after(writeOf: recent.bytes(in: slot, now: router.core.clock.monotonicNanoseconds))
        }
    }
}
