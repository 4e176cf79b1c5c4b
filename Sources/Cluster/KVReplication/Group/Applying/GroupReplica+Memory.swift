import KVBase
import KVEnvironment
import KVRaft
import KVRequests
import KVStorage

// Keeps a replica within the node's memory limit. See docs/design/memory.md.

extension GroupReplica {
    /// Whether the reply to a read fits the memory budget.
    ///
    /// If it does not, the node (`observer`) either repeats the read later or refuses it.
    @inline(__always)
    func admitsReply(of bytes: Int, to request: RoutedRequest, _ origin: Origin) -> Bool {
        bytes < ReplyBudget.chargedBytesMin || observer?.admitsReply(of: bytes, to: request, origin) != false
    }

    func admitsReply(of bytes: Int, to held: HeldRequest) -> Bool {
        var isAdmitted = true
        held.withRequest { isAdmitted = admitsReply(of: bytes, to: $0, held.origin) }
        return isAdmitted
    }

    /// How many bytes an applied entry counts toward `applyBytesMax`.
    ///
    /// This is the entry's size plus 1/64 of the bytes that were processed to apply it.
    func cost(ofApplied entry: Entry) -> Int { entry.size + (shards?.workBytes ?? 0) / 64 }

    /// The state machine that is used to estimate the memory needs of writes.
    ///
    /// It is nil in group 0, and if the node has no memory limit.
    var weighedShards: ShardGroupMachine? { host.replyBudget == nil ? nil : shards }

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
