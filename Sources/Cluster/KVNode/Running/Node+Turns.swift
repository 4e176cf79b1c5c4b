import KVBase
import KVReplication
import KVStorage

extension Node {
    /// Runs a job on the home scheduler, immediately if the caller is already there.
    func onHome(_ job: @escaping @Sendable () -> Void) {
        if home.isCurrent { job() } else { home.execute(job) }
    }

    /// How many blocks a loop takes from the system's cache in one turn: a few milliseconds of work.
    private static let inlineReadsPerLoop = 256

    /// Ends a turn: groups propose, messages leave, groups apply, answers leave.
    ///
    /// The disk and the peers get their work first, so that they run while this node applies.
    func endTurn() {
        ticks.turnEnded()
        storage.shared.blockCache.allowInlineReads(Self.inlineReadsPerLoop * (groupLoops?.counters.count ?? 1))
        if isFormed {
            for group in sortedGroups { group.endTurn() }
        }
        sendForwarded()
        dispatch()
        if isFormed {
            groupLoops?.work(for: sortedGroups)
            for group in sortedGroups { group.apply() }
        }
        sendMessages()
        let ready = repliesReady
        repliesReady.removeAll(keepingCapacity: true)
        for proxy in ready { proxy.sendReplies() }
        dispatch()
        tickSoonerIfDue()
    }

    /// Submits the queued log writes and messages.
    private func dispatch() {
        // The disk goes first, so that it works while the messages are encoded.
        host.submitWork()
        flushOutbox()
    }

    private static let pollNanoseconds: UInt64 = 2_000_000

    /// Calls `completion` when `condition` holds, the deadline passes or the node stops.
    func wait(
        until deadline: UInt64,
        _ condition: @escaping @Sendable () -> Bool,
        then completion: @escaping @Sendable () -> Void
    ) {
        turnEnd.ask()
        guard !condition(), clock.monotonicNanoseconds < deadline, !isStopping else { return completion() }
        _ = home.schedule(afterNanoseconds: Self.pollNanoseconds) { [weak self] in
            guard let self else { return completion() }
            self.wait(until: deadline, condition, then: completion)
        }
    }
}
