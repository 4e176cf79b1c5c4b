import KVBase
import KVRedisFormat

/// Detects whether data comes from a single Redis Cluster node, by checking which slots its keys use.
///
/// Older servers do not record this in their RDB files.
struct SlotCensus {
    /// The data counts as partial if at least `used` slots have keys while `gap` consecutive slots have none.
    ///
    /// The thresholds are high because CRC16 is linear: even a full set of numbered keys can leave a quarter or half of
    /// the slots empty.
    private static let thresholds = [(used: 100, gap: 10_000), (used: 500, gap: Slot.count / 4)]

    private var isUsed = [Bool](repeating: false, count: Slot.count)
    private var hasOtherDatabase = false

    mutating func note(_ item: RDBItem) {
        if case .part(let part) = item, part.isFirst { note(part.key.name, in: part.key.database) }
    }

    mutating func note(_ name: [UInt8], in database: UInt64) {
        isUsed[Int(Slot(key: name).rawValue)] = true
        if database != 0 { hasOtherDatabase = true }
    }

    var isOfClusterNode: Bool {
        let used = isUsed.indices.filter { isUsed[$0] }
        guard !hasOtherDatabase, let first = used.first else { return false }
        let following: [Int] = Array(used.dropFirst()) + [first + Slot.count]
        let gap = zip(used, following).map { $1 - $0 - 1 }.max() ?? 0
        return Self.thresholds.contains { used.count >= $0.used && gap >= $0.gap }
    }
}
