import KVBase
import KVReplication
import KVRequests
import KVTransport

/// The requests that this node has forwarded and that have no answer yet.
struct OutgoingProxies {
    /// A class, so that adding or answering a request copies none of its arrays.
    final class Batch {
        let target: NodeID
        let group: GroupID
        var requests = RequestBatch()
        var origins: [Origin?] = []
        var open = 0
        var deadline: UInt64
        /// Whether the target may refuse the batch's writes although it still leads the group.
        var mayBeRefused = false
        /// The positions of requests that the target returned unexecuted; they still count as unanswered.
        var returned: Set<Int> = []

        fileprivate init(target: NodeID, group: GroupID, deadline: UInt64) {
            (self.target, self.group, self.deadline) = (target, group, deadline)
        }

        fileprivate func payload(namingWriters: Bool) -> [UInt8] {
            var (payload, last) = ([UInt8](), UInt32(0))
            payload.reserveCapacity(requests.bytes.count + origins.count * ProxyFormat.overheadBytesMax)
            for (position, item) in requests.items.enumerated() {
                if !item.isWrite, let pipeline = origins[position]?.pipeline {
                    // A read inherits no number, so each one names its own.
                    ProxyFormat.append(item, of: requests, connection: pipeline, to: &payload)
                    last = pipeline
                    continue
                }
                let connection = item.isWrite ? origins[position]?.connection ?? 0 : last
                ProxyFormat.append(
                    item,
                    of: requests,
                    connection: connection == last ? nil : connection,
                    writers: namingWriters && item.isWrite ? origins[position]?.writers : nil,
                    to: &payload
                )
                last = connection
            }
            return payload
        }
    }

    /// The batches being filled in this turn, one for each leader and group.
    private var filling: [Key: Batch] = [:]
    /// The batches that reached the size limit in this turn.
    private var full: [Batch] = []
    private var sent: [UInt64: Batch] = [:]
    /// The id of the most recently sent batch.
    ///
    /// Ids start at a random value, so that a late answer from before a restart cannot match a new batch.
    private var lastID: UInt64

    init(countMax: Int, bytesMax: Int = .max, firstID: UInt64) {
        self.countMax = countMax
        self.bytesMax = bytesMax
        lastID = firstID
    }

    private struct Key: Hashable {
        let target: NodeID
        let group: GroupID
    }

    /// The number of requests that are not yet sent or not yet answered.
    private(set) var count = 0
    /// How many of those join the request before them.
    private var joinedCount = 0
    private let countMax: Int
    /// The total size of the requests in all unsent and unanswered batches.
    private var byteCount = 0
    private let bytesMax: Int
    private var tookLast = true
    private var lastStop: ServiceError?

    /// The unanswered batches whose target no longer leads their group.
    private var outdated: Set<UInt64> = []
    /// The number of writes that each client has in `outdated` batches.
    private var outdatedWrites: [ObjectIdentifier: Int] = [:]
    private var hasCaughtUp = false

    /// Whether there is room for a request; joined requests are all accepted or all refused.
    ///
    /// Eight joined requests count as one, so that the longest MSET or DEL leaves room for other clients.
    mutating func hasRoom(for item: RequestBatch.Item) -> Bool {
        if !item.joinsPrevious { tookLast = count - joinedCount / 8 * 7 < countMax && byteCount < bytesMax }
        return tookLast
    }

    /// Returns the error for a write that an earlier failure has stopped; joined writes share their verdict.
    @inline(__always)
    mutating func stop(_ item: RequestBatch.Item, from origin: Origin) -> ServiceError? {
        guard item.isWrite, lastStop != nil || origin.sink.mayStopWrites else { return nil }
        if !item.joinsPrevious { lastStop = origin.sink.stop(write: origin.tag) }
        return lastStop
    }

    /// Updates `outdated` after a change of leader; `leader` is nil if none is known.
    mutating func leaderChanged(of group: GroupID, to leader: NodeID?) {
        for (id, batch) in sent where batch.group == group {
            if batch.target == leader, !batch.mayBeRefused {
                if outdated.remove(id) != nil { noteOutdated(batch, by: -1) }
            } else if outdated.insert(id).inserted {
                noteOutdated(batch, by: 1)
            }
        }
    }

    /// Marks all unanswered batches for a group as outdated, as if the group's leader had changed.
    mutating func expectRefusals(from group: GroupID) {
        for batch in sent.values where batch.group == group { batch.mayBeRefused = true }
        leaderChanged(of: group, to: nil)
    }

    /// The node and the group that an unanswered batch was sent to.
    func destination(of id: UInt64) -> (node: NodeID, group: GroupID)? { sent[id].map { ($0.target, $0.group) } }

    /// Whether any client has writes under way to a former leader of a group.
    private(set) var hasOutdatedWrites = false

    /// Whether a client has unanswered writes at a former leader, which a new write could overtake.
    func isBehind(_ client: any ReplySink) -> Bool { outdatedWrites[ObjectIdentifier(client)] != nil }

    /// Returns and clears a flag that is set when a client's last pending write at a former leader completes.
    mutating func takeCaughtUp() -> Bool {
        defer { hasCaughtUp = false }
        return hasCaughtUp
    }

    private mutating func noteOutdated(_ batch: Batch, by step: Int) {
        for (origin, item) in zip(batch.origins, batch.requests.items) where item.isWrite {
            if let origin { noteOutdated(origin.sink, by: step) }
        }
    }

    private mutating func noteOutdated(_ client: any ReplySink, by step: Int) {
        let id = ObjectIdentifier(client)
        let left = (outdatedWrites[id] ?? 0) + step
        outdatedWrites[id] = left > 0 ? left : nil
        hasOutdatedWrites = !outdatedWrites.isEmpty
        if left == 0 { hasCaughtUp = true }
    }

    /// Adds a request to the batch that is sent to `target` at the end of the turn.
    mutating func add(_ request: RoutedRequest, origin: Origin, target: NodeID, group: GroupID, joinsPrevious: Bool) {
        let key = Key(target: target, group: group)
        let batch: Batch
        if let last = filling[key], !isFull(last, adding: request.bytes.count, joinsPrevious: joinsPrevious) {
            batch = last
        } else {
            batch = Batch(target: target, group: group, deadline: origin.deadline)
            if let filled = filling.updateValue(batch, forKey: key) { full.append(filled) }
        }
        let isJoined = joinsPrevious && !batch.origins.isEmpty
        if isJoined { joinedCount += 1 }
        byteCount -= batch.requests.bytes.count
        batch.requests.append(
            request.bytes,
            like: request.item,
            tag: UInt64(batch.origins.count),
            joinsPrevious: isJoined
        )
        byteCount += batch.requests.bytes.count
        batch.origins.append(origin)
        batch.open += 1
        count += 1
    }

    /// Whether the batch is too full for another request of this size.
    ///
    /// The result is always false if `joinsPrevious` is set, because the request must stay in the same batch as the
    /// previous request.
    private func isFull(_ batch: Batch, adding bytes: Int, joinsPrevious: Bool) -> Bool {
        let overhead = (batch.origins.count + 1) * ProxyFormat.overheadBytesMax
        return !joinsPrevious
            && !Limit.forwardedMessageBytes.admits(
                batch.requests.bytes.count + bytes + overhead,
                under: messageBytesMax
            )
    }

    /// The size at which a batch is full; a single request, or a set of joined requests, may exceed it.
    private let messageBytesMax = Limit.forwardedMessageBytes.value

    /// Turns the pending batches into messages, and marks the batches as sent.
    ///
    /// The `leader` closure must return a group's current leader. `takesWriters` says whether a node needs and
    /// understands `Writers`.
    mutating func takeFilled(
        _ leader: (GroupID) -> NodeID?,
        takesWriters: (NodeID) -> Bool = { _ in false }
    ) -> [(NodeID, ProxiedRequests)] {
        guard !filling.isEmpty else { return [] }
        let leaving = full + filling.values.sorted { ($0.target, $0.group) < ($1.target, $1.group) }
        filling.removeAll(keepingCapacity: true)
        full = []
        return leaving.map { batch in
            lastID &+= 1
            sent[lastID] = batch
            if batch.target != leader(batch.group), outdated.insert(lastID).inserted { noteOutdated(batch, by: 1) }
            let payload = batch.payload(namingWriters: takesWriters(batch.target))
            return (batch.target, ProxiedRequests(id: lastID, group: batch.group, payload: payload))
        }
    }

    /// Marks a request as answered and returns its origin; nil if it was already answered.
    mutating func answer(_ id: UInt64, _ position: UInt64) -> (origin: Origin, item: RequestBatch.Item)? {
        guard let batch = sent[id], position < UInt64(batch.origins.count),
            let origin = batch.origins[Int(position)].take()
        else { return nil }
        batch.open -= 1
        count -= 1
        let item = batch.requests.items[Int(position)]
        if item.joinsPrevious { joinedCount -= 1 }
        if item.isWrite, outdated.contains(id) { noteOutdated(origin.sink, by: -1) }
        return (origin, item)
    }

    func operation(_ id: UInt64, _ position: UInt64) -> Operation? {
        sent[id]?.requests.items.dropFirst(Int(clamping: position)).first?.operation
    }

    /// Records that the target returned a request without executing it.
    mutating func noteReturned(_ id: UInt64, _ position: UInt64) { sent[id]?.returned.insert(Int(clamping: position)) }

    /// Removes and returns the unexecuted requests that can be resent now, in their original order.
    ///
    /// Joined requests are resent only after the target has answered all of them, which can take several messages.
    mutating func takeReturned(_ id: UInt64) -> [(origin: Origin, item: RequestBatch.Item)] {
        guard let batch = sent[id], !batch.returned.isEmpty else { return [] }
        let openRuns = batch.requests.items.chains { run in
            run.contains { batch.origins[$0] != nil && !batch.returned.contains($0) }
        }
        let ready = batch.returned.subtracting(openRuns.joined())
        batch.returned.subtract(ready)
        return ready.sorted().compactMap { answer(id, UInt64($0)) }
    }

    /// Removes a batch if all its requests are answered.
    mutating func forgetIfDone(_ id: UInt64) {
        guard let batch = sent[id], batch.open == 0 else { return }
        sent[id] = nil
        byteCount -= batch.requests.bytes.count
        outdated.remove(id)
    }

    /// The bytes of one request; empty if its batch was removed.
    func bytes(_ id: UInt64, _ item: RequestBatch.Item) -> [UInt8] {
        guard let batch = sent[id] else { return [] }
        return Array(batch.requests.bytes[Int(item.offset)..<Int(item.offset + item.length)])
    }

    mutating func remove(_ id: UInt64) -> Batch? {
        guard let batch = sent.removeValue(forKey: id) else { return nil }
        if outdated.remove(id) != nil { noteOutdated(batch, by: -1) }
        count -= batch.open
        joinedCount -= zip(batch.origins, batch.requests.items).count { $0 != nil && $1.joinsPrevious }
        byteCount -= batch.requests.bytes.count
        return batch
    }

    /// The batches that a node has not answered.
    func sent(to node: NodeID) -> [UInt64] {
        sent.filter { $0.value.target == node }.keys.sorted()
    }

    /// Gives more time to a batch whose leader is still working through large reads.
    mutating func extend(_ id: UInt64, until deadline: UInt64) { sent[id]?.deadline = deadline }

    /// Gives more time to a batch after a sign of life, and passes the sign on if its requests were forwarded here.
    mutating func noteSignOfLife(_ id: UInt64, until deadline: UInt64) {
        extend(id, until: deadline)
        // A request that is sent back after a long wait needs time to reach the next leader.
        let origins = (sent[id]?.origins ?? []).map { origin in
            origin.map { Origin(sink: $0.sink, tag: $0.tag, deadline: deadline, arrival: $0.arrival) }
        }
        sent[id]?.origins = origins
        for origin in origins { origin?.sendSignOfLife() }
    }

    /// Whether the counters agree with the batches.
    var isConsistent: Bool {
        let all = Array(sent.values) + Array(filling.values) + full
        var behind: [ObjectIdentifier: Int] = [:]
        for batch in outdated.compactMap({ sent[$0] }) {
            for case (let origin?, let item) in zip(batch.origins, batch.requests.items) where item.isWrite {
                behind[ObjectIdentifier(origin.sink), default: 0] += 1
            }
        }
        return count == all.reduce(0) { $0 + $1.open } && byteCount == all.reduce(0) { $0 + $1.requests.bytes.count }
            && behind == outdatedWrites && outdated.allSatisfy { sent[$0] != nil }
    }

    /// The batches whose time is up.
    func expired(at now: UInt64) -> [UInt64] {
        sent.filter { $0.value.deadline <= now }.keys.sorted()
    }
}

extension GroupID {
    /// A reserved group id; requests sent to it look up a scan cursor on the receiving node.
    static let scanPositions = GroupID(UInt32.max)
}
