import DequeModule
import KVBase
import KVReplication
import KVRequests

/// Requests that cannot be served yet, in one bounded queue for each cause.
package struct ParkedRequests {
    package enum Cause: CaseIterable {
        /// The request waits until this node can reach a leader.
        case leader
        /// The request waits for its shard to finish moving.
        case shard
    }

    private var forLeader: WaitingRequests
    private var forShard: WaitingRequests
    private var heldShards: Set<ShardID> = []
    private var awaitedGroups: Set<GroupID> = []

    /// Creates empty queues, each of which stops accepting requests once it reaches either limit.
    init(countMax: Int, bytesMax: Int) {
        forLeader = WaitingRequests(countMax: countMax, bytesMax: bytesMax)
        forShard = WaitingRequests(countMax: countMax, bytesMax: bytesMax)
    }

    @inline(__always)
    func count(_ cause: Cause) -> Int {
        switch cause {
        case .leader: forLeader.count
        case .shard: forShard.count
        }
    }

    /// Whether any writes are waiting for this shard.
    ///
    /// If so, later requests must queue behind them.
    func holds(_ shard: ShardID) -> Bool { heldShards.contains(shard) }

    var holdsAnyShard: Bool { !heldShards.isEmpty }

    /// Whether requests wait for the leader of this group.
    func awaitsLeader(of group: GroupID) -> Bool { awaitedGroups.contains(group) }

    /// Parks a request for a shard of `group`; returns false if the queue is full.
    mutating func add(
        _ bytes: UnsafeRawBufferPointer,
        item: RequestBatch.Item,
        origin: Origin,
        shard: ShardID,
        group: GroupID,
        for cause: Cause,
        until: UInt64
    ) -> Bool {
        guard withQueue(cause, { $0.add(bytes, item: item, origin: origin, until: until) }) else { return false }
        if cause == .shard, item.isWrite { heldShards.insert(shard) }
        if cause == .leader { awaitedGroups.insert(group) }
        return true
    }

    /// Returns the deadline of the queue's last request, if that request came in the same batch as `origin`.
    mutating func deadlineOfLast(_ cause: Cause, sentWith origin: Origin) -> UInt64? {
        guard let last = withQueue(cause, { $0.last }) else { return nil }
        return last.origin.sink === origin.sink && last.origin.deadline == origin.deadline ? last.until : nil
    }

    /// Empties a queue, and returns its requests oldest first.
    mutating func takeAll(_ cause: Cause) -> Deque<WaitingRequests.Request> {
        if cause == .shard { heldShards = [] }
        if cause == .leader { awaitedGroups = [] }
        return withQueue(cause) { $0.takeAll() }
    }

    /// Removes the next request that has waited too long for a leader.
    mutating func takeExpired(at now: UInt64) -> WaitingRequests.Request? {
        forLeader.takeExpired(at: now)
    }

    private mutating func withQueue<Result>(_ cause: Cause, _ body: (inout WaitingRequests) -> Result) -> Result {
        switch cause {
        case .leader: body(&forLeader)
        case .shard: body(&forShard)
        }
    }
}
