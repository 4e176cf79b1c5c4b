import KVBase
import Synchronization

/// Finds the rows of a tablet that expire within a time range, in small steps and in no particular order.
///
/// It reads at most one data block per expiring row, regardless of the tablet's size. Replaced and deleted rows are
/// skipped, and so are the rows that were foreign when the scan began. The scan keeps its unread memtables and tables
/// alive, so finish or drop it soon. Run it on a worker thread.
package struct ExpiryScan: Sendable {
    /// The highest sequence number that this scan covers; newer rows are left to the next scan.
    package let sequence: UInt64
    /// Whether rows may be missing, because a table has no index yet or could not be read.
    package private(set) var hasGaps = false

    /// The number of bytes read that count as one unit of work.
    ///
    /// A unit is one row lookup, which takes about as long as reading this many bytes.
    private static let bytesPerWork = 512

    private let tablet: Tablet
    private let query: ExpiryQuery
    private let foreign: ForeignRows?
    private var memtables: [Memtable] = []
    private var tables: [SSTableFile] = []
    /// The matching nodes still to visit in `memtables.last`; nil until its expiry index has been searched.
    private var nodes: ArraySlice<UInt32>?
    /// The matching blocks still to read in `tables.last`; nil until its expiry index has been searched.
    private var blocks: ArraySlice<Int>?

    package init(_ tablet: Tablet, _ query: ExpiryQuery) {
        self.tablet = tablet
        self.query = query
        foreign = ForeignRows(tablet.options.slots, outside: tablet.snapshots.slots)
        // Read the sequence number before taking the view, so that the view contains every row up to that number.
        sequence = tablet.lastSequence
        guard tablet.options.expiry != nil else { return }
        let view = tablet.currentView
        memtables = view.memtables
        for level in view.version.levels {
            for file in level.files {
                if file.expirySteps == nil { hasGaps = true }
                if file.mayExpire(in: steps(of: file)) { tables.append(file) }
            }
        }
    }

    package var isAtEnd: Bool { memtables.isEmpty && tables.isEmpty }

    /// Examines one memtable entry or one block, and calls `body` with the key and at least the head of each row found.
    ///
    /// - Returns: The work done, where one unit equals one row lookup.
    package mutating func step(_ body: (UnsafeRawBufferPointer, UnsafeRawBufferPointer) -> Void) -> Int {
        guard let expiry = tablet.options.expiry else { return 0 }
        do throws(StorageError) {
            if let memtable = memtables.last { return try step(in: memtable, expiry, body) }
            if let table = tables.last { return try step(in: table, expiry, body) }
        } catch {
            // One bad block must not keep all other rows from expiring.
            tablet.noteReadError(error)
            hasGaps = true
        }
        return 1
    }

    private mutating func step(
        in memtable: Memtable,
        _ expiry: RowExpiry,
        _ body: (UnsafeRawBufferPointer, UnsafeRawBufferPointer) -> Void
    ) throws(StorageError) -> Int {
        // Search a copy of the expiry index, so that the search does not block the writer.
        if nodes == nil { nodes = memtable.expiries.withLock { $0 }.nodes(for: query)[...] }
        let list = memtable.list
        while let node = nodes?.popFirst() {
            guard list.newerLink(node).pointee.load(ordering: .acquiring) == 0 else { continue }
            if try visit(list.key(node), list.tag(node), list.value(node), expiry, body) { return 1 }
        }
        memtables.removeLast()
        nodes = nil
        return 1
    }

    private mutating func step(
        in table: SSTableFile,
        _ expiry: RowExpiry,
        _ body: (UnsafeRawBufferPointer, UnsafeRawBufferPointer) -> Void
    ) throws(StorageError) -> Int {
        if blocks == nil {
            // Assign an empty list first. If the lookup below throws, the next step then skips this table instead of
            // retrying.
            blocks = []
            blocks = try table.blocks(expiringIn: steps(of: table))[...]
        }
        guard let block = blocks?.popFirst() else {
            tables.removeLast()
            blocks = nil
            return 1
        }
        var (lookups, bytes) = (1, 0)
        // Cache the block, because looking up and removing its rows will read it again.
        try table.openReader().forEachEntry(inBlock: block, fillCache: true) { (key, tag, value) throws(StorageError) in
            bytes += key.count + value.count
            if try visit(key, tag, value, expiry, body) { lookups += 1 }
        }
        return lookups + bytes / Self.bytesPerWork
    }

    /// Returns whether the entry matches the query.
    ///
    /// If it does, this looks up the key's current row and passes that row to `body`.
    @inline(__always)
    private func visit(
        _ key: ByteView,
        _ tag: UInt64,
        _ value: ByteView,
        _ expiry: RowExpiry,
        _ body: (UnsafeRawBufferPointer, UnsafeRawBufferPointer) -> Void
    ) throws(StorageError) -> Bool {
        let (moment, written) = (expiry.moment(key, tag, value), EntryTag.sequence(tag))
        guard moment > query.after(forSequence: written), moment <= query.through, written <= sequence else {
            return false
        }
        if let foreign, foreign.contains(key) { return false }
        try tablet.getHead(key.buffer) { result, _ in
            // Skip the key if it has since been deleted or given a different expiry. A new expiry has its own index
            // entry.
            guard case .found(let row) = result, expiry.moment(key, ByteView(row)) == moment else { return }
            body(key.buffer, row)
        }
        return true
    }

    private func steps(of table: SSTableFile) -> Range<UInt64> {
        let after = query.after(forSequence: table.metadata.sequenceMax)
        guard after < query.through else { return 0..<0 }
        return ExpiryIndex.step(of: after)..<ExpiryIndex.step(of: query.through) + 1
    }
}
