package import KVRequests

/// How many bytes a request may gather in memory while it runs, if no other replica has to repeat it.
package struct WorkingMemory: Sendable {
    /// The bound for one request.
    package var bytesMax = Int.max

    package init() {}

    /// A read that gathers more waits in `LargeReads`.
    package var sharedBytesMax: Int { bytesMax / 32 }

    package var exceeded: ServiceError {
        ServiceError(
            .tooLarge,
            "the command needs more memory than memory.limit allows (\(bytesMax) bytes), so nothing was done:"
                + " raise that setting, or work on fewer elements at a time"
        )
    }
}
