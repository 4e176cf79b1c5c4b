package import KVBase
import KVController
import KVEnvironment
package import KVNodeCore
package import KVReplication
package import KVRequests
package import KVTransport
import Logging

/// Routes each request to the group that owns the request's shard, either locally or on another node.
///
/// The routing rules are in `Route`. Invariants:
/// 1. An unanswered request is in one place: `writes`, `parking`, `proxies`, `memory` or a local replica.
/// 2. A write is neither submitted nor forwarded while a former leader has earlier writes of its client, even if
///    that leader is the local replica.
/// 3. A request that another node has forwarded is served here or sent back, so none travels in a circle.
/// 4. Below the floor of the feature levels, no request of this node's clients is served or forwarded.
/// 5. A request is submitted only to the group that owns its shard in this node's map.
/// 6. A write that a leader may have logged is never sent again.
///
/// SENDABLE: touched on the home scheduler only.
package final class Router: @unchecked Sendable {
    package let core: NodeCore
    let memory: MemoryGate?
    let parking: RequestParking

    let remoteAnswers: RemoteAnswers
    private let parts: PartReader
    /// The number of atomic multi-slot requests that this process has served as leader, by group.
    package private(set) var multiSlotRequests: [GroupID: UInt64] = [:]
    /// The number of reads that ran again, because they saw an older state than their client's previous read.
    package var repeatedReads: UInt64 = 0
    package let directReads = DirectReadCounters()
    package var slotLoad = SlotLoad()
    private(set) var proxies: OutgoingProxies
    let writes = ClientWrites()
    /// Use this instead of `weak`.
    var weakSelf = WeakRouter()
    /// The sequence number to store in the next request's `Origin.arrival`.
    private var nextArrival: UInt64 = 0

    init(_ core: NodeCore, _ memory: MemoryGate?, _ parking: RequestParking) {
        self.core = core
        self.memory = memory
        self.parking = parking
        (remoteAnswers, parts) = (RemoteAnswers(core), PartReader(core.host))
        proxies = OutgoingProxies(
            countMax: core.settings.proxiedRequestsMax,
            bytesMax: core.settings.waitingBytesMax,
            firstID: core.firstID
        )
    }

    // MARK: Routing

    package func submit(_ batch: borrowing RequestBatch, to sink: any ReplySink) {
        if core.home.isCurrent {
            route(batch, to: sink)
        } else {
            let copy = copy batch
            core.home.execute { self.route(copy, to: sink) }
        }
    }

    /// Routes the batch's joined reads and returns the remaining requests; returns nil if it has no joined reads.
    private func routingJoinedReads(_ batch: RequestBatch, to sink: any ReplySink) -> RequestBatch? {
        let deadline = newDeadline
        return batch.withoutJoinedReads { JoinedReads.route($0, of: batch, to: sink, deadline: deadline, at: self) }
    }

    func route(_ batch: borrowing RequestBatch, to sink: any ReplySink) {
        if writes.takes(copy batch, for: sink, at: self) { return }
        routeAdmitted(batch, to: sink)
    }

    func routeAdmitted(_ batch: borrowing RequestBatch, to sink: any ReplySink) {
        if batch.items.count > 1, !batch.items[0].isWrite, sink.keepsReadsInOrder,
            !core.settings.plantedBugs.contains(.repeatsReadOutOfOrder)
        {
            return OrderedReads.route(copy batch, to: sink, at: self)
        }
        guard batch.joins else { return batch.items.withUnsafeBufferPointer { routeEach($0, of: batch, to: sink) } }
        routeJoined(batch, to: sink)
    }

    /// Routes a batch in which some requests must be atomic together.
    @inline(never)
    private func routeJoined(_ batch: borrowing RequestBatch, to sink: any ReplySink) {
        if let rest = routingJoinedReads(copy batch, to: sink) { return routeAdmitted(rest, to: sink) }
        if let rest = batch.withoutOutgrown({ sink.complete($0, .failed(RequestBatch.outgrownError(bytes: $1))) }) {
            return routeAdmitted(rest, to: sink)
        }
        countMultiSlotRequests(in: batch.items)
        var items = batch.items
        if core.controller.hasFurtherGroups { items.joinByGroup { core.cluster.shardMap.locate($0).group } }
        items.withUnsafeBufferPointer { routeEach($0, of: batch, to: sink) }
    }

    /// Routes a connection's reads that have waited for a view.
    func routeReads(_ batch: RequestBatch, to sink: any ReplySink, after wait: EarlierWait) {
        guard !core.settings.plantedBugs.contains(.repeatsReadOutOfOrder) else { return routeAdmitted(batch, to: sink) }
        OrderedReads.route(batch, to: sink, at: self, after: wait)
    }

    /// Routes some reads of a batch, which may be joined.
    func routeReads(
        _ reads: ArraySlice<RequestBatch.Item>,
        of batch: RequestBatch,
        to sink: any ReplySink,
        after wait: EarlierWait?
    ) {
        guard batch.joins else {
            return reads.withUnsafeBufferPointer { routeEach($0, of: batch, to: sink, after: wait) }
        }
        JoinedReads.route(reads, of: batch, to: sink, deadline: wait?.deadline ?? newDeadline, at: self)
    }

    private func routeEach(
        _ items: UnsafeBufferPointer<RequestBatch.Item>,
        of batch: borrowing RequestBatch,
        to sink: any ReplySink,
        after wait: EarlierWait? = nil
    ) {
        var routing = BatchRouting(self, after: wait)
        SharedBytes.lend(batch.bytes) { routing.route(items, in: $0, to: sink) }
        core.turnEnd.ask()
    }

    /// The deadline of a request that arrives now, in monotonic nanoseconds.
    var newDeadline: UInt64 { core.clock.monotonicNanoseconds + core.settings.group.requestTimeoutNanoseconds }

    /// Counts atomic multi-slot requests; if another node leads the group, that node counts them instead.
    func countMultiSlotRequests(in items: [RequestBatch.Item]) {
        for slot in items.firstSlotsOfMultiSlotRuns {
            let group = core.cluster.shardMap.locate(slot).group
            if core.leaders.leader(of: group) ?? core.settings.node == core.settings.node {
                multiSlotRequests[group, default: 0] += 1
            }
        }
    }

    /// Routes one request; the caller must then call `turnEnd.ask()`.
    package func route(_ bytes: UnsafeRawBufferPointer, item: RequestBatch.Item, origin: Origin, isRetry: Bool = false)
    {
        assert(core.home.isCurrentOrIdle)
        let (request, owner) = core.cluster.slots.address(bytes, item)
        route(request, to: owner, core.groups[owner], origin: origin, isRetry: isRetry)
    }

    /// Routes a request to a group; `group` is this node's replica of it, if any.
    ///
    /// With a `barrier`, the local replica serves the read without another round.
    @inline(never) @discardableResult
    func route(
        _ request: RoutedRequest,
        to id: GroupID,
        _ group: GroupReplica?,
        origin: Origin,
        isRetry: Bool,
        after barrier: PassedBarrier? = nil
    ) -> Route {
        let (bytes, item) = (request.bytes, request.item)
        let route = Route.decide(facts(for: request, sink: origin.sink, isRetry: isRetry, id, group))
        assert(keepsInvariants(route, of: item, to: id, from: origin), "\(route) for \(item)")
        if let barrier, route == .submit || route == .readAtFollower {
            group?.resume(request, origin: origin, after: barrier)
            return route
        }
        if case .forward = route, let error = proxies.stop(item, from: origin) {
            origin.fail(error)
            return route
        }
        switch route {
        case .submit: if let group { submit(request, origin: origin, asLeaderOf: group) }
        case .readAtFollower:
            slotLoad.count(item)
            group?.submit(request, origin: origin)
        case .readStale:
            slotLoad.count(item)
            group?.readStale(request, origin: origin)
        case .continueAnswer: continueAnswer(request, of: id, origin: origin)
        case .forward(let leader) where bytes.count > RequestBatch.wholeBytesMax:
            LongForwarding(self).send(bytes, item: item, origin: origin, to: leader)
        case .forward(let leader):
            guard proxies.hasRoom(for: item) else {
                let text = "\(proxies.count) requests are already waiting for node \(leader); reduce the load"
                origin.fail(ServiceError(.overloaded, text))
                break
            }
            proxies.add(request, origin: origin, target: leader, group: id, joinsPrevious: item.joinsPrevious)
        case .redirect(let leader):
            origin.fail(ServiceError(.notLeader, "node \(leader) leads this shard", leader: leader, slot: item.slot))
        case .sendBack: origin.fail(core.leaders.notLeaderError(of: id))
        case .awaitLeader, .awaitTurn, .awaitFormerLeader: parking.wait(bytes, item: item, origin: origin)
        case .followEarlierWrites: writes.follow(bytes, item: item, origin: origin)
        case .awaitGroup, .awaitShard: parking.hold(bytes, item: item, origin: origin)
        case .refuseRetired: origin.fail(core.lifecycle.retirement ?? core.lifecycle.stoppingError)
        case .refuseNoReplica:
            origin.fail(ServiceError(.unavailable, "group \(id) has no replica on node \(core.settings.node)"))
        }
        return route
    }

    private func keepsInvariants(
        _ route: Route,
        of item: RequestBatch.Item,
        to id: GroupID,
        from origin: Origin
    ) -> Bool {
        switch route {
        case .forward where item.isForwarded: false
        case .forward where item.isWrite && core.groups[id]?.isSteppingDown == true: false
        case .forward, .submit, .readAtFollower, .readStale:
            !(item.isWrite && proxies.isBehind(origin.sink)) && (item.isForwarded || !core.cluster.isBelowFloor)
        default: true
        }
    }

    /// A part is never refused for lack of room, because each open answer has only one part under way.
    @inline(never)
    private func continueAnswer(_ request: RoutedRequest, of group: GroupID, origin: Origin) {
        let cursor = Self.cursor(of: request.bytes)
        guard let holder = core.host.answers.holder(of: cursor) else {
            return parts.read(at: cursor, for: request, origin: origin)
        }
        guard core.cluster.isConnected(holder) else { return origin.fail(PartReader.lost(cursor)) }
        proxies.add(request, origin: origin, target: holder, group: group, joinsPrevious: false)
    }

    private static func cursor(of readOn: UnsafeRawBufferPointer) -> Int64 {
        if case .readOn(let cursor) = try? Request(readOn).body { cursor } else { 0 }
    }

    @inline(__always)
    func submit(_ request: RoutedRequest, origin: Origin, asLeaderOf group: GroupReplica) {
        assert(core.cluster.shardMap.owner(of: request.shard).group == group.id, "invariant 5")
        group.servedCost &+= slotLoad.count(request.item)
        group.submit(request, origin: origin)
    }

    /// Creates a `LeaderSession` for a blocking command; `deadline` is in monotonic nanoseconds.
    func openSession(until deadline: UInt64) -> LeaderSession {
        LeaderSession(
            core.leaders,
            core.calls,
            core.environment,
            deadline: deadline,
            patienceNanoseconds: core.settings.leaderWaitNanoseconds
        )
    }

    /// Reserves `count` consecutive numbers that record the arrival order of a batch's requests, and returns the first
    /// number.
    func takeArrivals(_ count: Int) -> UInt64 {
        defer { nextArrival += UInt64(count) }
        return nextArrival
    }

    /// Whether no request is waiting for a retry or a timeout, in which case the router needs no timer ticks.
    package var isIdle: Bool {
        parking.parkedCount(.leader) == 0 && parking.parkedCount(.shard) == 0 && proxies.count == 0
            && !writes.hasTimeouts
            && core.host.answers.isIdle
    }

    /// Ends the parked and forwarded requests whose time is up.
    package func expireRequests(at now: UInt64) {
        assert(core.home.isCurrentOrIdle)
        assert(proxies.isConsistent, "invariants 1 and 2")
        parking.expireParked(at: now)
        writes.failFollowers(dueBy: now, at: self, with: core.leaders.unservedError(of:))
        parts.expire(at: now)
        for id in proxies.expired(at: now) { failProxied(id, because: "the leader did not answer in time") }
        releaseFollowing()
    }

    /// Fails the requests that are parked.
    package func failWaiting(with error: ServiceError) {
        assert(core.home.isCurrentOrIdle)
        for cause in ParkedRequests.Cause.allCases { parking.failAll(cause, with: error) }
        writes.failFollowers(dueBy: .max, at: self) { _ in error }
    }

    package func spannedSlots(_ group: GroupReplica, count: Int) {
        assert(core.home.isCurrentOrIdle)
        if count > 0 { multiSlotRequests[group.id, default: 0] += UInt64(count) }
    }

    // MARK: Retries

    /// Routes the writes that were waiting for a former leader's answers.
    ///
    /// They queue behind any writes that the former leader sent back.
    package func releaseFollowing() {
        assert(core.home.isCurrentOrIdle)
        if proxies.takeCaughtUp(), writes.hasTimeouts { writes.releaseFollowers(at: self) }
    }

    /// Retries the requests that wait for a leader.
    package func retryWaiting() {
        assert(core.home.isCurrentOrIdle)
        guard parking.parkedCount(.leader) > 0 else { return }
        let now = core.clock.monotonicNanoseconds
        for (bytes, item, origin, until) in parking.takeInOrder(.leader) {
            let (shard, group, _) = core.cluster.shardMap.locate(item.slot)
            SharedBytes.lend(bytes) { bytes in
                if until <= now {
                    origin.fail(core.leaders.unservedError(of: group))
                } else if core.cluster.routesByPlacement, parking.hasQueue(shard) {
                    parking.hold(bytes, item: item, origin: origin)
                } else if hasDestination(item, in: group) {
                    route(bytes, item: item, origin: origin, isRetry: true)
                } else if !parking.park(bytes, item: item, origin: origin, for: .leader, until: until) {
                    origin.fail(core.leaders.noLeaderError(of: group))
                }
            }
        }
        core.turnEnd.ask()
    }

    /// Whether a request that waits for a leader can be routed now.
    private func hasDestination(_ item: RequestBatch.Item, in group: GroupID) -> Bool {
        if item.isForwarded { return true }
        if core.cluster.isBelowFloor { return false }
        if core.leaders.reachableLeader(of: group) != nil { return true }
        return item.consistency == .stale && !item.isWrite && core.leaders.staleSource(of: group, isRetry: true) != nil
    }

    /// Whether the local leader cannot serve one of its group's shards, because the shard is moving.
    ///
    /// The result is false if the map and the tablets disagree about a split. The leader then accepts all writes, so
    /// that joined writes stay together. This is safe, because such a leader is either paused for the split, or deposed
    /// and unable to commit.
    func isHeld(_ shard: ShardID, _ epoch: Epoch, _ group: GroupID) -> Bool {
        core.groups.mayHaveMovingShards && core.groups.shardMachine(of: group)?.serves(shard, epoch) != true
            && !core.settings.plantedBugs.contains(.writesFrozenShard)
            && core.groups[group].map(core.cluster.knowsRanges) != false
    }

    /// Retries the requests that wait for a shard.
    package func retryHeld() {
        assert(core.home.isCurrentOrIdle)
        guard parking.parkedCount(.shard) > 0 else { return }
        let now = core.clock.monotonicNanoseconds
        for request in parking.takeInOrder(.shard) {
            let shard = core.cluster.shardMap.shard(of: request.item.slot)
            guard request.until > now else {
                request.origin.fail(.shardIsMoving(shard))
                continue
            }
            let owner = core.cluster.shardMap.owner(of: shard)
            request.bytes.withUnsafeBytes { bytes in
                let isHere = core.groups[owner.group]?.isLeader == true
                if parking.hasQueue(shard) || (core.groups[owner.group] == nil && !core.cluster.routesByPlacement)
                    || (isHere && isHeld(shard, owner.epoch, owner.group))
                {
                    parking.hold(bytes, item: request.item, origin: request.origin, until: request.until)
                } else {
                    route(bytes, item: request.item, origin: request.origin, isRetry: true)
                }
            }
        }
    }

    package func reroute(_ bytes: UnsafeRawBufferPointer, item: RequestBatch.Item, origin: Origin) {
        assert(core.home.isCurrentOrIdle)
        if let retirement = core.lifecycle.retirement {
            origin.fail(retirement)
        } else {
            parking.wait(bytes, item: item, origin: origin)
        }
    }

    package func shardMoves(_ bytes: UnsafeRawBufferPointer, item: RequestBatch.Item, origin: Origin) {
        assert(core.home.isCurrentOrIdle)
        if let retirement = core.lifecycle.retirement { return origin.fail(retirement) }
        core.groups.mayHaveMovingShards = true
        parking.hold(bytes, item: item, origin: origin)
    }

    // MARK: Forwarding

    /// Puts the requests that were forwarded in this turn into the outbox.
    package func sendForwarded() {
        assert(core.home.isCurrentOrIdle)
        let filled = proxies.takeFilled(core.leaders.leader(of:)) {
            core.messages.wantsKeyEvents && core.understandsWriters($0)
        }
        for (node, requests) in filled { core.outbox.add(.requests(requests), to: node) }
    }

    /// Holds back a client's new writes until the group has answered or sent back every write already forwarded for
    /// that client.
    package func expectRefusals(from group: GroupID) {
        assert(core.home.isCurrentOrIdle)
        sendForwarded()
        proxies.expectRefusals(from: group)
    }

    /// Delivers a leader's replies to the waiting clients.
    package func receive(_ replies: ProxiedReplies, from node: NodeID) {
        assert(core.home.isCurrentOrIdle)
        guard !replies.payload.isEmpty else {
            return proxies.noteSignOfLife(replies.id, until: newDeadline)
        }
        var refuser: (node: NodeID, group: GroupID)?
        let parkedBefore = parking.parkedCount(.leader) + parking.parkedCount(.shard)
        do {
            try replies.payload.withUnsafeBufferPointer { (bytes) throws(DecodingError) in
                try ProxyFormat.decodeReplies(UnsafeRawBufferPointer(bytes)) { position, reply, readAt in
                    answered(replies.id, position, reply, readAt: readAt, from: node)
                }
            }
            for (origin, item) in proxies.takeReturned(replies.id) {
                proxies.bytes(replies.id, item).withUnsafeBytes { parking.wait($0, item: item, origin: origin) }
            }
            if core.cluster.routesByPlacement, parking.parkedCount(.leader) + parking.parkedCount(.shard) > parkedBefore
            {
                refuser = proxies.destination(of: replies.id)
            }
            proxies.forgetIfDone(replies.id)
        } catch {
            core.log.warning("cannot decode the replies to forwarded requests", metadata: ["error": "\(error)"])
            failProxied(replies.id, because: "the leader's answer could not be read")
        }
        guard let refuser else { return releaseFollowing() }
        expectRefusals(from: refuser.group)
        releaseFollowing()
        // If the new leader is already known, the returned requests need not wait for a tick.
        if let leader = core.leaders.reachableLeader(of: refuser.group), leader != refuser.node { retryWaiting() }
    }

    private func answered(
        _ id: UInt64,
        _ position: UInt64,
        _ reply: borrowing Reply,
        readAt: ReadPosition?,
        from node: NodeID
    ) {
        if let bytes = ForwardedReplies.refusedBytes(in: reply), let memory {
            proxies.extend(id, until: newDeadline)
            guard let (origin, item) = proxies.answer(id, position) else { return }
            return memory.read(proxies.bytes(id, item), item, replyBytes: bytes, for: origin.sink, origin.tag, at: self)
        }
        if reply.error?.code == .notLeader || reply.error?.code == .unavailable {
            // Only the target has the rest of an answer.
            if proxies.operation(id, position) == .readOn, let (origin, item) = proxies.answer(id, position) {
                return origin.fail(PartReader.lost(proxies.bytes(id, item).withUnsafeBytes(Self.cursor)))
            }
            // The target node executed nothing, because it is stopping or is no longer the leader. Even a write is
            // therefore safe to retry.
            return proxies.noteReturned(id, position)
        }
        guard let (origin, item) = proxies.answer(id, position) else {
            if let message = LongForwarding.announced(in: reply) { remoteAnswers.decline(message, from: node) }
            return
        }
        if let message = LongForwarding.announced(in: reply) {
            let request = item.isWrite ? [] : proxies.bytes(id, item)
            LongForwarding(self).fetchReply(
                message,
                from: node,
                to: request,
                item: item,
                origin: origin,
                readAt: readAt
            )
        } else if reply.error?.code == .tooLarge && item.operation == .get
            || reply.error?.code == .unknownOutcome && !item.isWrite
                && core.clock.monotonicNanoseconds < origin.deadline
        {
            // Retry in two cases: a GET whose reply was too large to send with the rest of its batch, and a read that
            // the leader treated as a write.
            assert(!item.isWrite, "invariant 6")
            proxies.bytes(id, item).withUnsafeBytes { route($0, item: item, origin: origin, isRetry: true) }
            core.turnEnd.ask()
        } else if reply.error?.code == .moving {
            proxies.bytes(id, item).withUnsafeBytes { parking.hold($0, item: item, origin: origin) }
        } else if reply.outcome != .found, reply.integer != 0,
            let handle = remoteAnswers.adopt(reply, to: item, from: node)
        {
            reply.lend(with: handle) { deliver($0, readAt: readAt, to: origin, for: item, of: id) }
            core.turnEnd.ask()
        } else {
            deliver(reply, readAt: readAt, to: origin, for: item, of: id)
        }
    }

    @inline(__always)
    private func deliver(
        _ reply: borrowing Reply,
        readAt: ReadPosition?,
        to origin: Origin,
        for item: RequestBatch.Item,
        of id: UInt64
    ) {
        if let bytes = reply.value?.count, bytes >= ReplyBudget.chargedBytesMin, !item.isWrite, let memory {
            let isAdmitted = proxies.bytes(id, item).withUnsafeBytes {
                memory.admitsReply(of: bytes, to: $0, item, origin, at: self)
            }
            if isAdmitted { origin.complete(reply, readAt: readAt) }
        } else if item.isWrite {
            origin.complete(reply)
        } else {
            origin.complete(reply, readAt: readAt)
        }
    }

    /// Ends the requests that were forwarded to a disconnected node.
    ///
    /// Reads are retried. Writes fail with an unknown outcome, because they may have been applied.
    package func failProxies(to node: NodeID) {
        assert(core.home.isCurrentOrIdle)
        for id in proxies.sent(to: node) { failProxied(id, because: "the connection to node \(node) was lost") }
        releaseFollowing()
        retryWaiting()
    }

    /// Gives up on a batch: retries its unanswered reads, and fails its unanswered writes.
    private func failProxied(_ id: UInt64, because reason: String) {
        guard let batch = proxies.remove(id), !failPositions(batch) else { return }
        batch.requests.bytes.withUnsafeBytes { bytes in
            for (item, origin) in zip(batch.requests.items, batch.origins) {
                guard let origin else { continue }
                if item.isWrite {
                    origin.fail(
                        ServiceError(
                            .unknownOutcome,
                            "\(reason); the write may or may not have been applied: read the key before retrying"
                        )
                    )
                } else {
                    let start = Int(item.offset)
                    parking.wait(
                        UnsafeRawBufferPointer(rebasing: bytes[start..<(start + Int(item.length))]),
                        item: item,
                        origin: origin
                    )
                }
            }
        }
    }

    /// If the batch consists of SCAN cursor lookups, fails them and returns true; otherwise returns false.
    ///
    /// Such lookups cannot be retried elsewhere, because only the node that issued a cursor knows it.
    private func failPositions(_ batch: OutgoingProxies.Batch) -> Bool {
        guard batch.group == .scanPositions else { return false }
        for origin in batch.origins {
            origin?.fail(
                ServiceError(.unavailable, "node \(batch.target), which issued the cursor, does not answer; retry")
            )
        }
        return true
    }

    /// Queues requests for a retry after the transport has refused to send them.
    ///
    /// Retrying is safe, because none of the requests was delivered.
    package func takeBack(_ requests: ProxiedRequests) {
        assert(core.home.isCurrentOrIdle)
        guard let batch = proxies.remove(requests.id), !failPositions(batch) else { return }
        batch.requests.bytes.withUnsafeBytes { bytes in
            for (item, origin) in zip(batch.requests.items, batch.origins) {
                guard let origin else { continue }
                let start = Int(item.offset)
                parking.wait(
                    UnsafeRawBufferPointer(rebasing: bytes[start..<(start + Int(item.length))]),
                    item: item,
                    origin: origin
                )
            }
        }
    }

    /// The number of forwarded requests without an answer.
    package var forwardedCount: Int { proxies.count }

    /// Sends a SCAN cursor lookup to the given node.
    ///
    /// The lookup is never rerouted to another node.
    func forwardLookup(_ request: RoutedRequest, origin: Origin, to target: NodeID) {
        proxies.add(request, origin: origin, target: target, group: .scanPositions, joinsPrevious: false)
    }

    /// Records leader changes, so that new writes cannot overtake writes still pending at the former leaders.
    package func noteNewLeaders(of changed: [GroupID]) {
        assert(core.home.isCurrentOrIdle)
        if core.cluster.routesByPlacement { sendForwarded() }
        for group in changed { proxies.leaderChanged(of: group, to: core.leaders.leader(of: group)) }
    }
}
