import KVBase
import KVRequests

/// Records acknowledged writes, in order to check that the consumers saw them all.
struct ChangeLedger {
    struct Write {
        let key: [UInt8]
        let shard: ShardID
        let version: UInt64
        let value: [UInt8]
    }

    /// A period in which a consumer followed the stream without gaps.
    ///
    /// It starts with a full listing, and ends with a `compacted` error or with the run.
    struct Stretch {
        let start: ChangePosition
        var end: ChangePosition
        /// The events received, indexed by shard and revision.
        var events: [ShardID: [UInt64: ChangeEvent]] = [:]
    }

    var writes: [Write] = []

    /// Checks that the consumer saw every matching write during `stretch`, and returns the number of such writes.
    func check(_ stretch: Stretch, _ filter: ChangeFilter) throws -> Int {
        let due = writes.filter {
            filter.matches(stored: $0.key) && $0.version > stretch.start[$0.shard]
                && $0.version <= stretch.end[$0.shard]
        }
        for write in due {
            let event = stretch.events[write.shard]?[write.version]
            guard let event, event.database.stored(event.key) == write.key,
                event.isSuperseded || event.value == write.value
            else {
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
