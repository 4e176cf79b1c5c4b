import KVBase
import KVReplication

extension Node {
    /// Runs at once on the home scheduler, else there later.
    func onHome(_ job: @escaping @Sendable () -> Void) {
        if home.isCurrent { job() } else { home.execute(job) }
    }

    /// What every turn ends with: groups propose and act, messages leave, groups apply, answers leave.
    ///
    /// Disks and other nodes have their work before this node applies: it takes as long as they do.
    func endTurn() {
        ticks.turnEnded()
        if isFormed {
            for group in sortedGroups { group.endTurn() }
        }
        for (node, requests) in proxies.takeFilled({ groups[$0]?.leaderNode }) {
            outbox.add(.requests(requests), to: node)
        }
        dispatch()
        if isFormed {
            for group in sortedGroups { group.apply() }
        }
        let ready = repliesReady
        repliesReady.removeAll(keepingCapacity: true)
        for proxy in ready { proxy.sendReplies() }
        dispatch()
        tickSoonerIfDue()
    }

    /// Hands the log and the other nodes what is for them.
    private func dispatch() {
        // The disk begins before the messages are written: it needs no processor, and they take a while to write.
        host.submitWork()
        outbox.flush { [self] _, requests in takeBack(requests) }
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
