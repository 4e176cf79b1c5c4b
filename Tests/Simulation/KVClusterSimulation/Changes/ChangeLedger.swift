import KVBase
import KVRequests

/// The writes that were acknowledged, against which the consumers are judged.
struct ChangeLedger {
    struct Write {
        let key: [UInt8]
        let shard: ShardID
        let version: UInt64
        let value: [UInt8]
    }

    /// An unbroken part of a consumer's life: from a listing until `compacted`, or until the end of the run.
    struct Stretch {
        let start: ChangePosition
        var end: ChangePosition
        /// By shard and revision.
        var events: [ShardID: [UInt64: ChangeEvent]] = [:]
    }

    var writes: [Write] = []

    /// Checks that a stretch reported every write in its range, and returns their number.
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
