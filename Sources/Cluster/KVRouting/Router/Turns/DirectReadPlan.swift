import KVBase
import KVNodeCore
import KVRequests

/// The groups and shards that the reads of one `TurnBatch` need.
struct DirectReadPlan: Sendable {
    struct Group {
        let id: GroupID
        let firstPosition: Int
        /// Joined reads count once, as they do if they are routed.
        var readCount = 0
        /// The position of the first read of the joined reads that were counted last.
        fileprivate var countedRun = -1
        /// Whether every read accepts the leader's lease instead of a round.
        var mayUseLease = true

        fileprivate init(id: GroupID, firstPosition: Int) { (self.id, self.firstPosition) = (id, firstPosition) }
    }

    struct Shard {
        let id: ShardID
        let epoch: Epoch
        /// The index of the shard's group in `groups`.
        let group: Int
    }

    fileprivate(set) var groups: [Group] = []
    fileprivate(set) var shards: [Shard] = []
    /// For each request of the turn, the index of its shard in `shards`; -1 if no view can answer the request.
    fileprivate(set) var shardOfRequest: [Int32] = []
    /// Whether a read cannot use a view, such as a stale read.
    fileprivate(set) var hasRoutedReads = false

    /// The index in `groups` of a request's group; nil if no view can answer the request.
    @inline(__always)
    func group(ofRequest position: Int) -> Int? {
        shardOfRequest[position] < 0 ? nil : shards[Int(shardOfRequest[position])].group
    }
}

/// Makes a `DirectReadPlan` in time proportional to the requests, however many shards the cluster has.
struct DirectReadPlanner {
    /// For each shard's number, its index in the plan; all -1 between two plans.
    private var indexOfShard: [Int32] = []

    mutating func plan(_ turn: TurnBatch, by slots: SlotDirectory) -> DirectReadPlan {
        if indexOfShard.count < slots.shardCount { indexOfShard = Array(repeating: -1, count: slots.shardCount) }
        var plan = DirectReadPlan()
        plan.shardOfRequest = Array(repeating: -1, count: turn.requests.items.count)
        plan.shards.reserveCapacity(min(slots.shardCount, turn.requests.items.count))
        turn.requests.withContents { items, _ in
            for sender in turn.senders.indices where !turn.senders[sender].writes {
                let positions = turn.senders[sender].positions
                // A connection's reads of one group stay in order only if they all take the same path.
                guard items[positions].allSatisfy(\.suitsView) else {
                    plan.hasRoutedReads = true
                    continue
                }
                var run = positions.lowerBound
                for position in positions {
                    if !items[position].joinsPrevious { run = position }
                    add(items[position], at: position, inRun: run, by: slots, to: &plan)
                }
            }
        }
        for shard in plan.shards { indexOfShard[Int(shard.id.rawValue)] = -1 }
        return plan
    }

    @inline(__always)
    private mutating func add(
        _ item: RequestBatch.Item,
        at position: Int,
        inRun run: Int,
        by slots: SlotDirectory,
        to plan: inout DirectReadPlan
    ) {
        let (shard, owner, epoch) = slots.locate(item.slot)
        var index = indexOfShard[Int(shard.rawValue)]
        if index < 0 {
            let group = plan.groups.firstIndex { $0.id == owner } ?? plan.groups.count
            if group == plan.groups.count { plan.groups.append(.init(id: owner, firstPosition: position)) }
            index = Int32(plan.shards.count)
            indexOfShard[Int(shard.rawValue)] = index
            plan.shards.append(.init(id: shard, epoch: epoch, group: group))
        }
        plan.shardOfRequest[position] = index
        let group = plan.shards[Int(index)].group
        if exchange(&plan.groups[group].countedRun, with: run) != run { plan.groups[group].readCount += 1 }
        if item.consistency != .lease { plan.groups[group].mayUseLease = false }
    }
}

extension RequestBatch.Item {
    fileprivate var suitsView: Bool {
        switch operation {
        case .get, .head, .collectionRead, .transaction: !isWrite && consistency != .stale
        default: false
        }
    }
}
