import KVBase
import KVEnvironment
import KVNodeCore
import KVReplication
package import KVRequests

/// Takes each `TurnBatch` of the event loops: routes its writes, and gets the views for its reads.
///
/// See "Direct reads" in docs/design/core.md.
///
/// SENDABLE: touched on the home scheduler only, except for `submit`, `resume` and `counters`.
package final class TurnRouter: @unchecked Sendable {
    private let router: Router
    private var planner = DirectReadPlanner()
    /// The reads for which views were published in this turn.
    private var published: [DirectReads] = []

    init(_ router: Router) { self.router = router }

    var counters: DirectReadCounters { router.directReads }

    package func submit(_ turn: TurnBatch, from loop: any ConnectionLoop) {
        if router.core.home.isCurrent {
            route(turn, from: loop)
        } else {
            router.core.home.execute { self.route(turn, from: loop) }
        }
    }

    private func route(_ turn: TurnBatch, from loop: any ConnectionLoop) {
        if turn.hasWrites { routeWrites(of: turn) }
        if turn.readCount > 0 {
            let isWorthViews = turn.readCount >= router.core.settings.directReadsMin || !loop.isCurrent
            if !isWorthViews {
                routeReads(of: turn)
            } else if turn.hasLargeWrites {
                // The reads may wait for seconds, and no budget counts the buffer that they hold.
                beginReads(of: turn.copyOfReads(), on: loop)
            } else {
                beginReads(of: turn, on: loop)
            }
        }
        router.core.turnEnd.ask()
    }

    // MARK: Writes

    private func routeWrites(of turn: TurnBatch) {
        var mayDelay = router.writes.mayTake(turn.requests, at: router)
        var (routing, own) = (BatchRouting(router), RequestBatch())
        turn.requests.withContents { items, bytes in
            for sender in turn.senders where sender.writes {
                if !mayDelay, !sender.joins {
                    routing.route(UnsafeBufferPointer(rebasing: items[sender.positions]), in: bytes, to: sender.sink)
                } else {
                    turn.copyRequests(at: sender.positions, to: &own)
                    router.route(own, to: sender.sink)
                    // These writes may have been parked or may wait for memory, which changes the route of the next ones.
                    routing = BatchRouting(router)
                    if !router.writes.isEmpty { mayDelay = true }
                }
            }
        }
    }

    // MARK: Reads

    private func routeReads(of turn: TurnBatch) {
        guard turn.senders.count > 1 else { return router.route(turn.requests, to: turn.senders[0].sink) }
        var own = RequestBatch()
        for sender in turn.senders where !sender.writes {
            turn.copyRequests(at: sender.positions, to: &own)
            router.route(own, to: sender.sink)
        }
    }

    /// Asks the local replicas for views, and routes the reads that cannot have one.
    private func beginReads(of turn: TurnBatch, on loop: any ConnectionLoop) {
        let plan = planner.plan(turn, by: router.core.cluster.slots)
        let reads = DirectReads(turn, plan, loop, deadline: router.newDeadline)
        let isAccepted = plan.groups.indices.map { requestView(for: reads, ofGroup: $0) }
        for (group, cost) in zip(plan.groups, reads.count(groups: isAccepted, in: &router.slotLoad)) {
            if let replica = router.core.groups[group.id], replica.isLeader { replica.servedCost &+= cost }
        }
        guard plan.hasRoutedReads || isAccepted.contains(false) else { return }
        let hasNoView = { (number: Int?) in number.map { !isAccepted[$0] } ?? true }
        reads.forEachBatch(ofGroups: hasNoView) { router.route($0, to: $1) }
    }

    private func requestView(for reads: DirectReads, ofGroup number: Int) -> Bool {
        let needed = reads.plan.groups[number]
        guard let group = router.core.groups[needed.id] else { return false }
        var first = reads.turn.requests.items[needed.firstPosition]
        if !needed.mayUseLease { first.consistency = .linearizable }
        let route = reads.turn.requests.withRequest(first) { router.route(ofRead: $0, first, at: group) }
        guard route == .submit || route == .readAtFollower else { return false }
        let request = ViewRequest(
            readCount: needed.readCount,
            deadline: reads.deadline,
            sample: (reads.turn.requests, first, router.core.cluster.slots.locate(first.slot).shard)
        ) { [weak self] in self?.take($0, for: reads, ofGroup: number) }
        return group.submit(request, mayUseLease: needed.mayUseLease)
    }

    private func take(_ outcome: ViewRequest.Outcome, for reads: DirectReads, ofGroup number: Int) {
        @Sendable func isThisGroup(_ group: Int?) -> Bool { group == number }
        switch outcome {
        case .passed(let barrier, let publish):
            if !reads.hasViews { published.append(reads) }
            reads.addViews(ofGroup: number, after: barrier, publish)
        case .withdrawn:
            // Route in a later job, because the replica is in the middle of a change.
            router.core.home.execute { [router] in
                let wait = EarlierWait(deadline: reads.deadline)
                reads.forEachBatch(ofGroups: isThisGroup) { batch, sink in
                    batch.markAsCounted()
                    router.routeReads(batch, to: sink, after: wait)
                }
            }
        case .failed(let error):
            reads.forEachBatch(ofGroups: isThisGroup) { batch, sink in
                for item in batch.items { sink.complete(item.tag, .failed(error)) }
            }
        }
    }

    /// Hands the views of this turn to their loops.
    ///
    /// The views of all groups go together, so that a pipeline is usually answered in its own order.
    package func endTurn() {
        assert(router.core.home.isCurrentOrIdle)
        guard !published.isEmpty else { return }
        let limits = ViewReader.Limits(
            turnBytesMax: router.core.settings.group.readBytesMax,
            budget: router.replyBudget,
            overtakesRoutedReads: router.core.settings.plantedBugs.contains(.viewOvertakesRoutedRead)
        )
        // A slow round can release the reads of many turns, which together must not stall the home scheduler.
        var homeCost = 0
        for reads in exchange(&published, with: []) {
            let reader = ViewReader(reads, reads.takeViews(), limits, self)
            if reads.loop.isCurrent, homeCost < limits.turnBytesMax {
                reader.run()
                homeCost += reader.cost
            } else {
                reads.loop.execute(reader.run)
            }
        }
    }

    /// Routes the reads that a connection's thread could not answer; may be called on any thread.
    func resume(_ batches: [(batch: RequestBatch, sink: any ReplySink)], after wait: EarlierWait) {
        router.core.home.perform { [router] in
            for (batch, sink) in batches { router.routeReads(batch, to: sink, after: wait) }
        }
    }
}
