package import KVBase
import KVRequests
import KVShard

/// Finds the entries of one FLUSHALL or FLUSHDB in the groups' logs.
///
/// Each group logs the flush by its own leader's clock, so no single time is just before the flush in all groups.
/// The entries do not name their flush, so only the operator can choose among flushes that are close together.
package struct FlushSearch {
    /// Which of several close flushes is meant.
    package enum Choice: String, CaseIterable, Sendable {
        case first, last
    }

    private struct Flush {
        let index: LogIndex
        let distanceMs: UInt64
        /// Whether the flush clears all of the databases, and not only some.
        let isWhole: Bool
    }

    /// How far a leader's clock may be from the clock that timed the flush; nodes raise an alarm at half of this.
    package static let toleranceMs: UInt64 = 2_000
    /// How long a flush may take to reach a log.
    private static let delayMs: UInt64 = 100

    private let timeMs: UInt64
    private let databases: DatabaseSet
    /// For each group and shard, the flushes around the time, in the order of the log.
    private var flushes: [UInt32: [ShardID: [Flush]]] = [:]
    private var hasWholeFlush = false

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
    package func limits(choosing choice: Choice) -> [UInt32: LogIndex] {
        flushes.compactMapValues { shards in
            shards.values.map(candidates).compactMap { choice == .first ? $0.first : $0.last }.map { $0 - 1 }.min()
        }
    }

    /// The indexes of a shard's flushes that may be the one of the time.
    private func candidates(among all: [Flush]) -> [LogIndex] {
        // The command for a FLUSHALL selects all databases, so a FLUSHDB next to it is not meant.
        let fitting = all.filter { $0.isWhole || !hasWholeFlush }
        // If even the nearest flush is far away, the clocks differ, and distance proves less.
        let reachMs = 3 * (fitting.map(\.distanceMs).min() ?? 0) + Self.delayMs
        return fitting.filter { $0.distanceMs <= reachMs }.map(\.index)
    }

    private mutating func note(_ entry: Entry, of group: UInt32) throws(BackupError) {
        let distanceMs = max(entry.time, timeMs) - min(entry.time, timeMs)
        try entry.forEachCommand(in: group) { command, request in
            let cleared = Self.databases(clearedBy: request).rawValue & databases.rawValue
            guard cleared != 0 else { return }
            let flush = Flush(index: entry.index, distanceMs: distanceMs, isWhole: cleared == databases.rawValue)
            flushes[group, default: [:]][command.shard, default: []].append(flush)
            if flush.isWhole { hasWholeFlush = true }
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
