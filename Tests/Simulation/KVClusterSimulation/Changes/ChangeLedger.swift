import KVBase
import KVController
import KVNode
import KVRequests

/// Records acknowledged writes, in order to check that the consumers saw them all.
struct ChangeLedger {
    struct Write {
        let key: [UInt8]
        let version: UInt64
        let value: [UInt8]
    }

    /// A period in which a consumer followed the stream without gaps.
    ///
    /// It starts with a full listing, and ends with a `compacted` error or with the run.
    struct Stretch {
        let start: ChangePosition
        var end: ChangePosition
        /// The events received, indexed by stored key and revision.
        var events: [[UInt8]: [UInt64: ChangeEvent]] = [:]
    }

    var writes: [Write] = []
    /// The shard ranges with the most splits that any node has known, for comparing positions from different times.
    private var ranges: ShardRanges?

    init(shardCount: Int) { ranges = ShardRanges(initialCount: shardCount) }

    /// Learns the ranges of a node that has just answered, including a planned split that may already have happened.
    mutating func learnRanges(from node: Node) {
        var known = node.controllerState.shardMap?.ranges
        if let planned = node.controllerState.plannedSplit { known?.split(at: planned.cut) }
        if known?.count ?? 0 > ranges?.count ?? 0 { ranges = known }
    }

    func shard(of key: [UInt8]) -> ShardID { ranges?.shard(of: Slot(key: key)) ?? ShardID(0) }

    /// The shards that now have the slots which an event concerns.
    func shards(of event: ChangeEvent) -> [ShardID] {
        guard let slots = event.slots, let ranges else { return [shard(of: event.database.stored(event.key))] }
        return ranges.shards.filter { ranges.slots(of: $0).overlaps(slots) }
    }

    /// Converts a position to the current shards, independently of the server's `widen`.
    ///
    /// Each shard gets the revision of the earlier shard that had its slots.
    func refined(_ position: ChangePosition) -> ChangePosition {
        guard let ranges, position.revisions.count < ranges.count else { return position }
        let cuts = ranges.cuts.dropLast(ranges.count - position.revisions.count)
        let earlier = ShardRanges(initialCount: ranges.initialCount, cuts: Array(cuts)) ?? ranges
        var refined = position
        refined.revisions = ranges.shards.map {
            position[earlier.shard(of: Slot(rawValue: UInt16(ranges.slots(of: $0).lowerBound)))]
        }
        return refined
    }

    /// Checks that the consumer saw every matching write during `stretch`, and returns the number of such writes.
    func check(_ stretch: Stretch, _ filter: ChangeFilter) throws -> Int {
        let (start, end) = (refined(stretch.start), refined(stretch.end))
        let due = writes.filter {
            filter.matches(stored: $0.key) && $0.version > start[shard(of: $0.key)]
                && $0.version <= end[shard(of: $0.key)]
        }
        for write in due {
            let event = stretch.events[write.key]?[write.version]
            guard let event, event.isSuperseded || event.value == write.value else {
                throw SimulationViolation(
                    "every acknowledged write is told",
                    "between \(stretch.start.revisions) and \(stretch.end.revisions), \(write) was told as "
                        + (event.map { "\($0)" } ?? "nothing")
                )
            }
        }
        return due.count
    }
}
