package import KVBase
import KVEnvironment
package import KVNodeCore
import KVReplication
import KVRequests
package import KVTransport
import Logging

/// Serves the requests that other nodes forward to this one.
///
/// SENDABLE: touched on the home scheduler only.
package final class ProxyServer: @unchecked Sendable {
    private let core: NodeCore
    private let memory: MemoryGate?
    private let parking: RequestParking
    private let router: Router
    private let cursors: ScanCursors
    private let writes: ForwardedWrites

    private var repliesReady: [IncomingProxy] = []
    private var refusals: [NodeID: UnreadRefusals] = [:]
    /// The peers that need a probe, but whose refusals still wait behind large replies.
    private var unprobed: Set<NodeID> = []

    init(_ core: NodeCore, _ memory: MemoryGate?, _ parking: RequestParking, _ router: Router, _ cursors: ScanCursors) {
        self.core = core
        self.memory = memory
        self.parking = parking
        self.router = router
        self.cursors = cursors
        writes = ForwardedWrites(core)
    }

    package func serve(_ requests: ProxiedRequests, from node: NodeID) {
        assert(core.home.isCurrentOrIdle)
        // A pending request can outlive the node, so its proxy retains this server. That forms a cycle through
        // `repliesReady`, which `sendReadyReplies` breaks.
        let proxy = IncomingProxy(
            requests.id,
            group: requests.group,
            from: node,
            outbox: core.outbox,
            turnEnd: core.turnEnd
        ) {
            [self] in repliesReady.append($0)
        }
        proxy.backlog = memory?.forwarded
        proxy.longForwarding = LongForwarding(router)
        var batch = RequestBatch()
        do {
            proxy.connections = try requests.payload.withUnsafeBufferPointer { (bytes) throws(DecodingError) in
                try ProxyFormat.decodeRequests(UnsafeRawBufferPointer(bytes), into: &batch)
            }
        } catch {
            // No reply is possible without the requests' tags, so the sender will time out.
            core.log.error("cannot decode forwarded requests", metadata: ["peer": "\(node)", "error": "\(error)"])
            return
        }
        (proxy.items, proxy.pushedBytesMax) = (batch.items, core.host.answers.limits.pushedReplyBytesMax)
        if requests.group == .scanPositions {
            // The answer to a probe must follow the writes that were forwarded before it, and precede all later ones.
            router.sendForwarded()
            cursors.serveScanPositions(batch, to: proxy)
            proxy.sendReplies()
            core.turnEnd.ask()
            return
        }
        // An older node may answer a probe after a client's reaction to the error, and that write must run.
        if core.understandsWriters(node) {
            let unread = refusals[node] ?? addRefusals(of: node)
            (proxy.refusals, proxy.firstArrival) = ((unread, unread.oldest), router.takeArrivals(batch.items.count))
        }
        if batch.joins { router.countMultiSlotRequests(in: batch.items) }
        // The writes that have waited get any free room first.
        if !writes.isEmpty { advanceAnswers() }
        if let admitted = writes.admit(batch, for: proxy) { batch = admitted }
        serve(batch, for: proxy)
        core.turnEnd.ask()
    }

    package func serve(longRequest payload: [UInt8], from node: NodeID, reply: @escaping CallCompletion) throws {
        assert(core.home.isCurrentOrIdle)
        // A long request names no connection, so it could overtake a delayed write of its own.
        try LongForwarding(router).serve(payload, from: node, isBehind: writes.holdsWrites(of: node), reply: reply)
    }

    /// Closes the answers that have been released, and starts the fetches and writes that have waited for room.
    package func advanceAnswers() {
        assert(core.home.isCurrentOrIdle)
        if !core.host.answers.isIdle { router.remoteAnswers.advance() }
        guard !writes.isEmpty else { return }
        for (batch, proxy) in writes.takeAdmitted() { serve(batch, for: proxy) }
    }

    package func peerDisconnected(_ node: NodeID) {
        assert(core.home.isCurrentOrIdle)
        writes.forget(node)
        refusals[node] = nil
        core.host.answers.peerDisconnected(node)
    }

    private func serve(_ batch: borrowing RequestBatch, for proxy: IncomingProxy) {
        let deadline = core.requestDeadline
        let (items, isPlaced, slots) = (batch.items, core.cluster.routesByPlacement, core.cluster.slots)
        let first = router.takeArrivals(items.count)
        let leading = core.groups[proxy.group].flatMap { $0.isLeader && !core.lifecycle.isStopping ? $0 : nil }
        let isCalm =
            !core.groups.mayHaveMovingShards && parking.parkedCount(.leader) == 0 && parking.parkedCount(.shard) == 0
        batch.bytes.withUnsafeBytes { bytes in
            for (arrival, var item) in zip(first..., items) {
                item.isForwarded = isPlaced
                let origin = Origin(sink: proxy, tag: item.tag, deadline: deadline, arrival: arrival)
                let start = Int(item.offset)
                let view = UnsafeRawBufferPointer(rebasing: bytes[start..<(start + Int(item.length))])
                let (request, owner) = slots.address(view, item)
                let group = owner == proxy.group ? leading : nil
                if item.operation == .readOn || isPlaced && (group == nil || !isCalm || item.consistency == .stale) {
                    router.route(view, item: item, origin: origin)
                } else if let group, !router.isHeld(request.shard, request.epoch, group.id) {
                    group.servedCost &+= router.slotLoad.count(item)
                    group.submit(request, origin: origin)
                } else {
                    origin.fail(
                        group == nil ? core.leaders.notLeaderError(of: proxy.group) : .shardIsMoving(request.shard)
                    )
                }
            }
        }
    }

    /// Puts the replies of this turn into the outbox.
    package func sendReadyReplies() {
        assert(core.home.isCurrentOrIdle)
        let ready = repliesReady
        repliesReady.removeAll(keepingCapacity: true)
        for proxy in ready {
            proxy.sendReplies()
            if proxy.refusals?.all.current.isEmpty == false { unprobed.insert(proxy.from) }
        }
        if !unprobed.isEmpty { probe() }
    }

    private func addRefusals(of node: NodeID) -> UnreadRefusals {
        let unread = UnreadRefusals()
        refusals[node] = unread
        return unread
    }

    /// Sends a probe behind the refusals that have left.
    @inline(never)
    private func probe() {
        for node in unprobed.ordered() where memory?.forwarded.hasUnsent(for: node) != true {
            unprobed.remove(node)
            guard let sink = refusals[node]?.endTurn() else { continue }
            cursors.ask(node, forCursor: ScanCursors.probeCursor, sink: sink)
        }
        router.sendForwarded()
    }
}
