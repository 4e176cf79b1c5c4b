import KVBase
import KVCollections
import KVRequests

// KEYS and SCAN inside a script.

extension GroupTrial {
    /// The number of bytes that each row visited by a key listing counts against the job's read limit.
    private static var rowWorkBytes: Int { 256 }

    /// Visits the keys in a range in ascending order, including this round's changes, until `body` returns false.
    func visitKeys(in range: KeyRange, _ body: (_ key: [UInt8], ValueType) -> Bool) throws(ServiceError) {
        do {
            // Resume the paused listing if this is its next page, so that a script's SCAN loop opens the cursors only
            // once.
            var merge = try pausedListing.take().flatMap { $0.rest == range ? $0.merge : nil } ?? merge(of: range)
            var last: [UInt8]?
            while failure == nil, let (key, type) = merge.first {
                if let type {
                    guard body(key, type) else {
                        pausedListing = last.map { (KeyRange(start: $0 + [0], end: range.end), merge) }
                        return
                    }
                    last = key
                }
                spend(Self.rowWorkBytes + key.count)
                try merge.removeFirst()
            }
        } catch let refusal as ServiceError {
            throw refusal
        } catch {
            fail(ServiceError(.corruption, "the keys cannot be read: \(error)"))
        }
        if let failure { throw failure }
    }

    private func merge(of range: KeyRange) throws -> KeyMerge<Store> {
        try KeyMerge(try firstSlotsOfShards().map { try overlay(for: $0, key: .empty) }, range)
    }

    /// Returns the first slot of each shard, and throws if any shard belongs to another group.
    private func firstSlotsOfShards() throws(ServiceError) -> [Slot] {
        var (slots, last) = ([Slot](), ShardID?.none)
        for slot in (0..<Slot.count).lazy.map({ Slot(rawValue: UInt16($0)) }) {
            let (shard, owner, _) = locate(slot)
            guard owner == group else {
                throw ServiceError.listingApart
            }
            if exchange(&last, with: shard) != shard { slots.append(slot) }
        }
        spend(Slot.count * Self.rowWorkBytes / 16)
        return slots
    }
}
