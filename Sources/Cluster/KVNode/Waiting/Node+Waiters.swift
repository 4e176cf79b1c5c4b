import KVBase
import KVEnvironment
import KVReplication
import KVRequests
import KVService

// A leader's side of blocking commands: carries out what `WaitQueues` decides. docs/design/scripts.md

/// The state of blocking commands on one node.
struct Waits {
    /// This node's own blocked clients.
    var clients: [UInt64: BlockedClient] = [:]
    /// When the latest of them began to wait, in microseconds since 1970.
    var latestSince: UInt64 = 0
    var queues = WaitQueues()
    /// The questions that wait for their answers, with the timers that end them.
    var open: [WaitQueues.Ticket: (reply: CallCompletion, timer: any ScheduledJob)] = [:]
    /// New waiters are not served before this moment, in monotonic nanoseconds.
    var gatheredAt: UInt64 = 0
    /// The waiters that came before that moment, with their probes.
    var gathered: [(ticket: WaitQueues.Ticket, probes: [[UInt8]])] = []
    var isCarryingOut = false
    var unsent = UnsentWaits()
    var contact = LeaderContact()
}

extension Node {
    /// A new leader lets the waiters of its predecessor come back for this long, so that the oldest is served first.
    private static let gatheringNanoseconds: UInt64 = 250_000_000

    func takeWait(_ order: WaitOrder, from node: NodeID, reply: @escaping CallCompletion) {
        guard leadsKeys(of: order), !waits.queues.isOutdated(order) else {
            return reply(.success(WaitAnswer.elsewhere.encoded))
        }
        waits.queues.plantedBugs = settings.plantedBugs
        let ticket = waits.queues.add(order, from: node)
        let timer = home.schedule(afterNanoseconds: order.holdMilliseconds * 1_000_000) { [weak self] in
            self?.changeWaits { $0.end(ticket, with: .nothing, isTimeUp: true) }
        }
        waits.open[ticket] = (reply, timer)
        carryOutWaits()
    }

    func withdrawWait(_ payload: [UInt8]) throws(DecodingError) {
        let (group, claim) = try ByteReader.decode(payload) { reader throws(DecodingError) in
            (GroupID(try reader.readVarint(as: UInt32.self)), try ClaimStamp(&reader))
        }
        guard let ticket = waits.queues.ticket(WaiterID(client: claim.client, group: group), through: claim.sequence)
        else { return }
        changeWaits { $0.end(ticket, with: .nothing) }
    }

    func wakeWaiters(after events: KeyEvents) {
        guard !waits.queues.isEmpty else { return }
        changeWaits { queues in
            events.visit { event, key in
                if event == .flush { queues.allKeysChanged() } else { queues.keyChanged(Array(key)) }
            }
        }
    }

    /// Puts pops directly behind a push, so that both share one round of the log.
    package func collectionWriteQueued(_ bytes: UnsafeRawBufferPointer) {
        guard let request = try? Request(bytes, from: .logged), case .collection(let write) = request.body,
            write.command == .lpush || write.command == .rpush || write.command == .zadd
        else { return }
        let (probe, count): (CollectionCommand, Int) =
            write.command == .zadd ? (.zcard, 1) : (.llen, write.arguments.count - 1)
        changeWaits { $0.pushQueued(to: Array(request.key), count: count, countedBy: probe) }
    }

    /// Notes that this node has begun or ceased to lead a group.
    func waitersFollow(_ group: GroupReplica) {
        if group.isLeader, group.id != .controller {
            waits.gatheredAt = clock.monotonicNanoseconds + Self.gatheringNanoseconds
        }
        dismissMisplacedWaiters()
    }

    /// Sends away the waiters whose keys this node no longer leads.
    func dismissMisplacedWaiters() { dismissWaiters { order, _ in !leadsKeys(of: order) } }

    func dismissWaiters(where isDismissed: (WaitOrder, NodeID) -> Bool) {
        let tickets = waits.queues.tickets(where: isDismissed)
        changeWaits { for ticket in tickets { $0.end(ticket, with: .elsewhere) } }
    }

    private func leadsKeys(of order: WaitOrder) -> Bool {
        guard !isStopping, let group = groups[order.group], group.isLeader, group.stopReason == nil else {
            return false
        }
        return order.sources.allSatisfy { self.group(of: $0.key) == order.group }
    }

    func group(of key: [UInt8]) -> GroupID { shardMap.owner(of: shardMap.shard(of: Slot(key: key))).group }

    // MARK: Effects

    private func changeWaits(_ body: (inout WaitQueues) -> Void) {
        body(&waits.queues)
        carryOutWaits()
    }

    /// Replies can arrive while their requests are submitted; their effects wait for this loop, which keeps the order.
    private func carryOutWaits() {
        guard !waits.isCarryingOut else { return }
        waits.isCarryingOut = true
        defer { (waits.isCarryingOut, host.hasWaiters) = (false, !waits.queues.isEmpty) }
        while case let effects = waits.queues.takeEffects(), !effects.isEmpty {
            for effect in effects { carryOut(effect) }
        }
    }

    private func carryOut(_ effect: WaitQueues.Effect) {
        switch effect {
        case .look(let ticket, let probes):
            let now = clock.monotonicNanoseconds
            guard now < waits.gatheredAt || !waits.gathered.isEmpty else { return look(ticket, probes) }
            waits.gathered.append((ticket, probes))
            guard waits.gathered.count == 1 else { return }
            _ = home.schedule(afterNanoseconds: waits.gatheredAt - now) { [weak self] in self?.lookForGathered() }
        case .probe(let id):
            run([id.probe], .stale) { queues, results in queues.probed(id, Self.count(results[0])) }
        case .take(let ticket, let request, let claim):
            run([request], .linearizable, as: claim) { queues, results in queues.taken(ticket, results[0]) }
        case .answer(let ticket, let answer):
            guard let open = waits.open.removeValue(forKey: ticket) else { return }
            open.timer.cancel()
            open.reply(answer.map(\.encoded))
        case .keepPlace(let ticket):
            _ = home.schedule(afterNanoseconds: WaitQueues.placeNanoseconds) { [weak self] in
                self?.changeWaits { $0.end(ticket, with: .nothing) }
            }
        }
    }

    /// A look can take an element immediately, so the longest waiting client must look first.
    private func lookForGathered() {
        let waiters = exchange(&waits.gathered, with: []).compactMap { waiter in
            waits.queues.since(waiter.ticket).map { (since: $0, waiter: waiter) }
        }
        for (_, waiter) in waiters.ordered(by: { $0.since < $1.since }) { look(waiter.ticket, waiter.probes) }
    }

    private func look(_ ticket: WaitQueues.Ticket, _ probes: [[UInt8]]) {
        run(probes, .linearizable) { queues, results in queues.looked(ticket, results.map(Self.count)) }
    }

    private func run(
        _ requests: [[UInt8]],
        _ consistency: Consistency,
        as claim: ClaimStamp? = nil,
        then: @escaping @Sendable (inout WaitQueues, [Result<OwnedReply, ServiceError>]) -> Void
    ) {
        var batch = RequestBatch()
        for (index, request) in requests.enumerated() {
            // `WaitOrder` has decoded them before.
            try? request.withUnsafeBytes {
                try batch.append(encoded: $0, tag: UInt64(index), consistency: consistency, joinsPrevious: false)
            }
        }
        if let claim { batch.claimLast(claim) }
        let sink = GatheringSink(count: requests.count) { [self] results in
            onHome { [self] in changeWaits { then(&$0, results) } }
        }
        submit(batch, to: sink)
    }

    private static func count(_ result: Result<OwnedReply, ServiceError>) -> Result<Int, ServiceError> {
        result.map { Int(clamping: (try? CollectionResult($0))?.integer ?? 0) }
    }
}
