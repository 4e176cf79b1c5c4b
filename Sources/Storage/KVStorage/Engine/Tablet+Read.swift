import Synchronization

extension Tablet {
    /// The size of the longest value on disk, or 0 if all values are below 16 KiB.
    ///
    /// Tables written by older releases are not included. Thread-safe.
    package var longValueBytes: Int { currentView.version.longValueBytes }

    /// Looks up a key, at `snapshot` or now, and passes the result to `body` without copying.
    ///
    /// Thread-safe. With `memoryOnly`, `body` gets `.needsDisk` instead of waiting for the disk.
    ///
    /// The key's slot is not checked. For a foreign row, the result depends on how far cleaning has got.
    /// - Throws: `file` or `corruption` if a required block cannot be read.
    package func get<R>(
        _ key: UnsafeRawBufferPointer,
        at snapshot: Snapshot? = nil,
        memoryOnly: Bool = false,
        _ body: (GetResult) -> R
    ) throws(StorageError) -> R {
        if let view = snapshot?.view { return try view.get(key, body) }
        // Load the view before the sequence number. In the opposite order, a compaction between the two loads could
        // drop a version that this read needs.
        let view = currentView
        let sequence = snapshot?.sequence ?? visible.load(ordering: .acquiring)
        let row = try lookUp(ByteView(key), in: view, at: sequence, memoryOnly: memoryOnly, wantsValue: true)
        defer { withExtendedLifetime(view) { withExtendedLifetime(row.pin) {} } }
        return body(row.result)
    }

    /// Like `get`, but reads no value file; `body` may get only the value's head (see `RowValues`).
    ///
    /// The second argument of `body` is the number of bytes that follow those that it gets.
    package func getHead<R>(
        _ key: UnsafeRawBufferPointer,
        at snapshot: Snapshot? = nil,
        memoryOnly: Bool = false,
        _ body: (GetResult, _ omittedBytes: Int) -> R
    ) throws(StorageError) -> R {
        if let view = snapshot?.view { return try view.getHead(key, body) }
        let view = currentView
        let sequence = snapshot?.sequence ?? visible.load(ordering: .acquiring)
        return try getHead(ByteView(key), in: view, at: sequence, memoryOnly: memoryOnly, body)
    }

    @inline(__always)
    func getHead<R>(
        _ key: ByteView,
        in view: ReadView,
        at sequence: UInt64,
        memoryOnly: Bool,
        _ body: (GetResult, _ omittedBytes: Int) -> R
    ) throws(StorageError) -> R {
        let row = try lookUp(key, in: view, at: sequence, memoryOnly: memoryOnly, wantsValue: false)
        defer { withExtendedLifetime(view) { withExtendedLifetime(row.pin) {} } }
        return body(row.result, row.omittedBytes)
    }

    @inline(__always)
    func lookUp(
        _ key: ByteView,
        in view: ReadView,
        at sequence: UInt64,
        memoryOnly: Bool,
        wantsValue: Bool
    ) throws(StorageError) -> PinnedRow {
        let (hash, seekTag) = (hashKey(key), EntryTag.seek(sequence))
        var (result, older) = (view.active.lookUp(key, hash, seekTag), 1)
        while result == nil, older < view.memtables.count {
            result = view.memtables[older].lookUp(key, hash, seekTag)
            older += 1
        }
        if let result { return PinnedRow(result: result) }
        do throws(StorageError) {
            return try search(view.version, key, hash, seekTag, memoryOnly: memoryOnly, wantsValue: wantsValue)
        } catch {
            noteReadError(error)
            throw error
        }
    }

    /// Registers a key that will be read soon, so that its value can be prefetched into the CPU cache.
    ///
    /// Home scheduler only.
    package func announceRead(_ key: UnsafeRawBufferPointer, to prefetch: inout ReadPrefetch) {
        prefetch.add(ByteView(key), in: active)
    }

    /// Like `announceRead`, but thread-safe, which costs a lock.
    package func announceReadOnWorker(_ key: UnsafeRawBufferPointer, to prefetch: inout ReadPrefetch) {
        prefetch.add(ByteView(key), in: currentView.active)
    }

    @inline(never)
    private func search(
        _ version: Version,
        _ key: ByteView,
        _ hash: UInt64,
        _ seekTag: UInt64,
        memoryOnly: Bool,
        wantsValue: Bool
    ) throws(StorageError) -> PinnedRow {
        let sequence = EntryTag.sequence(seekTag)
        for number in 0..<Version.levelCount {
            let level = version.levels[number]
            var position = 0
            var end = level.files.count
            if end == 0 { continue }
            if number > 0 {
                position = level.firstNotBefore(key)
                end = min(end, position + 1)
            }
            while position < end {
                defer { position += 1 }
                guard level.mayHold(position, key) else { continue }
                guard let reader = try level.files[position].open(memoryOnly: memoryOnly) else {
                    return PinnedRow(result: .needsDisk)
                }
                let covered = reader.ranges?.newestCovering(key, at: sequence) ?? 0
                switch try reader.find(key, hash, seekTag, memoryOnly: memoryOnly) {
                case .absent: break
                case .needsDisk: return PinnedRow(result: .needsDisk)
                case .found(let tag, let value, let pin):
                    if !EntryTag.holdsValue(tag) || EntryTag.sequence(tag) < covered {
                        return PinnedRow(result: .absent)
                    }
                    guard EntryTag.isSeparated(tag) else { return PinnedRow(result: .found(value.buffer), pin: pin) }
                    let reference = try ValueReference(value, in: reader.path)
                    guard wantsValue else {
                        let omitted = reference.length - reference.head.count
                        return PinnedRow(result: .found(reference.head.buffer), omittedBytes: omitted, pin: pin)
                    }
                    let values = ValueLookup(version.values, in: options.directory)
                    let whole = try values.find(reference, of: key, memoryOnly: memoryOnly)
                    return PinnedRow(result: whole.map { .found($0.value.buffer) } ?? .needsDisk, pin: whole?.pin)
                }
                if covered > 0 { return PinnedRow(result: .absent) }
            }
        }
        return PinnedRow(result: .absent)
    }

    /// Looks a key up and copies its value; nil if it is absent.
    ///
    /// Thread-safe.
    package func get(_ key: [UInt8], at snapshot: Snapshot? = nil) throws(StorageError) -> [UInt8]? {
        try key.withUnsafeBufferPointer { (bytes) throws(StorageError) -> [UInt8]? in
            try get(UnsafeRawBufferPointer(bytes), at: snapshot) { result in
                if case .found(let value) = result { return [UInt8](value) }
                return nil
            }
        }
    }

    /// Takes a snapshot of the current state; thread-safe.
    package func snapshot() -> Snapshot {
        pinned.withLock { _ in snapshots.make { visible.load(ordering: .acquiring) } }
    }

    /// Returns the current sequence for an iterator that has no snapshot.
    ///
    /// From now on, rows up to that sequence are not overwritten in place.
    private func pinVisible() -> UInt64 {
        pinned.withLock { sequence in
            sequence = visible.load(ordering: .acquiring)
            return sequence
        }
    }

    /// Creates an iterator over `lower ..< upper`, at `snapshot` or now; a nil bound is unlimited.
    ///
    /// It is invalid until the first seek, and may read the disk. Any thread may create it, but only one may use it at
    /// a time. It skips the rows that were foreign when the snapshot was taken. Without `readsValues`, it reads no value
    /// file, and may give only a value's head.
    /// - Throws: `file` or `corruption` if a table cannot be opened.
    package func makeIterator(
        _ snapshot: Snapshot? = nil,
        lower: [UInt8]? = nil,
        upper: [UInt8]? = nil,
        fillCache: Bool = true,
        readsValues: Bool = true
    ) throws(StorageError) -> TabletIterator {
        precondition(snapshot?.view == nil, "an iterator needs a registered snapshot")
        let view = currentView
        let sequence = snapshot?.sequence ?? pinVisible()
        return try TabletIterator(
            view,
            of: self,
            snapshot: snapshot,
            sequence: sequence,
            lower: lower,
            upper: upper,
            fillCache: fillCache,
            readsValues: readsValues
        )
    }

    /// Creates an iterator over the keys that begin with `prefix`; see the other `makeIterator` for details.
    package func makeIterator(
        _ snapshot: Snapshot? = nil,
        prefix: [UInt8],
        fillCache: Bool = true
    ) throws(StorageError) -> TabletIterator {
        try makeIterator(snapshot, lower: prefix, upper: KeyPrefix.end(of: prefix), fillCache: fillCache)
    }

    /// Marks the tablet as damaged if a read error is permanent.
    func noteReadError(_ error: StorageError) {
        if isLasting(error) { enter(.damaged(error)) }
    }

    /// Whether an error is permanent: corruption, or a table that is still unreadable after half a minute.
    func isLasting(_ error: StorageError) -> Bool {
        if case .corruption = error { return true }
        guard case .file(let error) = error, error.operation == .read, error.reason == .inputOutput,
            SSTableFormat.isTable(error.path)
        else { return false }
        let now = options.clock.monotonicNanoseconds
        let first = background.withLock { state in
            let first = state.readRefusals[error.path] ?? now
            state.readRefusals[error.path] = first
            return first
        }
        guard now >= first + Self.readRefusalMax else { return false }
        // Two reads of this table have failed at least 30 seconds apart, but both failures could have been transient.
        // Verify the whole table to find out whether the error is permanent.
        do throws(StorageError) { try SSTableCheck.run(options.fileSystem, error.path) } catch { return true }
        background.withLock { $0.readRefusals[error.path] = nil }
        return false
    }

    private static var readRefusalMax: UInt64 { 30_000_000_000 }
}

extension Memtable {
    /// Returns nil if this memtable neither holds the key nor deletes it.
    fileprivate func lookUp(_ key: ByteView, _ hash: UInt64, _ seekTag: UInt64) -> GetResult? {
        let cover = rangeTombstones?.newestCovering(key, at: EntryTag.sequence(seekTag)) ?? 0
        let node = find(key, hash: hash, seekTag)
        guard node != 0 else { return cover > 0 ? .absent : nil }
        let tag = list.tag(node)
        guard EntryTag.kind(tag) == WriteKind.put, EntryTag.sequence(tag) >= cover else { return .absent }
        return .found(list.value(node).buffer)
    }
}

/// Computes the bounds of a prefix scan.
enum KeyPrefix {
    /// The exclusive upper bound of the keys that begin with `prefix`; nil if there is no such bound.
    static func end(of prefix: [UInt8]) -> [UInt8]? {
        guard let last = prefix.lastIndex(where: { $0 < 0xff }) else { return nil }
        return Array(prefix[..<last]) + [prefix[last] + 1]
    }
}
