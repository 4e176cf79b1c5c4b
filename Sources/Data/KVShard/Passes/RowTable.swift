import KVBase

/// The rows that a round has fetched from one shard, and those that it still wants.
///
/// A script may use a million keys, and every pass looks them all up again. With a `Dictionary`, cache misses would take
/// most of that time. Here the keys lie in one buffer in the order of their first use, and a probe compares hashes.
struct RowTable {
    private enum State { case unknown, wanted, fetched }

    private struct Entry {
        let key: Range<Int>
        var state = State.unknown
        var value: [UInt8]?
    }

    private var keys: [UInt8] = []
    private var entries: [Entry] = []
    /// An open-addressed hash table that is at most half full; `number` is an entry's position plus 1, or 0 if free.
    private var buckets = [(hash: UInt32, number: UInt32)](repeating: (0, 0), count: 16)
    /// The positions of the entries that were wanted, oldest first; some may have been fetched since.
    private var wanted: ArraySlice<Int> = []
    /// The number of fetched rows that exist.
    private(set) var presentCount = 0

    var hasWanted: Bool { !wanted.isEmpty }

    /// A fetched row: `.some(nil)` if it is absent, and nil if it was not fetched.
    subscript(key: UnsafeRawBufferPointer) -> [UInt8]?? {
        let number = Int(buckets[bucket(of: key, Self.hash(key))].number)
        return number > 0 && entries[number - 1].state == .fetched ? .some(entries[number - 1].value) : nil
    }

    /// Notes that a row must be fetched; returns false if the row was already fetched or noted.
    mutating func want(_ key: UnsafeRawBufferPointer) -> Bool {
        let position = position(of: key)
        guard entries[position].state == .unknown else { return false }
        entries[position].state = .wanted
        wanted.append(position)
        return true
    }

    /// Stores a fetched row; returns false if the table already had it.
    mutating func store(_ value: [UInt8]?, as key: UnsafeRawBufferPointer) -> Bool {
        let position = position(of: key)
        guard entries[position].state != .fetched else { return false }
        (entries[position].state, entries[position].value) = (.fetched, value)
        if value != nil { presentCount += 1 }
        while let first = wanted.first, entries[first].state == .fetched { wanted.removeFirst() }
        return true
    }

    /// The keys of the oldest wanted rows; the last one may exceed `bytesMax`.
    func wantedKeys(countMax: Int, bytesMax: Int) -> [[UInt8]] {
        var (found, room) = ([[UInt8]](), bytesMax)
        for position in wanted.prefix(countMax) where room > 0 && entries[position].state == .wanted {
            found.append(Array(keys[entries[position].key]))
            room -= entries[position].key.count
        }
        return found
    }

    mutating func forgetWanted() {
        for position in exchange(&wanted, with: []) where entries[position].state == .wanted {
            entries[position].state = .unknown
        }
    }

    private static func hash(_ key: UnsafeRawBufferPointer) -> UInt32 {
        UInt32(truncatingIfNeeded: BorrowedKey(key)._rawHashValue(seed: 0))
    }

    /// The bucket that holds a key, or else the free bucket for it.
    private func bucket(of key: UnsafeRawBufferPointer, _ hash: UInt32) -> Int {
        var index = Int(hash) & (buckets.count - 1)
        while buckets[index].number != 0 {
            if buckets[index].hash == hash {
                let range = entries[Int(buckets[index].number) - 1].key
                if keys.withUnsafeBytes({ BorrowedKey(.init(rebasing: $0[range])) == BorrowedKey(key) }) { break }
            }
            index = (index + 1) & (buckets.count - 1)
        }
        return index
    }

    /// The position of a key's entry, which is added if necessary.
    private mutating func position(of key: UnsafeRawBufferPointer) -> Int {
        let hash = Self.hash(key)
        let index = bucket(of: key, hash)
        guard buckets[index].number == 0 else { return Int(buckets[index].number) - 1 }
        entries.append(Entry(key: keys.count..<keys.count + key.count))
        keys.append(contentsOf: key)
        buckets[index] = (hash, UInt32(entries.count))
        if 2 * entries.count > buckets.count { grow() }
        return entries.count - 1
    }

    private mutating func grow() {
        let larger = Array(repeating: (hash: UInt32(0), number: UInt32(0)), count: 2 * buckets.count)
        for bucket in exchange(&buckets, with: larger) where bucket.number != 0 {
            var index = Int(bucket.hash) & (buckets.count - 1)
            while buckets[index].number != 0 { index = (index + 1) & (buckets.count - 1) }
            buckets[index] = bucket
        }
    }
}
