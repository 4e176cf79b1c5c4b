package import KVStorage

extension Tablet: RowStore {
    /// Looks up a row and passes its value to `body` without copying it.
    package func withRow(
        _ key: UnsafeRawBufferPointer,
        at moment: Snapshot?,
        memoryOnly: Bool,
        _ body: (UnsafeRawBufferPointer) -> Void
    ) throws(StorageError) -> RowPresence {
        try get(key, at: moment, memoryOnly: memoryOnly) { $0.presence(body) }
    }

    package func withHead(
        _ key: UnsafeRawBufferPointer,
        at moment: Snapshot?,
        memoryOnly: Bool,
        _ body: (UnsafeRawBufferPointer, _ omittedBytes: Int) -> Void
    ) throws(StorageError) -> RowPresence {
        try getHead(key, at: moment, memoryOnly: memoryOnly) { result, omittedBytes in
            result.presence { body($0, omittedBytes) }
        }
    }

    package var homeWorkBytesMax: Int { options.homeWorkBytesMax }

    /// Returns nil if the tablet has a log of its own, which must get the batch first.
    package func makeBuilt(_ batch: borrowing WriteBatch, mark: TabletMark) -> BuiltBatch? {
        log == nil ? build(batch, mark: mark) : nil
    }

    @inline(__always)
    package func noteRead(of key: UnsafeRawBufferPointer) { options.shared.accesses.noteRead(of: key) }

    /// Returns a cursor over `snapshot`, or over the current data if `snapshot` is nil.
    ///
    /// The cursor does not fill the block cache, so it evicts nothing.
    package func makeCursor(at snapshot: Snapshot?) throws(StorageError) -> TabletIterator {
        try makeIterator(snapshot, fillCache: false)
    }

    package func makeCursorOverHeads(at snapshot: Snapshot?) throws(StorageError) -> TabletIterator {
        try makeIterator(snapshot, fillCache: false, readsValues: false)
    }

    package func makeCursor(at snapshot: Snapshot?, below end: [UInt8]) throws(StorageError) -> TabletIterator {
        try makeIterator(snapshot, upper: end)
    }
}

extension GetResult {
    /// Passes a value that was found to `body`.
    @inline(__always)
    fileprivate func presence(_ body: (UnsafeRawBufferPointer) -> Void) -> RowPresence {
        switch self {
        case .found(let value):
            body(value)
            return .found
        case .absent: return .absent
        case .needsDisk: return .needsDisk
        }
    }
}

extension TabletIterator: RowCursor {
    package func seek(to key: [UInt8]) throws(StorageError) { try seek(key) }

    package func seek(before key: [UInt8]) throws(StorageError) {
        try seekForPrevious(key)
        if isValid, self.key.elementsEqual(key) { try previous() }
    }
}
