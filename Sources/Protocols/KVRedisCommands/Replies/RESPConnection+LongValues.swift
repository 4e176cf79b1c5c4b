import KVRequests
import NIOCore

// A long reply to MGET leaves as its values arrive, so that it need not fit into memory.

extension RESPConnection {
    /// A shorter reply is sent whole, so that a failure can still become an error reply.
    private static let wholeValuesBytesMax = 2 << 20

    /// Writes the values that have come, if they are next; returns whether the reply is being sent in this way.
    func sendsValuesEarly(_ aggregate: Aggregate, _ sequence: UInt64, _ slot: PendingReply) -> Bool {
        let count = aggregate.values.count - aggregate.remaining
        if aggregate.sentCount == 0 {
            guard aggregate.bytes.count > Self.wholeValuesBytesMax, charges != nil, aggregate.remaining > 0,
                aggregate.partEnd == count, aggregate.errorLine == nil, sequence == pending.head, !slot.isSilent
            else { return false }
            output.writeArrayHead(aggregate.values.count)
        }
        if let line = aggregate.errorLine {
            abandonReply(because: line)
            return true
        }
        // The values of several groups arrive out of order.
        guard aggregate.partEnd == count else { return true }
        output.writeValues(of: aggregate, aggregate.sentCount..<count, isRESP3: slot.isRESP3)
        aggregate.bytes.removeAll()
        aggregate.sentCount = count
        longReplies.sentTag = sequence << 20 + UInt64(count)
        if aggregate.remaining == 0 { emit(sequence, slot, .ok) { _ in } } else { markDirty() }
        return true
    }
}
