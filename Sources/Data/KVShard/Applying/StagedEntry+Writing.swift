import KVBase
import KVCollections
import KVRequests
import KVStorage

// Adds single rows to the entry's batch, and keeps the parts of replies.

extension StagedEntry {
    /// Stages a change to a key's row, and returns the new row's size in bytes.
    mutating func put(
        _ key: UnsafeRawBufferPointer,
        _ change: Decision.Change,
        kind: ValueKind = .string,
        by operation: Operation,
        _ answer: inout StagedReply
    ) -> Int {
        withUnsafeTemporaryAllocation(byteCount: NewRow.scratchBytes, alignment: 1) { scratch in
            let row = NewRow(change, version: mark.revision + 1, kind: kind, scratch)
            guard hasRoom(forRowOf: key.count + row.count, by: operation) else {
                answer = failedAsFull()
                return 0
            }
            stagedBytes += key.count + row.count + 24
            write(key, row, &answer)
            if operation == .evict { evictedCount += 1 }
            recordChange(
                RecordedChange.Kind(operation, expiresAt: row.expiresAt),
                key,
                type: row.expiresAt == nil ? .string : kind.type
            )
            return row.count
        }
    }

    /// Whether the entry can take another row; `bytes` is the size of its key and its value.
    ///
    /// A command that rewrites a long value can exceed the batch limit. That failure is deterministic, so all replicas
    /// agree on it. Puts get a higher limit that they can never reach, so an atomic MSET cannot partly fail.
    @inline(__always)
    mutating func hasRoom(forRowOf bytes: Int, by operation: Operation) -> Bool {
        let total = stagedBytes + bytes + 24
        let bytesMax = operation == .put ? Limits.stagedBytesMax : Limit.entryRowBytes.value
        // Earlier commands may have used up the allowance, but a put must still fit.
        return stagedBytes == 0 || Limit.entryRowBytes.admits(total, under: bytesMax)
            || allowance.admits(rowBytes: total)
            || (operation == .put && allowance.isGranted)
    }

    private mutating func write(_ key: UnsafeRawBufferPointer, _ row: NewRow, _ answer: inout StagedReply) {
        mark.revision += 1
        answer.changed = true
        if let expiresAt = row.expiresAt {
            batch.put(TabletRows.userPrefix, key, row.header, row.first, row.second)
            answer.version = mark.revision
            answer.expiresAt = expiresAt
            if expiresAt != 0 { mark.flags.insert(.holdsExpiries) }
        } else {
            batch.delete(TabletRows.userPrefix, key)
            noteRemoval(of: key)
            answer.version = 0
            answer.expiresAt = 0
        }
        hashLastRow(keyCount: key.count + 1, valueCount: row.count)
    }

    /// Notes that the current revision removes a key.
    @inline(never)
    mutating func noteRemoval(of key: UnsafeRawBufferPointer) {
        removals.append(Removal(of: key, version: mark.revision))
    }

    /// Adds the row that was staged last to the chained hash.
    @inline(__always)
    mutating func hashLastRow(keyCount: Int, valueCount: Int) {
        mark.chainedHash = batch.hash(ofLastRow: keyCount, valueCount, revision: mark.revision, after: mark.chainedHash)
    }

    /// Remembers the row just written, for the commands that follow.
    mutating func track(
        _ key: UnsafeRawBufferPointer,
        _ rowCount: Int,
        _ answer: StagedReply,
        kind: ValueKind = .string
    ) {
        guard rowCount > 0 else {
            known.set(key, to: .absent)
            return
        }
        let header = withUnsafeTemporaryAllocation(byteCount: TabletRows.headerBytesMax, alignment: 1) {
            TabletRows.writeHeader(version: answer.version, expiresAt: answer.expiresAt, kind: kind, to: $0)
        }
        batch.withLast(rowCount) { arena.append(contentsOf: $0) }
        let row = KnownRow(
            version: answer.version,
            expiresAt: answer.expiresAt,
            bytes: arena.count - rowCount + header..<arena.count,
            kind: kind
        )
        known.set(key, to: row)
    }

    /// Stages a session or token row, or its removal; false if the entry is full.
    mutating func write(_ key: [UInt8], _ row: [UInt8]?) -> Bool {
        let size = key.count + (row?.count ?? 0) + 24
        guard
            stagedBytes == 0 || Limit.entryRowBytes.admits(stagedBytes + size)
                || allowance.admits(rowBytes: stagedBytes + size)
        else { return false }
        stagedBytes += size
        if let row { batch.put(key, row) } else { batch.delete(key) }
        records.updateValue(row, forKey: key)
        var hash = ContentHash(mark.chainedHash)
        hash.add(mark.revision)
        key.withUnsafeBytes { hash.add($0) }
        (row ?? []).withUnsafeBytes { hash.add($0) }
        mark.chainedHash = hash.value
        return true
    }

    // MARK: Replies

    mutating func note(_ fault: ServiceError) -> Int {
        faults.append(fault)
        return faults.count - 1
    }

    mutating func failed(_ error: ServiceError) -> StagedReply {
        var answer = StagedReply(outcome: .failed)
        answer.fault = note(error)
        return answer
    }

    /// The reply to a command whose changes do not fit into this entry.
    mutating func failedAsFull() -> StagedReply {
        failed(ServiceError(.overloaded, "\(ServiceError.fullEntryText) \(shard); retry"))
    }

    mutating func intoArena(_ bytes: [UInt8]) -> Range<Int> {
        arena.append(contentsOf: bytes)
        return arena.count - bytes.count..<arena.count
    }

    mutating func reply(from bytes: UnsafeRawBufferPointer) throws(DecodingError) -> StagedReply {
        var answer: StagedReply?
        try ReplyFormat.decode(bytes) { _, reply in
            var copy = StagedReply(outcome: reply.outcome)
            copy.version = reply.version
            copy.expiresAt = reply.expiresAt
            copy.integer = reply.integer
            copy.type = reply.type
            if let value = reply.value { copy.value = intoArena([UInt8](value)) }
            if let error = reply.error { copy.fault = note(error) }
            answer = copy
        }
        guard let answer else { throw .truncated(offset: 0) }
        return answer
    }
}

extension WriteBatch {
    /// Continues the hash `previous` with the row that was added last.
    @inline(__always)
    func hash(ofLastRow keyCount: Int, _ valueCount: Int, revision: UInt64, after previous: UInt64) -> UInt64 {
        var hash = ContentHash(previous)
        hash.add(revision)
        withLast(keyCount + valueCount) { bytes in
            hash.add(UnsafeRawBufferPointer(rebasing: bytes[..<keyCount]))
            hash.add(UnsafeRawBufferPointer(rebasing: bytes[keyCount...]))
        }
        return hash.value
    }
}
