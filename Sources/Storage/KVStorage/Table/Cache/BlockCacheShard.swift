/// One shard of the block cache: a hash table with open addressing, and a clock hand that goes round it.
///
/// 1. A look-up touches one entry, mostly in one cache line, and marks it as used: nothing is relinked, so a hit writes to
///    no memory but that line (a list by last use writes to three entries far apart).
/// 2. Where room is needed the hand goes on: what was used since it last passed loses a mark, what has none goes.
/// 3. Removal moves the entries behind back (Knuth, volume 3, algorithm 6.4 R): there are no tombstones, and a look-up
///    ends at the first empty bucket.
///
/// Invariants: `charge` is the sum over the blocks, and at most `bytesMax` after each insert; at most three quarters of
/// the buckets are taken.
///
/// SAFETY: `entries` holds `mask + 1` initialized entries; every index is masked.
// SENDABLE: used under the shard's mutex only.
final class BlockCacheShard: @unchecked Sendable {
    private struct Entry {
        var key = BlockKey(uid: 0, offset: 0)
        var value: CachedValue?
        /// 0 for an empty bucket; kept here so that neither searching nor evicting touches the value.
        var charge: Int32 = 0
        /// How often the hand spares it.
        var marks: UInt8 = 0
    }

    /// A block that is asked for again and again survives that many rounds without being asked for.
    private static let marksMax: UInt8 = 2

    private var bytesMax: Int
    private var entries: UnsafeMutablePointer<Entry>
    private var mask: Int
    private var hand = 0
    private(set) var count = 0
    private(set) var charge = 0
    private(set) var hits: UInt64 = 0
    private(set) var misses: UInt64 = 0
    /// Fingerprints of the blocks that were last turned away, each at a place that its hash chooses.
    private var offered: [UInt32]

    init(bytesMax: Int) {
        self.bytesMax = bytesMax
        // About a quarter as many as the shard has room for.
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

    /// Keeps `value`, or only removes the old one if it is nil; returns the values that had to go for lack of room.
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

    func hasRoom(for bytes: Int) -> Bool { charge + bytes <= bytesMax }

    /// Notes that a block was offered, and returns whether that was already noted.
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

    /// Lets go of the blocks of these files.
    func removeAll(of uids: Set<UInt64>) -> [CachedValue] {
        var evicted: [CachedValue] = []
        var index = 0
        while index <= mask {
            // After a removal another entry may have come to this bucket.
            if entries[index].charge != 0, uids.contains(entries[index].key.uid) {
                remove(at: index, &evicted)
            } else {
                index += 1
            }
        }
        // An entry that wrapped round may have come to a bucket already passed.
        for index in stride(from: mask, through: 0, by: -1)
        where entries[index].charge != 0 && uids.contains(entries[index].key.uid) {
            remove(at: index, &evicted)
        }
        return evicted
    }

    /// Where the key is, or the empty bucket where it would be.
    @inline(__always)
    private func bucket(of key: BlockKey, _ hash: UInt64) -> Int {
        var index = Int(truncatingIfNeeded: hash) & mask
        while entries[index].charge != 0, entries[index].key != key { index = (index &+ 1) & mask }
        return index
    }

    /// Lets the hand go on to the next block that has no mark, which goes.
    ///
    /// - Precondition: there is one block at least.
    private func evictNext(_ evicted: inout [CachedValue]) {
        precondition(count > 0, "\(charge) bytes in a cache without blocks")
        while true {
            let index = hand & mask
            if entries[index].charge == 0 {
                hand = index &+ 1
            } else if entries[index].marks > 0 {
                entries[index].marks &-= 1
                hand = index &+ 1
            } else {
                return remove(at: index, &evicted)
            }
        }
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
            // It may move back to the hole unless its home lies behind the hole.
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
