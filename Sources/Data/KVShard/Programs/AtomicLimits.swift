import KVBase
package import KVCollections
package import KVRequests

/// The limits of one command, transaction or script.
///
/// For writes, only the leader's settings apply.
package struct AtomicLimits: Sendable {
    /// The value of the `limits.atomic_bytes` setting.
    package var bytesMax = Limit.atomicBytes.value
    /// The value of the `limits.atomic_read_bytes` setting.
    package var readBytesMax = Limit.atomicReadBytes.value
    /// A write that exceeds this size is logged in several parts of `partBytes` bytes each.
    package var entryBytesMax = Limits.batchBytesMax
    package var partBytes = 256 << 10
    /// The limit on working memory, which also applies to reads on workers.
    package var working = WorkingMemory()

    package init() {}

    /// The allowance for commands outside the leader executor.
    ///
    /// It can only raise the built-in limits, never lower them.
    package var allowance: Allowance { Allowance(bytes: bytesMax, readBytes: readBytesMax) }
    /// Whether the configured limits are higher than the built-in ones; if not, `allowance` has no effect.
    package var raisesFixedLimits: Bool {
        bytesMax > Limits.valueBytesMax || readBytesMax > Limit.commandReadBytes.builtIn
    }
    var replyBytesMax: Int { max(bytesMax, SessionLimits.transactionReplyBytesMax) }

    /// The limit on a job's encoded writes: `bytesMax`, plus room for a key and framing.
    var writtenBytesMax: Int { bytesMax + Limits.batchBytesMax - Limits.valueBytesMax }
    /// The memory limit for a job, covering the values it reads, its replies and the rows it changes.
    var heldBytesMax: Int { min(256 << 20, working.bytesMax / 2) + 2 * bytesMax }

    package var tooLarge: ServiceError {
        ServiceError(
            .tooLarge,
            "\(ServiceError.tooMuchDataText) (\(bytesMax) bytes) allows, so nothing was done:"
                + " raise that setting, or work on less at a time"
        )
    }

    var tooMuchWork: ServiceError {
        ServiceError(
            .tooLarge,
            "the commands read over \(readBytesMax) bytes together, so nothing was done:"
                + " raise limits.atomic_read_bytes, or work on less at a time"
        )
    }
}
