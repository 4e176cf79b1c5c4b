import KVBase
import KVStorage

/// A read-only store whose rows come from closures, so that overlays can run on fetched or recorded rows.
///
/// SENDABLE: created and used by one worker.
final class BorrowedRows: RowStore, @unchecked Sendable {
    /// Visits listed keys in ascending order.
    ///
    /// SAFETY: `key` and `value` point into `buffer`, which lives until the cursor moves.
    final class Cursor: RowCursor {
        private let firstRow: (_ from: [UInt8]) -> Grant.Row?
        private var buffer: UnsafeMutableRawBufferPointer?
        private(set) var key = UnsafeRawBufferPointer.empty
        private(set) var value = UnsafeRawBufferPointer.empty

        fileprivate init(_ firstRow: @escaping ([UInt8]) -> Grant.Row?) { self.firstRow = firstRow }

        deinit { buffer?.deallocate() }

        var isValid: Bool { buffer != nil }

        func seek(to start: [UInt8]) {
            buffer.take()?.deallocate()
            guard case (let rowKey, let row?)? = firstRow(start) else { return }
            let copy = UnsafeMutableRawBufferPointer.allocate(byteCount: rowKey.count + row.count, alignment: 1)
            copy.copyBytes(from: rowKey + row)
            (buffer, key, value) = (
                copy, .init(rebasing: copy[..<rowKey.count]), .init(rebasing: copy[rowKey.count...])
            )
        }

        func next() { seek(to: Array(key) + [0]) }
        func seek(before key: [UInt8]) { preconditionFailure("scripts list keys in ascending order") }
        func previous() { preconditionFailure("scripts list keys in ascending order") }
    }

    let mark: TabletMark
    private let row: (_ rowKey: UnsafeRawBufferPointer) -> [UInt8]??
    private let firstRow: (_ from: [UInt8]) -> Grant.Row?

    /// Creates a store.
    ///
    /// `row` returns `.some(nil)` for an absent row. For a page it may return nil, which interrupts the command.
    init(
        _ mark: TabletMark,
        row: @escaping (UnsafeRawBufferPointer) -> [UInt8]??,
        firstRow: @escaping ([UInt8]) -> Grant.Row?
    ) {
        (self.mark, self.row, self.firstRow) = (mark, row, firstRow)
    }

    func seed(of shard: ShardID) -> ShardStateMachine<BorrowedRows>.Seed {
        .init(shard: shard, store: self, mark: mark, plantedBugs: [], revisionOrigin: mark.revision)
    }

    func withRow(
        _ key: UnsafeRawBufferPointer,
        at moment: Void?,
        memoryOnly: Bool,
        _ body: (UnsafeRawBufferPointer) -> Void
    ) -> RowPresence {
        guard let known = row(key) else { return .needsDisk }
        known?.withUnsafeBytes(body)
        return known == nil ? .absent : .found
    }

    func write(_ batch: borrowing WriteBatch, mark: TabletMark) { preconditionFailure("an overlay never commits") }
    func makeRoom(for batch: borrowing WriteBatch) -> Bool { false }
    func snapshot() {}
    func makeCursor(at snapshot: Void?) -> Cursor { Cursor(firstRow) }
}
