package import KVBase
import KVRequests
import KVShard

/// Finds the entries of one FLUSHALL or FLUSHDB in the groups' logs.
///
/// Each group logs the flush by its own leader's clock, so no single time is just before the flush in all groups.
package struct FlushSearch {
    /// How far a leader's clock may be from the clock that timed the flush; nodes raise an alarm at half of this.
    package static let toleranceMs: UInt64 = 2_000

    private let timeMs: UInt64
    private let databases: DatabaseSet
    /// For each group and shard, the flush that is nearest to the time.
    private var nearest: [UInt32: [ShardID: (index: LogIndex, distanceMs: UInt64)]] = [:]

    /// Searches for a flush of any of the databases, which a node received at `timeMs`.
    package init(of databases: DatabaseSet, near timeMs: UInt64, in log: SavedLog) throws(BackupError) {
        (self.timeMs, self.databases) = (timeMs, databases)
        let window = timeMs - min(timeMs, Self.toleranceMs)...timeMs + min(.max - timeMs, Self.toleranceMs)
        for group in log.groups {
            guard let file = log.files(of: group).first(where: { $0.timeMs >= window.lowerBound }) else { continue }
            let cursor = log.cursor(of: group, after: file.first - 1)
            while let entry = try cursor.next(), entry.time <= window.upperBound {
                if window.contains(entry.time) { try note(entry, of: group) }
            }
        }
    }

    /// The last index before the flush, for each group that has logged the flush.
    package var limits: [UInt32: LogIndex] { nearest.compactMapValues { $0.values.map { $0.index - 1 }.min() } }

    private mutating func note(_ entry: Entry, of group: UInt32) throws(BackupError) {
        let distanceMs = max(entry.time, timeMs) - min(entry.time, timeMs)
        try entry.forEachCommand(in: group) { command, request in
            guard Self.databases(clearedBy: request).rawValue & databases.rawValue != 0,
                distanceMs < nearest[group]?[command.shard]?.distanceMs ?? .max
            else { return }
            nearest[group, default: [:]][command.shard] = (entry.index, distanceMs)
        }
    }

    private static func databases(clearedBy request: UnsafeRawBufferPointer) -> DatabaseSet {
        if request.first == Operation.clear.rawValue { return .all }
        guard request.first == Operation.clearDatabases.rawValue,
            case .clearDatabases(let databases) = try? Request(request, from: .logged).body
        else { return .none }
        return databases
    }
}
