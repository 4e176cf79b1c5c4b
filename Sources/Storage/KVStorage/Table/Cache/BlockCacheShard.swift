/// One shard of the block cache: an open-addressing hash table with CLOCK eviction.
///
/// 1. A hit only marks its entry, and so writes to one cache line. An LRU list would write to three distant entries.
/// 2. To make room, the hand removes one mark from each entry that it passes, and evicts entries without marks.
/// 3. Removal shifts later entries back (Knuth, volume 3, algorithm 6.4 R), so there are no tombstones.
///
/// Invariants: `charge` is the sum over all blocks, and at most `bytesMax` after each insert. At most three quarters of
/// the buckets are used.
///
/// SAFETY: `entries` holds `mask + 1` initialized entries; every index is masked.
// SENDABLE: used under the shard's mutex only.
final class BlockCacheShard: @unchecked Sendable {
    private struct Entry {
        var key = BlockKey(uid: 0, offset: 0)
        var value: CachedValue?
        /// The value's memory size, or 0 for an empty bucket.
        ///
        /// It is stored here so that searching and evicting need not access the value.
        var charge: Int32 = 0
        /// The number of passes of the clock hand that the entry will survive.
        var marks: UInt8 = 0
    }

    /// A frequently used block survives this many passes of the clock hand without a hit.
    private static let marksMax: UInt8 = 2

    private var bytesMax: Int
    private var entries: UnsafeMutablePointer<Entry>
    private var mask: Int
    private var hand = 0
    private(set) var count = 0
    private(set) var charge = 0
    private(set) var hits: UInt64 = 0
    private(set) var misses: UInt64 = 0
    /// The fingerprints of recently rejected blocks, indexed by hash.
    private var offered: [UInt32]

    init(bytesMax: Int) {
        self.bytesMax = bytesMax
        // About one fingerprint for every four blocks that the shard can hold.
        offered = [UInt32](repeating: 0, count: min(max(256, bytesMax >> 15), 1 << 20))
        mask = 63
        entries = .allocate(capacity: 64)
        entries.initialize(repeating: Entry(), count: 64)
    }

    deinit {
        entries.deinitialize(count: mask + 1)
        entries.deallocate()
    }

    @inline(__always)
    func find(_ key: BlockKey, _ hash: UInt64) -> CachedValue? {
        let index = bucket(of: key, hash)
        guard entries[index].charge != 0 else {
            misses &+= 1
            return nil
        }
        hits &+= 1
        if entries[index].marks < Self.marksMax { entries[index].marks &+= 1 }
        return entries[index].value
    }

    /// Stores `value`, or removes the entry if it is nil; returns the evicted values.
    func set(_ key: BlockKey, _ hash: UInt64, to value: CachedValue?) -> [CachedValue] {
        var evicted: [CachedValue] = []
        let (present, needed) = (bucket(of: key, hash), value?.charge ?? .max)
        let held = Int(entries[present].charge)
        if held != 0, needed <= min(bytesMax - charge + held, Int(Int32.max)) {
            (entries[present].value, entries[present].charge) = (value, Int32(needed))
            charge += needed - held
            return []
        }
        remove(at: present, &evicted)
        guard needed <= min(bytesMax, Int(Int32.max)) else { return evicted }
        while charge + needed > bytesMax { evictNext(&evicted) }
        if count * 4 >= (mask + 1) * 3 { grow() }
        let index = bucket(of: key, hash)
        entries[index] = Entry(key: key, value: value, charge: Int32(needed))
        count += 1
        charge += needed
        return evicted
    }

    /// The length of the longest run of occupied buckets, which bounds the cost of a search.
    var longestRun: Int { (0...mask).split { entries[$0].charge == 0 }.map(\.count).max() ?? 0 }

    func hasRoom(for bytes: Int) -> Bool { charge + bytes <= bytesMax }

    /// Records that a block was offered to the cache, and returns whether the same block had already been offered
    /// recently.
    func wasOffered(_ hash: UInt64) -> Bool {
        let index = Int(UInt32(truncatingIfNeeded: hash)) % offered.count
        let fingerprint = UInt32(truncatingIfNeeded: hash >> 24)
        defer { offered[index] = fingerprint }
        return offered[index] == fingerprint
    }

    /// Changes the capacity, and returns the values that no longer fit.
    func resize(to bytesMax: Int) -> [CachedValue] {
        self.bytesMax = bytesMax
        var evicted: [CachedValue] = []
        while charge > bytesMax { evictNext(&evicted) }
        return evicted
    }

    /// Evicts the blocks of these files.
    func removeAll(of uids: Set<UInt64>) -> [CachedValue] {
        var evicted: [CachedValue] = []
        var index = 0
        while index <= mask {
            // Do not advance after a removal, because another entry may have shifted into this bucket.
            if entries[index].charge != 0, uids.contains(entries[index].key.uid) {
                remove(at: index, &evicted)
            } else {
                index += 1
            }
        }
        // Scan again, because a shift that wraps around may have moved an entry into a bucket that was already checked.
        for index in stride(from: mask, through: 0, by: -1)
        where entries[index].charge != 0 && uids.contains(entries[index].key.uid) {
            remove(at: index, &evicted)
        }
        return evicted
    }

    /// Returns the index of the bucket that holds the key, or of the empty bucket in which to insert it.
    @inline(__always)
    private func bucket(of key: BlockKey, _ hash: UInt64) -> Int {
        var index = Int(truncatingIfNeeded: hash) & mask
        while entries[index].charge != 0, entries[index].key != key { index = (index &+ 1) & mask }
        return index
    }

    /// Advances the clock hand to the next unmarked block, and evicts it.
    ///
    /// - Precondition: the shard is not empty.
    private func evictNext(_ evicted: inout [CachedValue]) {
        precondition(count > 0, "\(charge) bytes in a cache without blocks")
        // If the hand moved one bucket at a time, it would leave the buckets behind it empty. The buckets ahead would
        // fill up into one long run, which slows searches. A step of about 0.62 times the table size spreads the empty
        // buckets evenly, and an odd step still reaches every bucket.
        let step = (mask + 1) / 256 * 158 | 1
        while entries[hand].charge == 0 || entries[hand].marks > 0 {
            if entries[hand].marks > 0 { entries[hand].marks &-= 1 }
            hand = (hand &+ step) & mask
        }
        remove(at: hand, &evicted)
    }

    private func remove(at index: Int, _ evicted: inout [CachedValue]) {
        guard let value = entries[index].value.take() else { return }
        charge -= Int(entries[index].charge)
        count -= 1
        evicted.append(value)
        var hole = index
        var next = (hole &+ 1) & mask
        while entries[next].charge != 0 {
            let home = Int(truncatingIfNeeded: entries[next].key.hash) & mask
            // An entry may move into the hole unless its home bucket comes after the hole.
            if (next &- home) & mask >= (next &- hole) & mask {
                entries[hole] = exchange(&entries[next], with: Entry())
                hole = next
            }
            next = (next &+ 1) & mask
        }
        entries[hole] = Entry()
    }

    private func grow() {
        let old = entries
        let oldCount = mask + 1
        mask = oldCount * 2 - 1
        entries = .allocate(capacity: mask + 1)
        entries.initialize(repeating: Entry(), count: mask + 1)
        for index in 0..<oldCount where old[index].charge != 0 {
            let key = old[index].key
            entries[bucket(of: key, key.hash)] = (old + index).move()
        }
        old.deallocate()
        hand = 0
    }
}
