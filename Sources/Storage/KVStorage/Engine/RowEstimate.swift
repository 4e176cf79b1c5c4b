/// Samples the visible rows of a key range, with the same few reads whatever the tablet's size.
///
/// 1. It picks blocks at even distances in the tables, and entries at growing distances in the memtables.
/// 2. It looks up a few entries of each block, because newer entries may have replaced or deleted them.
///
/// The same tables give the same blocks, so a repeated estimate finds them in the cache. Run it on a worker.
package struct RowEstimate {
    /// Gets a row's key, at least the head of its value, and the number of rows that it stands for.
    package typealias Visitor = (_ key: UnsafeRawBufferPointer, _ head: UnsafeRawBufferPointer, _ rows: Double) -> Void

    private static let blockCount: UInt64 = 32
    private static let lookupsPerBlock = 4
    private static let lookupsPerDistance = 16

    private let tablet: Tablet
    private let snapshot: Snapshot
    private let bounds: (lower: [UInt8], upper: [UInt8])
    private let foreign: ForeignRows?

    /// Two versions of a row must differ in the heads of their values; otherwise both count.
    package init(of tablet: Tablet, at snapshot: Snapshot, lower: [UInt8], upper: [UInt8]) {
        (self.tablet, self.snapshot, bounds) = (tablet, snapshot, (lower, upper))
        foreign = ForeignRows(tablet.options.slots, outside: snapshot.slots)
    }

    package func run(_ visit: Visitor) throws(StorageError) {
        let view = tablet.currentView
        for memtable in view.memtables { try sample(memtable, visit) }
        let tables = view.version.allTables.map(\.file).filter {
            $0.metadata.overlaps(smallest: bounds.lower, largest: bounds.upper)
        }
        let distance = tables.reduce(0) { $0 + $1.metadata.size } / Self.blockCount + 1
        var offset = distance / 2
        for table in tables {
            let size = table.metadata.size
            while offset < size {
                let reader = try table.openReader()
                let blocks = Double(reader.blockCount)
                let block = Int(blocks * Double(offset) / Double(size))
                let weight = blocks * Double(distance) / Double(size)
                if block < reader.blockCount { try sample(block, of: reader, standingFor: weight, visit) }
                offset += distance
            }
            offset -= size
        }
    }

    private func sample(_ memtable: Memtable, _ visit: Visitor) throws(StorageError) {
        let merge = MergeCursor(memtables: [memtable], runs: [])
        try bounds.lower.withView { (lower) throws(StorageError) in try merge.seek(lower, .max) }
        var position = 0
        // The writer may be adding entries, so their number is unknown. The distance doubles as they turn out many.
        var (distance, lookups) = (1, 0)
        while merge.isValid, isInside(merge.key) {
            if position == 0 {
                try check(merge.key, merge.tag, merge.value, standingFor: Double(distance), visit)
                (position, lookups) = (distance, lookups + 1)
                if lookups.isMultiple(of: Self.lookupsPerDistance) { distance *= 2 }
            }
            position -= 1
            try merge.next()
        }
    }

    private func sample(
        _ block: Int,
        of reader: SSTableReader,
        standingFor blocks: Double,
        _ visit: Visitor
    ) throws(StorageError) {
        var (count, position) = (0, 0)
        try reader.forEachEntry(inBlock: block, fillCache: true) { key, _, _ in if isInside(key) { count += 1 } }
        let lookups = min(count, Self.lookupsPerBlock)
        let picks = (0..<lookups).map { (2 * $0 + 1) * count / (2 * lookups) }
        try reader.forEachEntry(inBlock: block, fillCache: true) { (key, tag, value) throws(StorageError) in
            guard isInside(key) else { return }
            defer { position += 1 }
            guard picks.contains(position) else { return }
            try check(key, tag, value, standingFor: blocks * Double(count) / Double(lookups), visit)
        }
    }

    private func isInside(_ key: ByteView) -> Bool {
        bounds.lower.withView { compareBytes($0, key) <= 0 } && bounds.upper.withView { compareBytes(key, $0) < 0 }
    }

    /// Visits an entry if it is the version that the snapshot sees.
    private func check(
        _ key: ByteView,
        _ tag: UInt64,
        _ stored: ByteView,
        standingFor rows: Double,
        _ visit: Visitor
    ) throws(StorageError) {
        guard EntryTag.holdsValue(tag), EntryTag.sequence(tag) <= snapshot.sequence, foreign?.contains(key) != true
        else { return }
        let head = EntryTag.isSeparated(tag) ? try ValueReference(stored, in: tablet.options.directory).head : stored
        try tablet.getHead(key.buffer, at: snapshot) { result, _ in
            guard case .found(let found) = result, sharedPrefix(ByteView(found), head) == min(found.count, head.count)
            else { return }
            visit(key.buffer, found, rows)
        }
    }
}
