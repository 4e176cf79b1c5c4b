package import KVRequests

/// Limits the memory that a request may use while it runs.
///
/// It applies only to requests that other replicas do not re-execute.
package struct WorkingMemory: Sendable {
    /// The memory limit for one request, in bytes.
    package var bytesMax = Limit.workingBytes.value

    package init() {}

    /// A read that needs more memory than this must queue in `LargeReads`.
    package var sharedBytesMax: Int { bytesMax / 32 }

    package var exceeded: ServiceError {
        ServiceError(
            .tooLarge,
            "the command needs more memory than memory.limit allows (\(bytesMax) bytes), so nothing was done:"
                + " raise that setting, or work on fewer elements at a time"
        )
    }
}
