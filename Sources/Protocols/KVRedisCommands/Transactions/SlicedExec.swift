import KVRequests

/// The requests of a long transaction's first commands, which are made in the turns before EXEC runs.
final class SlicedExec {
    /// How many bytes of queued commands are translated in one turn.
    static var sliceBytes: Int { Limit.batchBytes.value }

    var requests = RequestBatch()
    let capture: Capture
    private(set) var commandCount = 0

    /// `begin` adds the checks of the watched keys to the session's batch, which must be empty.
    init(_ queue: CommandQueue, in session: RedisSession, begin: () -> Capture) {
        session.pipeline.batch.reserve(requests: queue.commands.count, bytes: session.transaction.byteCount)
        capture = begin()
        session.pipeline.batch.swapRequests(with: &requests)
    }

    /// Translates the next commands; returns false if nothing was left to do.
    func translateSlice(of queue: CommandQueue, in session: RedisSession) -> Bool {
        guard commandCount < queue.commands.count, capture.refusal == nil else { return false }
        session.pipeline.batch.swapRequests(with: &requests)
        defer { session.pipeline.batch.swapRequests(with: &requests) }
        var bytes = 0
        for command in queue.commands[commandCount...] {
            guard bytes < Self.sliceBytes, capture.refusal == nil else { break }
            session.destination.run(command, capture)
            command.withArguments { bytes += CommandQueue.size($0) }
            commandCount += 1
        }
        return true
    }
}
