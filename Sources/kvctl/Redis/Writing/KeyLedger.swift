import KVBase

/// Remembers which keys an import has stored, and which of them are stale and must be read from the source again.
///
/// A new snapshot does not say which keys were deleted. The ledger finds them: they are the keys that the snapshot did
/// not overwrite. Keys that the import never wrote are not in the ledger, so they stay in the cluster.
///
/// The names are divided into buckets, which spill into temporary files. Only one bucket at a time is read into memory.
/// In a Redis Cluster, each range of slots has its own bucket, so that the keys of a few slots are found quickly. If a
/// range gets far more than its share, as with a common hash tag, its keys are spread over all buckets instead.
final class KeyLedger {
    /// Orders writes; it is never 0, which marks a deletion in a bucket.
    typealias Generation = UInt32

    /// A log of records, each of which is a generation, a length and a key.
    private struct Bucket {
        var log = Spool(memoryBytesMax: 32 << 10)
        var recordCount = 0
        /// The number of keys after the last compaction.
        var keyCount = 0
        /// No key in this bucket is older.
        var oldest = Generation.max
    }

    private static let bucketCount = 256
    private static let slotsPerBucket = Slot.count / bucketCount
    /// A range of slots is spread when its bucket is this many times as large as the average, plus the slack.
    private static let crowdingMax = 8

    /// For each range of slots, whether the hash of a key's whole name chooses its bucket.
    private var isSpread: [Bool]
    /// A bucket is compacted when it has twice as many records as keys, plus this number.
    private let slackRecords: Int
    private var buckets = (0..<KeyLedger.bucketCount).map { _ in Bucket() }
    private var generation: Generation = 1
    /// For each slot, the generation before which its keys are stale.
    private var staleBefore = [Generation](repeating: 0, count: Slot.count)
    private var dueBuckets: Set<Int> = []

    init(isBySlot: Bool, slackRecords: Int = 8_192) {
        isSpread = [Bool](repeating: !isBySlot, count: Self.bucketCount)
        self.slackRecords = slackRecords
    }

    var hasStaleKeys: Bool { !dueBuckets.isEmpty }

    /// The number of records in all buckets.
    var recordCount: Int { buckets.reduce(0) { $0 + $1.recordCount } }

    /// Returns a generation that is above that of all earlier writes, and not above that of any later write.
    func beginGeneration() -> Generation {
        generation += 1
        return generation
    }

    func noteWrite(of key: [UInt8]) throws { try note(key, generation) }

    func noteDeletion(of key: [UInt8]) throws { try note(key, 0) }

    /// Declares the keys of these slots stale, unless they were written in `generation` or later.
    func markStale(_ slots: some Sequence<Int>, before generation: Generation) {
        var affected = Set<Int>()
        for slot in slots {
            staleBefore[slot] = max(staleBefore[slot], generation)
            affected.insert(slot / Self.slotsPerBucket)
        }
        if affected.contains(where: { isSpread[$0] }) { affected = Set(buckets.indices) }
        dueBuckets.formUnion(affected.filter { buckets[$0].oldest < generation })
    }

    /// Returns the stale keys of the next bucket, which may be none.
    func takeStaleKeys() throws -> [[UInt8]] {
        guard let index = dueBuckets.popFirst() else { return [] }
        return try compact(index).filter { $0.value < staleBefore[Int(Slot(key: $0.key).rawValue)] }.map(\.key)
    }

    private func bucketIndex(of key: [UInt8]) -> Int {
        // The prefix of a database does not change a key's slot.
        let range = Int(Slot(key: key).rawValue) / Self.slotsPerBucket
        return isSpread[range] ? key.hashValue & (Self.bucketCount - 1) : range
    }

    private func note(_ key: [UInt8], _ generation: Generation) throws {
        let index = bucketIndex(of: key)
        try append(key, generation, to: index)
        if buckets[index].recordCount > 2 * buckets[index].keyCount + slackRecords { _ = try compact(index) }
    }

    private func append(_ key: [UInt8], _ generation: Generation, to index: Int) throws {
        var record: [UInt8] = []
        record.append(littleEndian: generation)
        record.append(littleEndian: UInt32(key.count))
        try buckets[index].log.append((record + key)[...])
        buckets[index].recordCount += 1
        if generation != 0 { buckets[index].oldest = min(buckets[index].oldest, generation) }
    }

    /// Rewrites a bucket with one record for each key that exists, and returns those keys.
    private func compact(_ index: Int) throws -> [[UInt8]: Generation] {
        let log = exchange(&buckets[index], with: Bucket()).log
        var keys: [[UInt8]: Generation] = [:]
        var rest: ArraySlice<UInt8> = []
        func number(at offset: Int) -> UInt32 {
            rest.dropFirst(offset).prefix(4).reversed().reduce(0) { $0 << 8 | UInt32($1) }
        }
        while case let piece = try log.read(), !piece.isEmpty {
            rest = (Array(rest) + piece)[...]
            while rest.count >= 8, case let end = 8 + Int(number(at: 4)), rest.count >= end {
                let generation = number(at: 0)
                keys[Array(rest.prefix(end).dropFirst(8))] = generation == 0 ? nil : generation
                rest = rest.dropFirst(end)
            }
        }
        if !isSpread[index], keys.count > Self.crowdingMax * (recordCount / Self.bucketCount + slackRecords) {
            isSpread[index] = true
            // Stale keys that have not been taken yet can now be in any bucket.
            if dueBuckets.contains(index) { dueBuckets.formUnion(buckets.indices) }
        }
        for (key, generation) in keys { try append(key, generation, to: bucketIndex(of: key)) }
        buckets[index].keyCount = buckets[index].recordCount
        return keys
    }
}
