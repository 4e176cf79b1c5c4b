import Synchronization

/// A bidirectional iterator over a consistent view of a tablet.
///
/// `key` and `value` are valid until the next move. If a move throws, the iterator becomes invalid.
// SENDABLE: its holder ensures that only one thread uses it at a time.
package final class TabletIterator: @unchecked Sendable {
    private let cursor: VisibleCursor
    private let view: ReadView
    private let snapshot: Snapshot?
    private let tablet: Tablet
    private let fillCache: Bool
    /// Nil if the iterator gives only the heads of values that are in value files.
    private var values: ValueLookup?
    /// The current value or its head, if it is not in the cursor.
    private var separated: (bytes: ByteView, length: Int)?

    @export(interface)
    init(
        _ view: ReadView,
        of tablet: Tablet,
        snapshot: Snapshot?,
        sequence: UInt64,
        lower: [UInt8]?,
        upper: [UInt8]?,
        fillCache: Bool,
        readsValues: Bool
    ) throws(StorageError) {
        self.view = view
        self.snapshot = snapshot
        self.tablet = tablet
        self.fillCache = fillCache
        values = readsValues ? ValueLookup(view.version.values, in: tablet.options.directory) : nil
        var runs: [SSTableRun] = []
        var tombstones: [RangeTombstone] = []
        var memtables: [Memtable] = []
        for memtable in view.memtables {
            if let ranges = memtable.rangeTombstones { tombstones += ranges.tombstones }
            // Skip empty memtables: any later entry is newer than `sequence`, and thus invisible.
            if memtable.list.first() != 0 { memtables.append(memtable) }
        }
        for number in 0..<Version.levelCount {
            let level = view.version.levels[number]
            if level.files.isEmpty { continue }
            let chosen = Self.tables(of: level, lower, upper)
            if chosen.isEmpty { continue }
            if level.hasRanges {
                for position in chosen where level.files[position].metadata.rangeCount > 0 {
                    if let ranges = try level.files[position].openReader().ranges { tombstones += ranges.tombstones }
                }
            }
            if number == 0 {
                for position in chosen where Self.mayHold(level, position, lower, upper) {
                    runs.append(SSTableRun(level, position..<(position + 1), fillCache: fillCache))
                }
            } else {
                runs.append(SSTableRun(level, chosen, fillCache: fillCache))
            }
        }
        let relevant = tombstones.isEmpty ? [] : tombstones.filter { $0.sequence <= sequence }
        cursor = VisibleCursor(
            MergeCursor(memtables: memtables, runs: runs),
            sequence: sequence,
            ranges: relevant.isEmpty ? nil : RangeTombstoneSet(relevant),
            foreign: ForeignRows(tablet.options.slots, outside: snapshot.map(\.slots) ?? tablet.snapshots.slots),
            lower: lower,
            upper: upper
        )
    }

    deinit {
        let skipped = cursor.skippedDeletions
        if skipped > 0 { tablet.counters.skippedDeletions.add(skipped, ordering: .relaxed) }
    }

    /// The smallest index range that includes every table overlapping the bounds.
    private static func tables(of level: Level, _ lower: [UInt8]?, _ upper: [UInt8]?) -> Range<Int> {
        if lower == nil, upper == nil { return level.files.indices }
        let indices = level.files.indices
        guard let first = indices.first(where: { mayHold(level, $0, lower, upper) }),
            let last = indices.last(where: { mayHold(level, $0, lower, upper) })
        else { return 0..<0 }
        return first..<(last + 1)
    }

    private static func mayHold(_ level: Level, _ position: Int, _ lower: [UInt8]?, _ upper: [UInt8]?) -> Bool {
        if let upper, compareKeys(level.files[position].metadata.smallest, upper) >= 0 { return false }
        if let lower, level.files[position].metadata.endsBefore(lower) { return false }
        return true
    }

    /// Whether the iterator is positioned at a key.
    package var isValid: Bool { cursor.isValid }

    /// The current key.
    ///
    /// - Precondition: `isValid`.
    package var key: UnsafeRawBufferPointer { cursor.key.buffer }

    /// The current value; only its head if it is in a value file, and the iterator reads no values.
    ///
    /// - Precondition: `isValid`.
    package var value: UnsafeRawBufferPointer { (separated?.bytes ?? cursor.value).buffer }

    /// The length of the whole current value.
    ///
    /// - Precondition: `isValid`.
    package var valueLength: Int { separated?.length ?? cursor.value.count }

    package func seekToFirst() throws(StorageError) {
        do throws(StorageError) { try cursor.seekToFirst() } catch { throw noted(error) }
        try settle()
    }

    package func seekToLast() throws(StorageError) {
        do throws(StorageError) { try cursor.seekToLast() } catch { throw noted(error) }
        try settle()
    }

    /// Moves to the first key at or after `key`.
    @export(interface)
    package func seek(_ key: UnsafeRawBufferPointer) throws(StorageError) {
        do throws(StorageError) { try cursor.seek(ByteView(key)) } catch { throw noted(error) }
        try settle()
    }

    /// Moves to the last key at or before `key`.
    package func seekForPrevious(_ key: UnsafeRawBufferPointer) throws(StorageError) {
        do throws(StorageError) { try cursor.seekForPrevious(ByteView(key)) } catch { throw noted(error) }
        try settle()
    }

    package func next() throws(StorageError) {
        do throws(StorageError) { try cursor.next() } catch { throw noted(error) }
        try settle()
    }

    package func previous() throws(StorageError) {
        do throws(StorageError) { try cursor.previous() } catch { throw noted(error) }
        try settle()
    }

    /// Moves to the first key at or after `key`.
    package func seek(_ key: [UInt8]) throws(StorageError) {
        try key.withUnsafeBufferPointer { (bytes) throws(StorageError) in try seek(UnsafeRawBufferPointer(bytes)) }
    }

    /// Moves to the last key at or before `key`.
    package func seekForPrevious(_ key: [UInt8]) throws(StorageError) {
        try key.withUnsafeBufferPointer { (bytes) throws(StorageError) in
            try seekForPrevious(UnsafeRawBufferPointer(bytes))
        }
    }

    @inline(__always)
    private func settle() throws(StorageError) {
        separated = nil
        if cursor.isValid, cursor.isSeparated { try followReference() }
    }

    @inline(never)
    private func followReference() throws(StorageError) {
        do throws(StorageError) {
            let reference = try ValueReference(cursor.value, in: tablet.options.directory)
            let value = try values?.read(reference, of: cursor.key, fillCache: fillCache)
            separated = (value ?? reference.head, reference.length)
        } catch {
            cursor.invalidate()
            throw noted(error)
        }
    }

    private func noted(_ error: StorageError) -> StorageError {
        tablet.noteReadError(error)
        return error
    }
}
