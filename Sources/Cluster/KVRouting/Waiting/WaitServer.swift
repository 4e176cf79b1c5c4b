import DequeModule
package import KVBase
import KVEnvironment
package import KVNodeCore
package import KVReplication
package import KVRequests
import KVService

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

    private var waitQueues = WaitQueues()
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
    }

    package func takeWait(_ order: WaitOrder, from node: NodeID, reply: @escaping CallCompletion) {
        assert(core.home.isCurrentOrIdle)
        guard leadsKeys(of: order), !waitQueues.isOutdated(order) else {
            return reply(.success(WaitAnswer.elsewhere.encoded))
        }
        waitQueues.plantedBugs = core.settings.plantedBugs
        let ticket = waitQueues.add(order, from: node)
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
        guard let ticket = waitQueues.ticket(WaiterID(client: claim.client, group: group), through: claim.sequence)
        else { return }
        changeWaits { $0.end(ticket, with: .nothing) }
    }

    package func wakeWaiters(after events: KeyEvents) {
        assert(core.home.isCurrentOrIdle)
        guard !waitQueues.isEmpty else { return }
        changeWaits { queues in
            events.visit { event, key in
                if event == .flush { queues.allKeysChanged() } else { queues.keyChanged(Array(key)) }
            }
        }
    }

    /// Queues the waiting clients' pops directly after a push, so that the push and the pops are replicated together.
    package func collectionWriteQueued(_ bytes: UnsafeRawBufferPointer, isAlone: Bool) {
        assert(core.home.isCurrentOrIdle)
        guard let request = try? Request(bytes, from: .logged), case .collection(let write) = request.body,
            write.command == .lpush || write.command == .rpush || write.command == .zadd
        else { return }
        let (probe, count): (CollectionCommand, Int) =
            write.command == .zadd ? (.zcard, 1) : (.llen, write.arguments.count - 1)
        changeWaits { $0.pushQueued(to: Array(request.key), count: count, countedBy: probe, isAlone: isAlone) }
    }

    /// Notes that this node has begun or ceased to lead a group.
    package func waitersFollow(_ group: GroupReplica) {
        assert(core.home.isCurrentOrIdle)
        if group.isLeader, group.id != .controller {
            gatheredAt = core.clock.monotonicNanoseconds + Self.gatheringNanoseconds
        }
        dismissMisplacedWaiters()
    }

    /// Tells waiters to retry elsewhere if this node is no longer the leader for their keys.
    package func dismissMisplacedWaiters() { dismissWaiters { order, _ in !leadsKeys(of: order) } }

    package func dismissWaiters(where isDismissed: (WaitOrder, NodeID) -> Bool) {
        assert(core.home.isCurrentOrIdle)
        let tickets = waitQueues.tickets(where: isDismissed)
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
        body(&waitQueues)
        carryOutWaits()
    }

    /// Runs the pending effects in order; effects of a reentrant call are left to the outer loop.
    private func carryOutWaits() {
        if !exchange(&isCarryingOut, with: true) { carryOutSlice() }
        core.host.hasWaiters = !waitQueues.isEmpty
    }

    private func carryOutSlice() {
        for _ in 0..<Self.effectsPerJob {
            if effects.isEmpty { effects.append(contentsOf: waitQueues.takeEffects()) }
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
            gathered.append((ticket, sources))
            guard gathered.count == 1 else { return }
            _ = core.home.schedule(afterNanoseconds: gatheredAt - now) { [weak self] in self?.lookForGathered() }
        case .probe(let id):
            // A probe walks through the queue, so the pops of one entry must share a probe.
            if waitQueues.isCrowded(id) { core.home.execute { self.probe(id) } } else { probe(id) }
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
            waitQueues.since(waiter.ticket).map { (since: $0, waiter: waiter) }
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
            if core.cluster.spansGroups(take: request), core.cluster.hasCoordinator { batch.coordinateLast() }
        }
        let sink = GatheringSink(count: 1, writers: openOrders[ticket]?.writers) { [self] results in
            core.home.perform { [self] in changeWaits { $0.taken(ticket, results[0]) } }
        }
        router.submit(batch, to: sink)
    }

    package var hasWaiters: Bool { !waitQueues.isEmpty }
}

extension ClusterDirectory {
    /// Whether a blocked client's command moves its element to another group.
    func spansGroups(take: [UInt8]) -> Bool {
        guard take.first == Operation.across.rawValue, shardLayout.isDivided else { return false }
        return take.withUnsafeBytes { bytes in
            guard case .across(let inner) = try? Request(bytes, from: .logged).body,
                let request = try? Request(inner, from: .logged), case .collection(let move) = request.body
            else { return false }
            func owner(_ slot: Slot) -> GroupID { shardMap.locate(slot).group }
            var arguments = ByteReader(move.encodedArguments)
            guard (try? arguments.readLengthPrefixed()) != nil, let destination = try? arguments.readLengthPrefixed()
            else { return false }
            return owner(Slot(key: destination)) != owner(request.slot)
        }
    }
}
