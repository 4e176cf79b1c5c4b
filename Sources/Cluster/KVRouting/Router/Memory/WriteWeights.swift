import KVBase
import KVNodeCore
import KVReplication
import KVRequests

/// Estimates the memory that writes need for the values that they touch; use it only on the home scheduler.
final class WriteWeights {
    /// The assumed size of a value whose group has no replica on this node.
    static let remoteValueBytes = 256 << 10
    private static let heavyBytesMin = 64 << 10

    private var recent = RecentLongWrites()

    /// Whether a batch's writes must reserve their memory before they are routed.
    func isHeavy(_ batch: RequestBatch, at router: Router) -> Bool {
        var scale = WriteScale()
        return weight(of: batch, on: &scale, at: router) >= Self.heavyBytesMin
    }

    private func hasLongElements(_ slot: Slot, at router: Router) -> Bool {
        if !recent.isEmpty, recent.bytes(in: slot, now: router.core.clock.monotonicNanoseconds) > 0 { return true }
        let (shard, group, _) = router.core.cluster.slots.map.locate(slot)
        return router.core.groups.shardMachine(of: group)?.hasLongElements(in: shard) ?? true
    }

    func weight(of batch: RequestBatch, on scale: inout WriteScale, at router: Router) -> Int {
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
