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
    private var index = PositionIndex()
    /// The positions of the entries that were wanted, oldest first; some may have been fetched since.
    private var wanted: ArraySlice<Int> = []
    /// The number of fetched rows that exist.
    private(set) var presentCount = 0

    var hasWanted: Bool { !wanted.isEmpty }

    /// A fetched row: `.some(nil)` if it is absent, and nil if it was not fetched.
    subscript(key: UnsafeRawBufferPointer) -> [UInt8]?? {
        guard let position = find(BorrowedKey(key)), entries[position].state == .fetched else { return nil }
        return .some(entries[position].value)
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

    private func find(_ key: BorrowedKey) -> Int? {
        keys.withUnsafeBytes { keys in
            index.position(of: key.hash) { BorrowedKey(.init(rebasing: keys[entries[$0].key])) == key }
        }
    }

    /// The position of a key's entry, which is added if necessary.
    private mutating func position(of key: UnsafeRawBufferPointer) -> Int {
        if let position = find(BorrowedKey(key)) { return position }
        entries.append(Entry(key: keys.count..<keys.count + key.count))
        keys.append(contentsOf: key)
        index.append(BorrowedKey(key).hash)
        return entries.count - 1
    }
}
