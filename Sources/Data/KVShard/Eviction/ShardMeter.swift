import KVBase
import KVCollections
import KVRequests
import KVStorage

/// Tracks the estimated size of one scope in one shard.
///
/// A new meter reads the stored keys once, a piece at a time, and learns of all other changes from the leader's writes.
/// Until it has read them all, its estimate is too low, which can delay evictions but never cause one.
final class ShardMeter {
    /// The walk over the keys pauses while this many collections wait to be measured.
    private static let waitingMin = 64
    /// If more collections wait, the meter forgets them and walks over all keys again.
    private static let waitingMax = 4_096

    private(set) var sample: KeySample
    private let databases: DatabaseSet
    private let rowsMax: Int
    /// The walk over the stored keys; nil once it is complete.
    private var walk: ScopeWalk?
    /// The collections whose pages must still be measured; the last one is in progress, and continues at `resume`.
    private var waiting: [(key: [UInt8], resume: PageKey?)] = []
    /// Whether the meter has read all keys at least once.
    private(set) var hasMeasuredOnce = false

    init(_ databases: DatabaseSet, rowsMax: Int) {
        (self.databases, self.rowsMax) = (databases, rowsMax)
        (sample, walk) = (KeySample(rowsMax: rowsMax), ScopeWalk(databases))
    }

    var isComplete: Bool { walk == nil && waiting.isEmpty }

    func note(_ change: SizeChange, in database: Database) {
        switch change {
        case .written(let key): sample.note(written: key, in: database)
        case .removed(let hash): sample.note(removed: hash)
        case .page(let owner, let hash, let bytes): sample.note(page: hash, bytes: bytes, of: owner, in: database)
        case .cleared: sample.clear(database)
        case .adopted(let key):
            waiting.insert((key, nil), at: 0)
            if waiting.count > Self.waitingMax { (waiting, walk) = ([], ScopeWalk(databases)) }
        }
    }

    /// Reads more of the stored keys; `shard` must be the state right after the last noted change.
    func measure(_ shard: PinnedShard<Tablet>, _ budget: inout WorkBudget) throws(ApplyError) {
        if isComplete, sample.isTooSparse { (sample, walk) = (KeySample(rowsMax: rowsMax), ScopeWalk(databases)) }
        while !isComplete, !budget.isSpent {
            if waiting.isEmpty { try measureKeys(shard, &budget) } else { try measurePages(shard, &budget) }
        }
        if isComplete { hasMeasuredOnce = true }
    }

    private func measureKeys(_ shard: PinnedShard<Tablet>, _ budget: inout WorkBudget) throws(ApplyError) {
        guard var next = walk else { return }
        let isAtEnd = try next.advance(in: shard, &budget) { key, row, rowBytes in
            sample.note(written: KeyFacts(key, row, rowBytes: rowBytes), in: Database(of: key))
            if row.isSpreadCollection { waiting.append((Array(key), nil)) }
            return waiting.count < Self.waitingMin
        }
        walk = isAtEnd ? nil : next
    }

    /// Reads the pages of the last waiting key.
    private func measurePages(_ shard: PinnedShard<Tablet>, _ budget: inout WorkBudget) throws(ApplyError) {
        let (key, resume) = waiting[waiting.count - 1]
        var found: KeyFacts?
        budget.spendOnSeek()
        try key.withUnsafeBufferPointer { (key) throws(ApplyError) in
            let key = UnsafeRawBufferPointer(key)
            _ = try shard.reader.withRow(key, wantsValue: false, false) { bytes, omitted in
                found = (try? StoredValue(bytes)).map { KeyFacts(key, $0, rowBytes: bytes.count + omitted) }
            }
        }
        if let owner = found, let id = owner.collection {
            let bounds = PageKey(slot: Slot(key: key), id: id, part: .head).pageBounds
            let start = resume.flatMap { $0.id == id ? $0.rowKey : nil } ?? bounds.lower
            var pages = try ShardWalk(shard.reader, lower: start, upper: bounds.upper, readsStrings: false)
            while pages.isInside {
                note(.page(of: owner, pages.rowKey, pages.rowBytes), in: Database(of: key))
                budget.spendOnRow(bytes: pages.rowBytes.count)
                try pages.step()
                if pages.isInside, budget.isSpent {
                    waiting[waiting.count - 1].resume = PageKey(rowKey: pages.rowKey)
                    return
                }
            }
        }
        waiting.removeLast()
    }
}
