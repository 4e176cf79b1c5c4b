import KVBase
import KVRequests

/// Keeps a pipeline's write from removing a value that an earlier read has not fetched.
///
/// A write waits for the earlier reads of its slot, and is refused if one of them fails. All later writes wait behind
/// it, because a session rejects a write that too many others have overtaken.
struct PipelineOrder {
    enum Turn: Equatable {
        case now
        case later
        case refused(ServiceError)
    }

    struct HeldWrite {
        let item: RequestBatch.Item
        let bytes: [UInt8]
        /// True for a batch of reads that goes through the log; it only keeps its place among the writes.
        let onlyReads: Bool
        var readsAhead: Int
        var refusal: ServiceError?
    }

    private struct Reads {
        var unanswered = 0
        var areAwaited = false
    }

    private var reads: [Slot: Reads] = [:]
    private var held: [HeldWrite] = []
    private(set) var heldBytes = 0
    /// The refusals for the slots of failed reads, until the client can have seen the errors.
    private var failed: [Slot: (refusal: ServiceError, isSent: Bool)] = [:]

    /// Decides about the next request, and keeps a copy if it must wait; tags must ascend.
    mutating func admit(_ item: RequestBatch.Item, of batch: RequestBatch, onlyReads: Bool) -> Turn {
        var readsAhead = 0
        if onlyReads {
            reads[item.slot, default: Reads()].unanswered += 1
        } else {
            if let failure = failed[item.slot] { return .refused(failure.refusal) }
            readsAhead = reads[item.slot]?.unanswered ?? 0
        }
        guard item.isWrite, readsAhead > 0 || !held.isEmpty else { return .now }
        if readsAhead > 0 { reads[item.slot]?.areAwaited = true }
        let bytes = batch.withRequest(item) { [UInt8]($0) }
        held.append(HeldWrite(item: item, bytes: bytes, onlyReads: onlyReads, readsAhead: readsAhead))
        heldBytes += bytes.count
        return .later
    }

    mutating func readEnded(_ tag: UInt64, in slot: Slot, failure: GRPCFailure?) {
        guard var others = reads.removeValue(forKey: slot) else { return }
        others.unanswered -= 1
        if others.unanswered > 0 { reads[slot] = others }
        let refusal = failure.flatMap { Self.refusal(behind: $0) }
        if let refusal { failed[slot] = (refusal: refusal, isSent: false) }
        guard others.areAwaited else { return }
        for index in held.indices where held[index].item.slot == slot {
            guard held[index].item.tag > tag, !held[index].onlyReads else { continue }
            held[index].readsAhead -= 1
            if let refusal { held[index].refusal = refusal }
        }
    }

    /// Removes and returns the writes that need not wait any longer, oldest first.
    mutating func takeReleased() -> [HeldWrite] {
        let count = held.firstIndex { $0.readsAhead > 0 } ?? held.count
        guard count > 0 else { return [] }
        let released = Array(held[..<count])
        held.removeFirst(count)
        for write in released { heldBytes -= write.bytes.count }
        return released
    }

    mutating func answersTaken() {
        if !failed.isEmpty { failed = failed.mapValues { (refusal: $0.refusal, isSent: true) } }
    }

    /// A new message may be the client's reaction to the errors that were sent, so those stop no more writes.
    mutating func messageBegan() {
        if !failed.isEmpty { failed = failed.filter { !$0.value.isSent } }
    }

    /// Returns nil if the read has failed because of its own arguments, or if the write would fail in the same way.
    private static func refusal(behind failure: GRPCFailure) -> ServiceError? {
        let error = ServiceError(ServiceError.Code(rawValue: failure.reason.lowercased()), failure.message)
        guard error.stopsLaterWrites(), failure.code != .failedPrecondition else { return nil }
        return ServiceError(
            failure.isRetryable ? .unavailable : .conflict,
            "the write was not run, because an earlier read of this pipeline failed;"
                + " handle that error, and then send the write again"
        )
    }
}
