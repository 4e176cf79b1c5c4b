/// The rows that an entry's commands use, by user key, in the order of their first use.
///
/// An overlay keeps its rows over many entries. The rows with a deferred write are therefore linked, so that ending an
/// entry visits only those.
struct KnownRows {
    private struct Entry {
        let key: BorrowedKey
        var row: KnownRow
        var isLinked = false
        var nextDeferred: Int32?
    }

    /// Comparing this many keys costs less than hashing one.
    private static let unindexedMax = 4

    private var entries: [Entry] = []
    private var index = PositionIndex()
    private var firstDeferred: Int32?
    /// The position that was asked for last.
    ///
    /// A command looks its key up several times, and commands run in the order in which their keys were added.
    private var recent = 0

    var count: Int { entries.count }
    var positions: Range<Int> { 0..<entries.count }

    func key(at position: Int) -> UnsafeRawBufferPointer { entries[position].key.bytes }

    subscript(position: Int) -> KnownRow {
        get { entries[position].row }
        _modify { yield &entries[position].row }
    }

    subscript(key: UnsafeRawBufferPointer) -> KnownRow? { position(of: key).map { entries[$0].row } }

    @inline(__always)
    func position(of bytes: UnsafeRawBufferPointer) -> Int? {
        entries.isEmpty ? nil : search(for: BorrowedKey(bytes)).position
    }

    /// Returns a key's position; a new key starts as `initial`.
    ///
    /// SAFETY: the key's bytes must stay valid until `removeAll`.
    @discardableResult
    mutating func add(_ bytes: UnsafeRawBufferPointer, startingAs initial: KnownRow = .unread) -> Int {
        let key = BorrowedKey(bytes)
        let found = search(for: key)
        recent = found.position ?? entries.count
        guard recent == entries.count else { return recent }
        entries.append(Entry(key: key, row: initial))
        if let hash = found.hash {
            index.append(hash)
        } else if entries.count > Self.unindexedMax {
            for position in 0..<entries.count { index.append(entries[position].key.hash) }
        }
        return recent
    }

    mutating func set(_ key: UnsafeRawBufferPointer, to row: KnownRow) {
        let position = add(key)
        entries[position].row = row
    }

    /// Stores a row whose write is deferred.
    mutating func setDeferred(_ row: KnownRow, at position: Int) {
        entries[position].row = row
        guard !exchange(&entries[position].isLinked, with: true) else { return }
        entries[position].nextDeferred = exchange(&firstDeferred, with: Int32(position))
    }

    /// Returns one of the rows whose write is still deferred, and marks it as written.
    mutating func takeDeferred() -> (key: UnsafeRawBufferPointer, row: KnownRow)? {
        while let position = firstDeferred.map({ Int($0) }) {
            (firstDeferred, entries[position].isLinked) = (entries[position].nextDeferred, false)
            if entries[position].row.deferredCapacity.take() != nil { return (key(at: position), self[position]) }
        }
        return nil
    }

    mutating func reserveCapacity(_ count: Int) { entries.reserveCapacity(count) }

    mutating func removeAll() {
        guard !entries.isEmpty else { return }
        entries.removeAll(keepingCapacity: true)
        index.removeAll()
        (firstDeferred, recent) = (nil, 0)
    }

    /// Returns a key's position, and its hash if the search has used the index.
    private func search(for key: BorrowedKey) -> (position: Int?, hash: UInt32?) {
        for near in recent..<min(recent + 2, entries.count) where entries[near].key == key { return (near, nil) }
        guard !index.isEmpty else {
            let found = positions.first { entries[$0].key == key }
            return (found, nil)
        }
        let hash = key.hash
        let found = index.position(of: hash) { entries[$0].key == key }
        return (found, hash)
    }
}
