import DequeModule
package import KVBase
import KVEnvironment
package import KVNodeCore
package import KVReplication
package import KVRequests
import KVService
import KVShard

/// Serves blocked clients at the leader, by carrying out the decisions of `WaitQueues`.
///
/// See docs/design/scripts.md.
///
/// SENDABLE: touched on the home scheduler only.
package final class WaitServer: @unchecked Sendable {
    /// How long a new leader waits for blocked clients to arrive from the old leader, so that it can serve them in
    /// order.
    private static let gatheringNanoseconds: UInt64 = 250_000_000
    private static let effectsPerJob = 1_024

    private let core: NodeCore
    private let router: Router
    private let counter: ElementCounter

    private lazy var queues = SharedWaitQueues { [weak self] in self?.endReservation($0, with: $1) }
    /// The unanswered `WaitOrder`s, each with its timeout timer.
    private var openOrders: [WaitQueues.Ticket: (reply: CallCompletion, timer: any ScheduledJob, writers: Writers?)] =
        [:]
    /// New waiters are not served before this moment, in monotonic nanoseconds.
    private var gatheredAt: UInt64 = 0
    /// The waiters that arrived before `gatheredAt`, each with its keys.
    private var gathered: [(ticket: WaitQueues.Ticket, sources: [BlockingRequest.Source])] = []
    private var effects: Deque<WaitQueues.Effect> = []
    /// Whether a loop over `effects` is running, or waits for its next job.
    private var isCarryingOut = false

    init(_ core: NodeCore, _ router: Router) {
        self.core = core
        self.router = router
        counter = ElementCounter(router)
        core.host.waitingClients = queues
    }

    package func takeWait(_ order: WaitOrder, from node: NodeID, reply: @escaping CallCompletion) {
        assert(core.home.isCurrentOrIdle)
        guard leadsKeys(of: order), !queues.withQueues({ $0.isOutdated(order) }) else {
            return reply(.success(WaitAnswer.elsewhere.encoded))
        }
        let (bugs, spansGroups) = (core.settings.plantedBugs, core.cluster.spansGroups(take: order.sources[0].take))
        let ticket = queues.withQueues { queues in
            queues.plantedBugs = bugs
            return queues.add(order, from: node, spansGroups: spansGroups)
        }
        let timer = core.home.schedule(afterNanoseconds: order.holdMilliseconds * 1_000_000) { [weak self] in
            self?.changeWaits { $0.end(ticket, with: .nothing, isTimeUp: true) }
        }
        openOrders[ticket] = (reply, timer, order.writers)
        carryOutWaits()
    }

    package func withdrawWait(_ payload: [UInt8]) throws(DecodingError) {
        assert(core.home.isCurrentOrIdle)
        let (group, claim) = try ByteReader.decode(payload) { reader throws(DecodingError) in
            (GroupID(try reader.readVarint(as: UInt32.self)), try ClaimStamp(&reader))
        }
        let id = WaiterID(client: claim.client, group: group)
        guard let ticket = queues.withQueues({ $0.ticket(id, through: claim.sequence) }) else { return }
        changeWaits { $0.end(ticket, with: .nothing) }
    }

    package func wakeWaiters(after events: KeyEvents) {
        assert(core.home.isCurrentOrIdle)
        guard hasWaiters else { return }
        changeWaits { queues in
            events.visit { event, key in
                if event == .flush { queues.allKeysChanged() } else { queues.keyChanged(Array(key)) }
            }
        }
    }

    /// Notes that this node has begun or ceased to lead a group.
    package func waitersFollow(_ group: GroupReplica) {
        assert(core.home.isCurrentOrIdle)
        // The leader of the first term inherits no waiters.
        if group.isLeader, group.id != .controller, group.term > 1 {
            gatheredAt = core.clock.monotonicNanoseconds + Self.gatheringNanoseconds
        }
        dismissMisplacedWaiters()
    }

    /// Tells waiters to retry elsewhere if this node is no longer the leader for their keys.
    package func dismissMisplacedWaiters() { dismissWaiters { order, _ in !leadsKeys(of: order) } }

    package func dismissWaiters(where isDismissed: (WaitOrder, NodeID) -> Bool) {
        assert(core.home.isCurrentOrIdle)
        let tickets = queues.withQueues { $0.tickets(where: isDismissed) }
        changeWaits { for ticket in tickets { $0.end(ticket, with: .elsewhere) } }
    }

    private func leadsKeys(of order: WaitOrder) -> Bool {
        guard !core.lifecycle.isStopping, let group = core.groups[order.group], group.isLeader, group.stopReason == nil
        else {
            return false
        }
        let map = core.cluster.shardMap
        return order.sources.allSatisfy { map.locate(Slot(key: $0.key)).group == order.group }
    }

    // MARK: Effects

    private func changeWaits(_ body: (inout WaitQueues) -> Void) {
        queues.withQueues(body)
        carryOutWaits()
    }

    /// Takes the outcome for a client that the leader executor has reserved, on any thread.
    private func endReservation(_ ticket: WaitQueues.Ticket, with result: Result<OwnedReply, ServiceError>?) {
        // A round may be freed at any moment, also while the leader changes its queues.
        guard let result else { return core.home.execute { [self] in changeWaits { $0.release(ticket) } } }
        core.home.perform { [self] in changeWaits { $0.taken(ticket, result) } }
    }

    /// Runs the pending effects in order; effects of a reentrant call are left to the outer loop.
    private func carryOutWaits() {
        if !exchange(&isCarryingOut, with: true) { carryOutSlice() }
        core.host.hasWaiters = queues.withQueues { !$0.isEmpty }
    }

    private func carryOutSlice() {
        for _ in 0..<Self.effectsPerJob {
            if effects.isEmpty { effects.append(contentsOf: queues.withQueues { $0.takeEffects() }) }
            guard let effect = effects.popFirst() else {
                isCarryingOut = false
                return
            }
            carryOut(effect)
        }
        core.home.execute { [self] in
            isCarryingOut = false
            carryOutWaits()
        }
    }

    private func carryOut(_ effect: WaitQueues.Effect) {
        switch effect {
        case .look(let ticket, let sources):
            let now = core.clock.monotonicNanoseconds
            guard now < gatheredAt || !gathered.isEmpty else { return look(ticket, sources) }
            queues.withQueues { $0.gather(ticket) }
            gathered.append((ticket, sources))
            guard gathered.count == 1 else { return }
            _ = core.home.schedule(afterNanoseconds: gatheredAt - now) { [weak self] in self?.lookForGathered() }
        case .probe(let id):
            // A probe walks through the queue, so the pops of one entry must share a probe.
            if queues.withQueues({ $0.isCrowded(id) }) { core.home.execute { self.probe(id) } } else { probe(id) }
        case .take(let ticket, let request, let claim): take(ticket, request, as: claim)
        case .answer(let ticket, let answer):
            guard let open = openOrders.removeValue(forKey: ticket) else { return }
            open.timer.cancel()
            guard open.writers != nil else { return open.reply(answer.map(\.encoded)) }
            core.afterInvalidations(for: open.writers) { open.reply(answer.map(\.encoded)) }
        case .keepPlace(let ticket):
            _ = core.home.schedule(afterNanoseconds: WaitQueues.placeNanoseconds) { [weak self] in
                self?.changeWaits { $0.end(ticket, with: .nothing) }
            }
        }
    }

    private func probe(_ id: WaitQueues.QueueID) {
        counter.read([id.probe], .stale) { [self] counts in
            let hasLocks = core.groups[core.cluster.group(of: id.key)]?.heldLocks.isEmpty == false
            changeWaits { $0.probed(id, counts[0], hasLocks: hasLocks) }
        }
    }

    /// Checks the keys of the waiters in the `gathered` list.
    ///
    /// The oldest waiter goes first, because a check can immediately pop an element for that waiter.
    private func lookForGathered() {
        let waiters = exchange(&gathered, with: []).compactMap { waiter in
            queues.withQueues { $0.since(waiter.ticket) }.map { (since: $0, waiter: waiter) }
        }
        for (_, waiter) in waiters.ordered(by: { $0.since < $1.since }) { look(waiter.ticket, waiter.sources) }
    }

    private func look(_ ticket: WaitQueues.Ticket, _ sources: [BlockingRequest.Source]) {
        counter.count(sources) { [self] counts in changeWaits { $0.looked(ticket, counts) } }
    }

    private func take(_ ticket: WaitQueues.Ticket, _ request: [UInt8], as claim: ClaimStamp?) {
        guard var batch = RequestBatch(waiting: [request], .linearizable) else {
            return changeWaits { $0.taken(ticket, .failure(.malformedWait)) }
        }
        if let claim {
            batch.claimLast(claim)
            if core.cluster.spansGroups(take: request) { batch.coordinateLast() }
        }
        let sink = GatheringSink(count: 1, writers: openOrders[ticket]?.writers) { [self] results in
            // A longer reply would not fit into the answer to the order, so the client's node must read it itself.
            let isTooLong =
                claim == nil && (try? results[0].get())?.value?.count ?? 0 > Limit.collectionReplyBytes.builtIn
            let result = isTooLong ? .failure(.repliesTooMuch) : results[0]
            core.home.perform { [self] in changeWaits { $0.taken(ticket, result) } }
        }
        router.submit(batch, to: sink)
    }

    package var hasWaiters: Bool { core.host.hasWaiters }
}

extension ClusterDirectory {
    /// Whether a blocked client's command uses the keys of several groups.
    func spansGroups(take: [UInt8]) -> Bool {
        guard take.first == Operation.across.rawValue, shardLayout.isDivided else { return false }
        return take.withUnsafeBytes { bytes in
            guard let (command, first) = Request.collection(inTake: bytes) else { return false }
            var groups: Set<GroupID> = []
            command.forEachKey(first: first) { groups.insert(shardMap.locate(Slot(key: $0)).group) }
            return groups.count > 1
        }
    }
}
