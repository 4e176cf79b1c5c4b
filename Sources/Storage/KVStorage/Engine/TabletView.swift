import Synchronization

/// A tablet's rows after one batch, which any thread can read from memory without a lock.
///
/// A view costs less than a `Snapshot`, because the tablet does not know of it. It keeps the memtables and tables of
/// its moment alive instead, so hold it only briefly. It cannot read the rows under `TabletOptions.rewrittenPrefix`,
/// which are overwritten in place.
package struct TabletView: Sendable {
    package let tablet: Tablet
    let parts: ReadView
    let sequence: UInt64

    /// Like `Tablet.get` with `memoryOnly`.
    @inline(__always)
    package func get<R>(_ key: UnsafeRawBufferPointer, _ body: (GetResult) -> R) throws(StorageError) -> R {
        let row = try find(key)
        defer { withExtendedLifetime(parts) { withExtendedLifetime(row) {} } }
        return body(row.result)
    }

    /// Like `get`, but returns the row.
    @inline(__always)
    package func find(_ key: UnsafeRawBufferPointer) throws(StorageError) -> PinnedRow {
        if let prefix = tablet.options.rewrittenPrefix, key.first == prefix { return PinnedRow(result: .needsDisk) }
        return try tablet.lookUp(ByteView(key), in: parts, at: sequence, memoryOnly: true, wantsValue: true)
    }

    /// Like `Tablet.getHead` with `memoryOnly`.
    @inline(__always)
    package func getHead<R>(_ key: UnsafeRawBufferPointer, _ body: (GetResult, Int) -> R) throws(StorageError) -> R {
        if let prefix = tablet.options.rewrittenPrefix, key.first == prefix { return body(.needsDisk, 0) }
        return try tablet.getHead(ByteView(key), in: parts, at: sequence, memoryOnly: true, body)
    }

    /// Registers a key that will be read soon; keep the view until `prefetch` has run.
    @inline(__always)
    package func announceRead(_ key: UnsafeRawBufferPointer, to prefetch: inout ReadPrefetch) {
        prefetch.add(ByteView(key), inRetained: parts.active)
    }

    /// The view in the form that `Tablet.get` takes; iterators cannot use it.
    package var snapshot: Snapshot { Snapshot(self) }
}

extension Tablet {
    /// A view of the present rows.
    ///
    /// Home scheduler only.
    package var view: TabletView {
        TabletView(tablet: self, parts: currentView, sequence: visible.load(ordering: .relaxed))
    }
}
