import KVBase
import KVReplication
import KVRequests
import KVTransport

/// Requests that this node sent on to a leader and has no answer to yet.
struct OutgoingProxies {
    struct Batch {
        let target: NodeID
        let group: GroupID
        var requests: RequestBatch
        var origins: [Origin?]
        var open: Int
        var deadline: UInt64
        /// Whether its writes may come back although the target still leads the group.
        var mayBeRefused = false
        /// The positions of the requests that came back undone, and that still count as unanswered.
        var returned: Set<Int> = []
    }

    /// Being filled in this turn, one for each leader and group.
    private var filling: [Key: Batch] = [:]
    /// Filled to the brim in this turn.
    private var full: [Batch] = []
    private var sent: [UInt64: Batch] = [:]
    /// Begins at random and grows, so that an answer to a request from before a restart is never taken for another's.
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

    /// How many requests wait for an answer or to be sent.
    private(set) var count = 0
    private let countMax: Int
    /// The size of the requests in all batches that are kept.
    private var byteCount = 0
    private let bytesMax: Int
    private var tookLast = true

    /// Batches under way to a node that leads their group no more.
    private var outdated: Set<UInt64> = []
    /// How many writes each client has in those.
    private var outdatedWrites: [ObjectIdentifier: Int] = [:]
    private var hasCaughtUp = false

    /// Whether there is room for a request; what joins the one before shares its fate: all of them or none.
    mutating func hasRoom(for item: RequestBatch.Item) -> Bool {
        if !item.joinsPrevious { tookLast = count < countMax && byteCount < bytesMax }
        return tookLast
    }

    /// Another node leads a group from now on, or nobody that is known.
    mutating func leaderChanged(of group: GroupID, to leader: NodeID?) {
        for (id, batch) in sent where batch.group == group {
            if batch.target == leader, !batch.mayBeRefused {
                if outdated.remove(id) != nil { noteOutdated(batch, by: -1) }
            } else if outdated.insert(id).inserted {
                noteOutdated(batch, by: 1)
            }
        }
    }

    /// Treats all unanswered batches for a group like those to a former leader.
    mutating func expectRefusals(from group: GroupID) {
        for (id, batch) in sent where batch.group == group { sent[id]?.mayBeRefused = true }
        leaderChanged(of: group, to: nil)
    }

    /// The node and the group that an unanswered batch was sent to.
    func destination(of id: UInt64) -> (node: NodeID, group: GroupID)? { sent[id].map { ($0.target, $0.group) } }

    /// Whether any client has writes under way to a former leader of a group.
    private(set) var hasOutdatedWrites = false

    /// Whether this client has, so that a further one would overtake them.
    func isBehind(_ client: any ReplySink) -> Bool { outdatedWrites[ObjectIdentifier(client)] != nil }

    /// Whether, since this was asked last, a client has no such writes any more.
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

    /// Adds a request to what goes to `target` at the end of the turn.
    mutating func add(_ request: RoutedRequest, origin: Origin, target: NodeID, group: GroupID, joinsPrevious: Bool) {
        let key = Key(target: target, group: group)
        if let batch = filling[key], isFull(batch, adding: request.bytes.count, joinsPrevious: joinsPrevious) {
            full.append(batch)
            filling[key] = nil
        }
        var batch =
            filling.removeValue(forKey: key)
            ?? Batch(
                target: target,
                group: group,
                requests: RequestBatch(),
                origins: [],
                open: 0,
                deadline: origin.deadline
            )
        byteCount -= batch.requests.bytes.count
        batch.requests.append(
            request.bytes,
            like: request.item,
            tag: UInt64(batch.origins.count),
            joinsPrevious: joinsPrevious && !batch.origins.isEmpty
        )
        byteCount += batch.requests.bytes.count
        batch.origins.append(origin)
        batch.open += 1
        filling[key] = batch
        count += 1
    }

    /// Whether this many bytes more would outgrow a message; the one before may be joined whatever its size.
    private func isFull(_ batch: Batch, adding bytes: Int, joinsPrevious: Bool) -> Bool {
        let overhead = (batch.origins.count + 1) * ProxyFormat.overheadBytesMax
        return !joinsPrevious && batch.requests.bytes.count + bytes + overhead > Self.messageBytesMax
    }

    /// Where a message of requests is full, beyond its first request, in bytes.
    private static let messageBytesMax = 1 << 20

    /// Takes what was filled, as messages to send; `leader` says who leads a group by now.
    mutating func takeFilled(_ leader: (GroupID) -> NodeID?) -> [(NodeID, ProxiedRequests)] {
        guard !filling.isEmpty else { return [] }
        let leaving = full + filling.values.sorted { ($0.target, $0.group) < ($1.target, $1.group) }
        filling.removeAll(keepingCapacity: true)
        full = []
        return leaving.map { batch in
            lastID &+= 1
            sent[lastID] = batch
            if batch.target != leader(batch.group), outdated.insert(lastID).inserted { noteOutdated(batch, by: 1) }
            var payload: [UInt8] = []
            payload.reserveCapacity(
                batch.requests.bytes.count + batch.origins.count * ProxyFormat.overheadBytesMax
            )
            for item in batch.requests.items { ProxyFormat.append(item, of: batch.requests, to: &payload) }
            return (batch.target, ProxiedRequests(id: lastID, group: batch.group, payload: payload))
        }
    }

    /// Takes the origin of one request of a batch; nil where it was answered before.
    mutating func answer(_ id: UInt64, _ position: UInt64) -> (origin: Origin, item: RequestBatch.Item)? {
        guard let index = sent.index(forKey: id), position < UInt64(sent.values[index].origins.count),
            let origin = sent.values[index].origins[Int(position)]
        else { return nil }
        sent.values[index].origins[Int(position)] = nil
        sent.values[index].open -= 1
        count -= 1
        let item = sent.values[index].requests.items[Int(position)]
        if item.isWrite, outdated.contains(id) { noteOutdated(origin.sink, by: -1) }
        return (origin, item)
    }

    /// Notes that the target has done nothing with a request.
    mutating func noteReturned(_ id: UInt64, _ position: UInt64) { sent[id]?.returned.insert(Int(clamping: position)) }

    /// Takes the returned requests that may be sent again, in their order.
    ///
    /// The answers to joined requests can fill several messages. None is sent again before all are answered.
    mutating func takeReturned(_ id: UInt64) -> [(origin: Origin, item: RequestBatch.Item)] {
        guard sent[id]?.returned.isEmpty == false, let batch = sent[id] else { return [] }
        let openRuns = batch.requests.items.chains { run in
            run.contains { batch.origins[$0] != nil && !batch.returned.contains($0) }
        }
        let ready = batch.returned.subtracting(openRuns.joined())
        sent[id]?.returned.subtract(ready)
        return ready.sorted().compactMap { answer(id, UInt64($0)) }
    }

    /// Forgets a batch where all of it is answered.
    mutating func forgetIfDone(_ id: UInt64) {
        guard let batch = sent[id], batch.open == 0 else { return }
        sent[id] = nil
        byteCount -= batch.requests.bytes.count
        outdated.remove(id)
    }

    /// The bytes of one request of a batch that is not forgotten.
    func bytes(_ id: UInt64, _ item: RequestBatch.Item) -> [UInt8] {
        guard let batch = sent[id] else { return [] }
        return Array(batch.requests.bytes[Int(item.offset)..<Int(item.offset + item.length)])
    }

    /// Takes out a whole batch.
    mutating func remove(_ id: UInt64) -> Batch? {
        guard let batch = sent.removeValue(forKey: id) else { return nil }
        if outdated.remove(id) != nil { noteOutdated(batch, by: -1) }
        count -= batch.open
        byteCount -= batch.requests.bytes.count
        return batch
    }

    /// The batches that a node has not answered.
    func sent(to node: NodeID) -> [UInt64] {
        sent.filter { $0.value.target == node }.keys.sorted()
    }

    /// Gives more time to a batch whose leader is still working through large reads.
    mutating func extend(_ id: UInt64, until deadline: UInt64) { sent[id]?.deadline = deadline }

    /// The batches whose time is up.
    func expired(at now: UInt64) -> [UInt64] {
        sent.filter { $0.value.deadline <= now }.keys.sorted()
    }
}
