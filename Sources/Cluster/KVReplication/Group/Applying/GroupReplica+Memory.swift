import KVBase
import KVEnvironment
import KVRaft
import KVRequests
import KVStorage

// A replica's part in keeping to the memory limit. docs/design/memory.md

extension GroupReplica {
    /// Whether the reply to a read may be delivered; otherwise the node has taken the read back.
    @inline(__always)
    func admitsReply(of bytes: Int, to request: RoutedRequest, _ origin: Origin) -> Bool {
        bytes < ReplyBudget.chargedBytesMin || observer?.admitsReply(of: bytes, to: request, origin) != false
    }

    func admitsReply(of bytes: Int, to held: HeldRequest) -> Bool {
        var isAdmitted = true
        held.withRequest { isAdmitted = admitsReply(of: bytes, to: $0, held.origin) }
        return isAdmitted
    }

    /// Ends the entry that is being filled if this write would make it need too much memory.
    @inline(__always)
    func weigh(_ request: RoutedRequest) {
        guard
            WriteScale.mayWeigh(
                request.bytes,
                request.item.operation,
                hasLongElements: weighedShards?.hasLongElements(in: request.shard) == true
            ), let shards = weighedShards
        else { return }
        proposals.weigh(request) { shards.storedValue(of: $0, in: request.shard) }
    }

    /// How much the entry that was just applied counts against the bytes of one turn; a short entry can take much work.
    func cost(ofApplied entry: Entry) -> Int { entry.size + (weighedShards?.workBytes ?? 0) / 64 }

    /// Nil if the node has no memory limit.
    private var weighedShards: ShardGroupMachine? { host.replyBudget == nil ? nil : machine as? ShardGroupMachine }

    /// Pauses applying, between two entries, until flushes and clients have caught up.
    func pauseIfShortOfMemory() {
        guard !pipeline.isPaused, isShortOfMemory() else { return }
        block { resumeWithMemory($0) }
    }

    private func resumeWithMemory(_ resume: @escaping @Sendable ((any Error)?) -> Void) {
        _ = host.home.schedule(afterNanoseconds: ApplyBrake.stepNanoseconds) { [weak self] in
            guard let self else { return }
            if stopReason == nil, isShortOfMemory() { resumeWithMemory(resume) } else { resume(nil) }
        }
    }

    private func isShortOfMemory() -> Bool {
        guard id != .controller, let budget = host.replyBudget else { return false }
        let tablets = machine.activeTablets
        if let shared = tablets.first?.tablet.options.shared, shared.memtableBytes > shared.memtableBytesMax / 8 * 9,
            tablets.contains(where: { $0.tablet.isFreeingMemory })
        {
            return true
        }
        return pipeline.brake.waitsForReaders(
            replyBytes: budget.unread.bytes,
            isOverrun: isLeader && budget.unread.isHalfUsed
        )
    }
}
