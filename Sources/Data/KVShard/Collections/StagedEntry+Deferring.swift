import KVBase
import KVCollections
import KVRequests
import KVStorage

// Buffers the rows changed by collection commands, and writes each row once at the end of the entry.

/// A `PackedEdit` whose new row is in `rowBuffer`.
private struct BufferedEdit {
    let type: ValueType
    let size: Int
    /// The reply, if it is an integer; any other reply is in `tokenBuffer`.
    let number: Int64?
}

extension StagedEntry {
    /// Stages a command's row changes.
    ///
    /// If the entry has no room for them, the method stages nothing and returns false.
    mutating func stage(_ changes: RowChanges) -> Bool {
        guard !changes.isEmpty else { return true }
        var growth = collections.pages.growth(byMerging: changes.pages)
        for (key, row) in changes.keys {
            growth += known[known.index(of: key)].growth(toRowOf: row?.bytes.count ?? 0, keyCount: key.count)
        }
        guard reserve(growth) else { return false }
        collections.pages.merge(changes.pages)
        if !changes.pages.isEmpty { mark.flags.insert(.holdsCollections) }
        let lastID = mark.revision + changes.idsUsed
        for (key, row) in changes.keys {
            let index = known.index(of: key)
            (row?.bytes ?? []).withUnsafeBytes { deferWrite($0, row?.kind, row?.expiresAt ?? 0, at: index) }
        }
        mark.revision = max(mark.revision, lastID)
        if demand.contains(.changes) { events.append(changes.events) }
        return true
    }

    /// Tries to stage a command with the `PackedEdit` fast path.
    ///
    /// If the fast path cannot handle the command, returns nil and stages nothing.
    mutating func editPacked(_ collection: CollectionRequest, _ key: UnsafeRawBufferPointer) -> StagedReply? {
        guard collection.command.keyLayout == .first else { return nil }
        // The key is known already. Unlike `position(of:)`, a mutating method does not retain the arrays of `known`.
        let index = known.add(key)
        let (before, isLive) = (known[index], known[index].isLive(at: mark.loggedTime))
        guard before.state == .present || before.state == .absent else { return nil }
        let edited = arena.withUnsafeBytes { arena -> BufferedEdit? in
            let row = isLive ? (before.kind, UnsafeRawBufferPointer(rebasing: arena[before.bytes])) : nil
            if let edit = PackedAddition(collection, on: row) {
                return buffer(edit.type, edit.size, edit.reply, edit.write)
            }
            return PackedRemoval(collection, on: row).map { buffer($0.type, $0.size, $0.reply, $0.write) }
        }
        guard let edited, reserve(before.growth(toRowOf: edited.size, keyCount: key.count)) else { return nil }
        let (isKept, expiresAt) = (edited.size > 0, isLive && edited.size > 0 ? before.expiresAt : 0)
        var answer = StagedReply(outcome: .result)
        rowBuffer.withUnsafeBytes { bytes in
            let row = UnsafeRawBufferPointer(rebasing: bytes[..<edited.size])
            deferWrite(row, isKept ? ValueKind(edited.type) : nil, expiresAt, at: index)
        }
        let start = arena.count
        if let number = edited.number { arena.append(token: .integer(number)) } else { arena += tokenBuffer }
        answer.value = start..<arena.count
        if isKept { (answer.version, answer.expiresAt, answer.type) = (mark.revision, expiresAt, edited.type) }
        collections.workBytes += edited.size
        if demand.contains(.changes), let event = collection.command.usualEvent {
            if !isLive { events.append(.new, key) }
            events.append(event, key)
            if !isKept { events.append(.del, key) }
        }
        return answer
    }

    /// Copies an edit's row and reply into scratch buffers, because the edit holds pointers into the arena.
    @inline(__always)
    private mutating func buffer(
        _ type: ValueType,
        _ size: Int,
        _ reply: ResultToken,
        _ write: (UnsafeMutableRawBufferPointer) -> Void
    ) -> BufferedEdit {
        if rowBuffer.count < size { rowBuffer = Array(repeating: 0, count: max(256, 2 * size)) }
        rowBuffer.withUnsafeMutableBytes(write)
        if case .integer(let number) = reply { return BufferedEdit(type: type, size: size, number: number) }
        tokenBuffer.removeAll(keepingCapacity: true)
        tokenBuffer.append(token: reply)
        return BufferedEdit(type: type, size: size, number: nil)
    }

    /// Reserves additional bytes for the entry's collection changes; returns false if that would exceed the size limit.
    private mutating func reserve(_ growth: Int) -> Bool {
        let total = collections.byteCount + growth
        guard Limit.entryPageBytes.admits(total) || allowance.admits(rowBytes: total) else { return false }
        collections.byteCount = total
        return true
    }

    /// Stages a new row for the key at `index` in `known`.
    ///
    /// If `kind` is nil, the key's removal is staged instead.
    private mutating func deferWrite(
        _ bytes: UnsafeRawBufferPointer,
        _ kind: ValueKind?,
        _ expiresAt: UInt64,
        at index: Int
    ) {
        mark.revision += 1
        let (key, before, count) = (known.key(at: index), known[index], bytes.count)
        noteIfExpired(key, before)
        var (start, capacity) = (before.bytes.lowerBound, before.deferredCapacity ?? -1)
        if capacity < count || start < collections.arenaFloor {
            // If the row has already changed in this entry, reserve 50 % extra, because it is likely to keep growing.
            (start, capacity) = (arena.count, before.deferredCapacity == nil ? count : count + count / 2)
            arena.append(contentsOf: bytes)
            if capacity > count { arena.append(contentsOf: repeatElement(0, count: capacity - count)) }
        } else {
            arena.withUnsafeMutableBytes {
                UnsafeMutableRawBufferPointer(rebasing: $0[start...]).copyMemory(from: bytes)
            }
        }
        var after = KnownRow.absent
        if let kind {
            after = KnownRow(version: 0, expiresAt: expiresAt, bytes: 0..<0, kind: kind)
            if kind.type != .string {
                mark.flags.insert(.holdsCollections)
            } else if kind.isSpread {
                mark.flags.insert(.holdsLongStrings)
            }
            if expiresAt != 0 || kind.firstFieldExpiry != 0 { mark.flags.insert(.holdsExpiries) }
        } else {
            noteRemoval(of: key)
        }
        (after.version, after.bytes, after.deferredCapacity) = (mark.revision, start..<start + count, capacity)
        known.setDeferred(after, at: index)
        recordChange(kind == nil ? .del : .set, key, type: kind?.type ?? .string)
    }

    /// Adds the deferred rows and pages to the write batch.
    ///
    /// Replicas may visit the rows in different orders, so the row hashes are summed before they enter the chained hash.
    mutating func writeDeferredRows() {
        var sum: UInt64 = 0
        while let (key, row) = known.takeDeferred() {
            if row.bytes.count > WriteScale.elementBytesMin, row.kind.isSpread { collections.hasLongRoot = true }
            let valueCount = write(row, to: key)
            sum &+= batch.hash(ofLastRow: key.count + 1, valueCount, revision: mark.revision, after: 0)
        }
        collections.pages.visit(prefetch: prefetchMemory) { key, page in
            key.withRowKey { rowKey in
                if let page { page.withUnsafeBytes { batch.put(rowKey, $0) } } else { batch.delete(rowKey) }
                sum &+= batch.hash(ofLastRow: rowKey.count, page?.count ?? 0, revision: mark.revision, after: 0)
            }
        }
        var chained = ContentHash(mark.chainedHash)
        chained.add(sum)
        mark.chainedHash = chained.value
    }

    /// Adds the row or its deletion to the write batch, and returns the size of the value that was written.
    private mutating func write(_ row: KnownRow, to key: UnsafeRawBufferPointer) -> Int {
        guard row.state == .present else {
            batch.delete(TabletRows.userPrefix, key)
            return 0
        }
        return withUnsafeTemporaryAllocation(byteCount: TabletRows.headerBytesMax, alignment: 1) { scratch in
            let count = TabletRows.writeHeader(
                version: row.version,
                expiresAt: row.expiresAt,
                kind: row.kind,
                to: scratch
            )
            let header = UnsafeRawBufferPointer(rebasing: scratch[..<count])
            arena.withUnsafeBytes { arena in
                batch.put(
                    TabletRows.userPrefix,
                    key,
                    header,
                    UnsafeRawBufferPointer(rebasing: arena[row.bytes]),
                    .empty
                )
            }
            return count + row.bytes.count
        }
    }
}

extension KnownRows {
    fileprivate func index(of key: Bytes) -> Int {
        guard let index = key.withUnsafeBytes({ position(of: $0) }) else {
            preconditionFailure("a command wrote a key that it does not name")
        }
        return index
    }
}

extension KnownRow {
    /// How much the entry's staged data grows if this row is rewritten with `size` bytes.
    fileprivate func growth(toRowOf size: Int, keyCount: Int) -> Int {
        guard deferredCapacity == nil else { return size - bytes.count }
        return size + keyCount + CollectionFormat.rowOverheadBytes + TabletRows.headerBytesMax
    }
}
