import KVBase
import KVRequests

/// A stream, opened for one command: typed access to the records of its collection.
///
/// Every operation on one record, and every count, takes logarithmic time.
final class StoredStream {
    let records: StoredCollection
    private(set) var state = StreamState()

    /// Opens the stream in a collection; an empty collection becomes an empty stream.
    init(_ records: StoredCollection) throws {
        self.records = records
        guard records.count > 0 else {
            try insert(state)
            return
        }
        guard let stored: StreamState = try find(state.key) else { throw DecodingError.inconsistent("no state") }
        state = stored
    }

    var workspace: Workspace { records.space.workspace }
    /// The current time: the logged time for writes, and the leader's clock for reads.
    ///
    /// Reads use the clock so that idle times keep growing while nothing is logged.
    var now: Int64 { Int64(clamping: workspace.context.wallTime) }

    @inline(__always)
    func changeState(_ change: (inout StreamState) -> Void) throws {
        let old = state
        change(&state)
        if state != old { try storeState() }
    }

    private func storeState() throws {
        // The state's key sorts before all others, so its record needs no search.
        try state.withRecord { try records.replace(at: 0, with: $0) }
    }

    // MARK: Single records

    func find<Record: StreamRecord>(_ key: [UInt8]) throws -> Record? { try stored(key).map(Record.init(record:)) }

    /// Adds a record whose key is new.
    func insert(_ record: some StreamRecord) throws { try records.add(Element(member: record.record)) }

    /// Adds a record, replacing any record with the same key.
    func put(_ record: some StreamRecord) throws {
        guard let old = try stored(record.key) else { return try insert(record) }
        try replace(old, with: record.record)
    }

    /// Removes a record; both its key and its value must match the stored record.
    func remove(_ record: some StreamRecord) throws {
        try records.tree.remove(record.record, &records.space)
        records.isChanged = true
    }

    private func replace(_ old: Bytes, with new: Bytes) throws {
        guard !old.equals(new) else { return }
        try old.withUnsafeBytes { old in
            try new.withUnsafeBytes { try records.tree.replace(old, with: $0, &records.space) }
        }
        try records.changed()
    }

    private func stored(_ key: [UInt8]) throws -> Bytes? {
        let found = try key.withUnsafeBytes { try records.tree.element(near: $0, records.space) }
        return found?.prefix(key.count).equals(key[...]) == true ? found : nil
    }

    // MARK: Ranges

    /// Returns the ranks of the records whose key starts with `prefix`.
    func ranks(_ prefix: [UInt8]) throws -> Range<Int> { try range(rank(of: prefix), end(of: prefix)) }

    /// Returns the ranks of the records whose key starts with `prefix` and whose id is in `first...last`.
    ///
    /// The range is empty if `first` is nil.
    func ranks(_ prefix: [UInt8], from first: StreamID?, through last: StreamID = .max) throws -> Range<Int> {
        guard let first, first <= last else { return 0..<0 }
        return try range(
            rank(of: prefix.with(first)),
            last.next.map { try rank(of: prefix.with($0)) } ?? end(of: prefix)
        )
    }

    /// Visits records while `body` returns true; `body` must not change the stream.
    func visit<Record: StreamRecord>(_ ranks: Range<Int>, _ body: (Record) throws -> Bool) throws {
        try records.visit(ranks) { try body(Record(record: $0.member)) }
    }

    func forEach<Record: StreamRecord>(_ ranks: Range<Int>, _ body: (Record) throws -> Void) throws {
        try visit(ranks) { (record: Record) in
            try body(record)
            return true
        }
    }

    func all<Record: StreamRecord>(_ ranks: Range<Int>, as type: Record.Type) throws -> [Record] {
        var found: [Record] = []
        try records.visit(ranks) { element in
            try workspace.hold(element.member.count)
            found.append(try Record(record: element.member))
            return true
        }
        return found
    }

    private func range(_ start: Int, _ end: Int) throws -> Range<Int> {
        guard start <= end else { throw DecodingError.inconsistent("records out of order") }
        return start..<end
    }

    private func rank(of key: [UInt8]) throws -> Int { try records.tree.rank(of: key[...], records.space) }

    private func end(of prefix: [UInt8]) throws -> Int {
        guard prefix[0] != StreamSection.entry.rawValue else { return records.count }
        // Incrementing the last byte cannot overflow. That byte is either a `StreamSection` tag or the end of a varint,
        // so it is below 128.
        return try rank(of: prefix.dropLast() + [prefix[prefix.count - 1] + 1])
    }

    // MARK: Entries

    func entries() throws -> Range<Int> { try ranks(StreamEntry.prefix) }

    func entries(after id: StreamID) throws -> Range<Int> { try ranks(StreamEntry.prefix, from: id.next) }

    func entry(_ id: StreamID) throws -> StreamEntry? { try find(StreamEntry.prefix.with(id)) }

    func entry(at rank: Int) throws -> StreamEntry {
        try StreamEntry(record: records.tree.element(at: rank, records.space))
    }

    func firstEntry() throws -> StreamEntry? { try entries().first.map(entry(at:)) }

    func lastEntry() throws -> StreamEntry? { try entries().last.map(entry(at:)) }
}
