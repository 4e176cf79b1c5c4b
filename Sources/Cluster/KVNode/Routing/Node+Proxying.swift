import KVBase
import KVReplication
import KVRequests
import KVTransport

// Requests between nodes: what this node sends on to a leader, and what others send here because this node leads.

extension Node {
    /// Serves requests that another node sent here.
    func serve(_ requests: ProxiedRequests, from node: NodeID) {
        let proxy = IncomingProxy(requests.id, group: requests.group, from: node, outbox: outbox, turnEnd: turnEnd) {
            [unowned self] in repliesReady.append($0)
        }
        proxy.backlog = memory?.forwarded
        proxy.longForwarding = LongForwarding(self)
        var batch = RequestBatch()
        do {
            try requests.payload.withUnsafeBufferPointer { (bytes) throws(DecodingError) in
                try ProxyFormat.decodeRequests(UnsafeRawBufferPointer(bytes), into: &batch)
            }
        } catch {
            // The sender's own bytes are wrong, and it hears of it by its deadline.
            log.error("cannot decode forwarded requests", metadata: ["peer": "\(node)", "error": "\(error)"])
            return
        }
        if requests.group == .scanPositions {
            serveScanPositions(batch, to: proxy)
            turnEnd.ask()
            return
        }
        // The sender may not know yet that there are further groups.
        if let undivided = withoutDivided(batch, to: proxy) { batch = undivided }
        if batch.joins { countMultiSlotRequests(in: batch.items) }
        serve(batch, for: proxy)
        turnEnd.ask()
    }

    private func serve(_ batch: borrowing RequestBatch, for proxy: IncomingProxy) {
        let deadline = clock.monotonicNanoseconds + settings.group.requestTimeoutNanoseconds
        let (items, isPlaced) = (batch.items, remote.isPlaced)
        let first = remote.takeArrivals(items.count)
        let leading = groups[proxy.group].flatMap { $0.isLeader && !isStopping ? $0 : nil }
        let isCalm = !moving.isBusy && parked.count(.leader) == 0 && parked.count(.shard) == 0
        batch.bytes.withUnsafeBytes { bytes in
            for (arrival, var item) in zip(first..., items) {
                item.isForwarded = isPlaced
                let origin = Origin(sink: proxy, tag: item.tag, deadline: deadline, arrival: arrival)
                let start = Int(item.offset)
                let view = UnsafeRawBufferPointer(rebasing: bytes[start..<(start + Int(item.length))])
                let shard = shardMap.shard(of: item.slot)
                let owner = shardMap.owner(of: shard)
                let group = owner.group == proxy.group ? leading : nil
                if isPlaced, group == nil || !isCalm || item.consistency == .stale {
                    route(view, item: item, origin: origin)
                } else if let group, !isHeld(shard, owner.epoch, group.id) {
                    let request = RoutedRequest(bytes: view, item: item, shard: shard, epoch: owner.epoch)
                    group.submit(request, origin: origin)
                } else {
                    origin.fail(group == nil ? notLeaderError(of: proxy.group) : movingError(shard))
                }
            }
        }
    }

    func notLeaderError(of group: GroupID) -> ServiceError {
        ServiceError(.notLeader, "node \(settings.node) is not the leader", leader: leader(of: group))
    }

    /// Puts the requests that were forwarded in this turn into the outbox.
    func sendForwarded() {
        for (node, requests) in proxies.takeFilled(leader(of:)) { outbox.add(.requests(requests), to: node) }
    }

    /// Makes each client's further writes wait until a group has answered or returned those that are on their way to it.
    func expectRefusals(from group: GroupID) {
        sendForwarded()
        proxies.expectRefusals(from: group)
    }

    /// Hands the answers of a leader to those who wait for them.
    func receive(_ replies: ProxiedReplies) {
        var refuser: (node: NodeID, group: GroupID)?
        let parkedCount = parked.count(.leader) + parked.count(.shard)
        do {
            try replies.payload.withUnsafeBufferPointer { (bytes) throws(DecodingError) in
                try ProxyFormat.decodeReplies(UnsafeRawBufferPointer(bytes)) { position, reply in
                    answered(replies.id, position, reply)
                }
            }
            for (origin, item) in proxies.takeReturned(replies.id) {
                proxies.bytes(replies.id, item).withUnsafeBytes { wait($0, item: item, origin: origin) }
            }
            if remote.isPlaced, parked.count(.leader) + parked.count(.shard) > parkedCount {
                refuser = proxies.destination(of: replies.id)
            }
            proxies.forgetIfDone(replies.id)
        } catch {
            log.warning("cannot decode the replies to forwarded requests", metadata: ["error": "\(error)"])
            failProxied(replies.id, because: "the leader's answer could not be read")
        }
        guard let refuser else { return releaseFollowing() }
        expectRefusals(from: refuser.group)
        releaseFollowing()
        // If the new leader is already known, the returned requests need not wait for a tick.
        if let leader = reachableLeader(of: refuser.group), leader != refuser.node { retryWaiting() }
    }

    private func answered(_ id: UInt64, _ position: UInt64, _ reply: borrowing Reply) {
        if let bytes = ForwardedReplies.refusedBytes(in: reply), let memory {
            proxies.extend(id, until: clock.monotonicNanoseconds + settings.group.requestTimeoutNanoseconds)
            guard let (origin, item) = proxies.answer(id, position) else { return }
            return memory.read(proxies.bytes(id, item), item, replyBytes: bytes, for: origin.sink, origin.tag, at: self)
        }
        if reply.error?.code == .notLeader || reply.error?.code == .unavailable {
            // Refused before anything was done, as it leads no more or is about to stop: safe to try again, writes too.
            return proxies.noteReturned(id, position)
        }
        guard let (origin, item) = proxies.answer(id, position) else { return }
        if let message = LongForwarding.announced(in: reply), let leader = proxies.destination(of: id)?.node {
            let request = item.isWrite ? [] : proxies.bytes(id, item)
            LongForwarding(self).fetchReply(message, from: leader, to: request, item: item, origin: origin)
        } else if reply.error?.code == .tooLarge && item.operation == .get
            || reply.error?.code == .unknownOutcome && !item.isWrite && clock.monotonicNanoseconds < origin.deadline
        {
            // The answers to all that was sent together were too long for one message: the rest is asked for again. So is a view whose leader
            // took it for a write.
            proxies.bytes(id, item).withUnsafeBytes { route($0, item: item, origin: origin, isRetry: true) }
            turnEnd.ask()
        } else if reply.error?.code == .moving {
            proxies.bytes(id, item).withUnsafeBytes { hold($0, item: item, origin: origin) }
        } else if let bytes = reply.value?.count, bytes >= ReplyBudget.chargedBytesMin, !item.isWrite, let memory {
            let isAdmitted = proxies.bytes(id, item).withUnsafeBytes {
                memory.admitsReply(of: bytes, to: $0, item, origin, at: self)
            }
            if isAdmitted { origin.complete(reply) }
        } else {
            origin.complete(reply)
        }
    }

    /// Ends what was sent to a node that went away.
    ///
    /// A write may have been done there: its outcome is unknown. A read is tried again.
    func failProxies(to node: NodeID) {
        for id in proxies.sent(to: node) { failProxied(id, because: "the connection to node \(node) was lost") }
        releaseFollowing()
        retryWaiting()
    }

    /// Ends one batch that gets no (further) answer.
    func failProxied(_ id: UInt64, because reason: String) {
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
                    wait(
                        UnsafeRawBufferPointer(rebasing: bytes[start..<(start + Int(item.length))]),
                        item: item,
                        origin: origin
                    )
                }
            }
        }
    }

    /// Ends questions for places of scans, which only the asked node can answer; returns whether these were such.
    private func failPositions(_ batch: OutgoingProxies.Batch) -> Bool {
        guard batch.group == .scanPositions else { return false }
        for origin in batch.origins {
            origin?.fail(
                ServiceError(.unavailable, "node \(batch.target), which issued the cursor, does not answer; retry")
            )
        }
        return true
    }

    /// Takes back what the transport did not take: nothing was delivered, so everything may be tried again.
    func takeBack(_ requests: ProxiedRequests) {
        guard let batch = proxies.remove(requests.id), !failPositions(batch) else { return }
        batch.requests.bytes.withUnsafeBytes { bytes in
            for (item, origin) in zip(batch.requests.items, batch.origins) {
                guard let origin else { continue }
                let start = Int(item.offset)
                wait(
                    UnsafeRawBufferPointer(rebasing: bytes[start..<(start + Int(item.length))]),
                    item: item,
                    origin: origin
                )
            }
        }
    }
}
