import KVBase
import KVReplication
import KVRequests
import KVShard

/// The reads of one `TurnBatch`, while they wait for the views of their groups.
///
/// Each group answers by itself, so a group without a leader delays only its own reads.
///
/// SENDABLE: the variables are touched on the home scheduler only.
final class DirectReads: @unchecked Sendable {
    /// How a `ViewReader` treats the reads of one shard.
    enum Access: Sendable {
        /// The shard's group has not answered in this turn.
        case notNow
        /// The group has passed its barrier, but has not published the shard.
        case routed
        case published(PublishedShard)
    }

    /// The views that were published in one turn of the home scheduler.
    struct Views: Sendable {
        /// One element for each of the plan's shards.
        var shards: [Access] = []
        var barriers: [PassedBarrier] = []
    }

    let turn: TurnBatch
    let plan: DirectReadPlan
    let loop: any ConnectionLoop
    /// When the reads time out, in monotonic nanoseconds.
    let deadline: UInt64
    private var views = Views()

    init(_ turn: TurnBatch, _ plan: DirectReadPlan, _ loop: any ConnectionLoop, deadline: UInt64) {
        (self.turn, self.plan, self.loop, self.deadline) = (turn, plan, loop, deadline)
    }

    var hasViews: Bool { !views.barriers.isEmpty }

    func addViews(ofGroup group: Int, after barrier: PassedBarrier, _ publish: ShardPublisher) {
        if !hasViews { views.shards = Array(repeating: .notNow, count: plan.shards.count) }
        views.barriers.append(barrier)
        for (index, shard) in plan.shards.enumerated() where shard.group == group {
            views.shards[index] = publish(shard.id, shard.epoch).map(Access.published) ?? .routed
        }
    }

    func takeViews() -> Views { exchange(&views, with: Views()) }

    /// Adds the reads of the wanted groups to the load of their slots, and returns the cost for each group.
    func count(groups isWanted: [Bool], in load: inout SlotLoad) -> [Int] {
        var costs = Array(repeating: 0, count: isWanted.count)
        turn.requests.withContents { items, _ in
            for position in items.indices {
                guard let group = plan.group(ofRequest: position), isWanted[group] else { continue }
                costs[group] &+= load.count(items[position])
            }
        }
        return costs
    }

    /// Passes each connection's reads of some groups to `body`.
    ///
    /// `isWanted` gets an index into the plan's groups, or nil for a read that no view can answer.
    func forEachBatch(ofGroups isWanted: (Int?) -> Bool, _ body: (inout RequestBatch, any ReplySink) -> Void) {
        var batch = RequestBatch()
        for sender in turn.senders where !sender.writes {
            turn.copyRequests(at: sender.positions, to: &batch) { isWanted(plan.group(ofRequest: $0)) }
            if !batch.items.isEmpty { body(&batch, sender.sink) }
        }
    }
}
