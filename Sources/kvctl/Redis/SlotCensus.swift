import KVBase
import KVRedisFormat

/// Recognizes the data of one node of a Redis Cluster by the slots of its keys, because older servers leave no other
/// sign.
struct SlotCensus {
    /// A run of `gap` unused slots indicates a partial data set only if at least `used` slots have keys.
    ///
    /// The thresholds are high because the hash is linear, so numbered keys can miss a quarter or half of the slots.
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
