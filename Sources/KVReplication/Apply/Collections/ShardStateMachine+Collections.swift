import KVBase
package import KVCollections
import KVService
import KVStorage

// Runs commands on collections, and stages their changes.

extension ShardStateMachine {
    func run(_ collection: CollectionRequest, _ request: Request) throws(ApplyError) -> StagedReply {
        try stage(outcomeFor: request.key) { try CollectionEngine.run(collection, in: request.slot, on: self, $0) }
    }

    /// RENAME or COPY of a spread collection that exists.
    func moveCollection(
        from source: UnsafeRawBufferPointer,
        to destination: UnsafeRawBufferPointer,
        keepsSource: Bool
    ) throws(ApplyError) -> StagedReply {
        var answer = try stage(outcomeFor: destination) { context in
            let (source, destination) = (Bytes(source), Bytes(destination))
            guard let row = try row(of: source) else { preconditionFailure("the source was just found") }
            var outcome = try CollectionEngine.move(
                row,
                from: source,
                to: destination,
                keepsSource: keepsSource,
                on: self,
                context
            )
            if !keepsSource, plantedBugs.contains(.collectorOverlooksRename) { outcome.changes.pages = [:] }
            return outcome
        }
        if answer.outcome == .result { (answer.outcome, answer.value, answer.type) = (.done, nil, .string) }
        return answer
    }

    /// Runs a command of the engine; the reply describes `key` as the command leaves it.
    private func stage(
        outcomeFor key: UnsafeRawBufferPointer,
        _ run: (CommandContext) throws -> CommandOutcome
    ) throws(ApplyError) -> StagedReply {
        var context = CommandContext(time: staged.loggedTime)
        context.revision = staged.revision
        context.secret = mark.chainedHash
        let workBytesMax = collections.workBytesMax ?? (isOnWorker ? .max : CollectionStage.homeWorkBytesMax)
        context.interruptionBytes = workBytesMax - collections.workBytes
        guard let outcome = try unlessInterrupted({ try run(context) }) else { return StagedReply(outcome: .absent) }
        collections.workBytes += outcome.workBytes
        switch outcome.result {
        case .failure(let refusal): return failed(refusal)
        case .success(let result):
            guard stage(outcome.changes) else { return failed(Self.entryIsFull(shard)) }
            var answer = StagedReply(outcome: .result)
            answer.value = intoArena(result)
            if let row = known[BorrowedKey(key)], isLive(row) {
                (answer.version, answer.expiresAt, answer.type) = (row.version, row.expiresAt, row.kind.type)
            }
            return answer
        }
    }

    /// The result of `body`; nil if a worker must prepare the entry, which discards everything that was staged.
    func unlessInterrupted<Value>(_ body: () throws -> Value) throws(ApplyError) -> Value? {
        do {
            return try body()
        } catch is Interruption {
            collections.needsWorker = true
            return nil
        } catch {
            throw ApplyError(error, in: shard)
        }
    }

    /// Returns false, and stages nothing, if the entry has no room for the changes.
    func stage(_ changes: RowChanges) -> Bool {
        guard !changes.isEmpty else { return true }
        let overhead = CollectionFormat.rowOverheadBytes
        var growth = 0
        for (key, page) in changes.pages {
            growth += (page?.count ?? 0) - (collections.pages[key].map { $0?.count ?? 0 } ?? -overhead)
        }
        for (key, row) in changes.keys {
            let before = key.withUnsafeBytes { known[BorrowedKey($0)] }
            let counted = before?.deferredCapacity == nil ? nil : before?.bytes.count
            growth += (row?.bytes.count ?? 0) - (counted ?? -key.count - overhead - TabletRows.headerBytesMax)
        }
        guard collections.byteCount + growth <= Limits.stagedCollectionBytesMax else { return false }
        collections.byteCount += growth
        for (key, page) in changes.pages { collections.pages.updateValue(page, forKey: key) }
        if !changes.pages.isEmpty { staged.flags.insert(.holdsCollections) }
        let lastID = staged.revision + changes.idsUsed
        for (key, row) in changes.keys { key.withUnsafeBytes { deferWrite(of: row, to: $0) } }
        staged.revision = max(staged.revision, lastID)
        return true
    }

    private func deferWrite(of row: KeyRow?, to key: UnsafeRawBufferPointer) {
        guard let index = known.index(forKey: BorrowedKey(key)) else {
            preconditionFailure("a command wrote a key that it does not name")
        }
        staged.revision += 1
        let (before, count) = (known.values[index], row?.bytes.count ?? 0)
        var (start, capacity) = (before.bytes.lowerBound, before.deferredCapacity ?? -1)
        if capacity < count || start < collections.arenaFloor {
            // A row that changes twice in one entry is likely to grow further.
            (start, capacity) = (arena.count, before.deferredCapacity == nil ? count : count + count / 2)
            arena.append(contentsOf: repeatElement(0, count: capacity))
        }
        var after = KnownRow.absent
        if let row {
            arena.replaceSubrange(start..<start + count, with: row.bytes)
            after = KnownRow(version: 0, expiresAt: row.expiresAt, bytes: 0..<0, kind: row.kind)
            if row.kind.type != .string { staged.flags.insert(.holdsCollections) }
            if row.expiresAt != 0 || row.kind.firstFieldExpiry != 0 { staged.flags.insert(.holdsExpiries) }
        }
        (after.version, after.bytes, after.deferredCapacity) = (staged.revision, start..<start + count, capacity)
        known.values[index] = after
    }

    /// Puts the deferred rows and the pages into the batch, in an order that is the same on all replicas.
    func writeDeferredRows() {
        let rows = known.filter { $0.value.deferredCapacity != nil }.sorted { $0.value.version < $1.value.version }
        for (key, row) in rows {
            guard row.state == .present else {
                batch.delete(TabletRows.userPrefix, key.bytes)
                hashLastRow(keyCount: key.bytes.count + 1, valueCount: 0)
                continue
            }
            withUnsafeTemporaryAllocation(byteCount: TabletRows.headerBytesMax, alignment: 1) { scratch in
                let count = TabletRows.writeHeader(
                    version: row.version,
                    expiresAt: row.expiresAt,
                    kind: row.kind,
                    to: scratch
                )
                let header = UnsafeRawBufferPointer(rebasing: scratch[..<count])
                arena[row.bytes].withUnsafeBytes { batch.put(TabletRows.userPrefix, key.bytes, header, $0, .empty) }
                hashLastRow(keyCount: key.bytes.count + 1, valueCount: count + row.bytes.count)
            }
        }
        for (key, page) in collections.pages.sorted(by: { $0.key < $1.key }) {
            let rowKey = key.rowKey
            if let page { batch.put(rowKey, page) } else { batch.delete(rowKey) }
            hashLastRow(keyCount: rowKey.count, valueCount: page?.count ?? 0)
        }
        collections.pages = [:]
    }
}

extension ShardStateMachine: CollectionRows {
    package func row(of key: Bytes) throws -> KeyRow? {
        try storedRow(of: key).flatMap { $0.isExpired(at: staged.loggedTime) ? nil : $0 }
    }

    /// A key's row as the commands so far left it, even if it has expired.
    func storedRow(of key: Bytes) throws -> KeyRow? {
        try key.withUnsafeBytes { key in
            if let row = known[BorrowedKey(key)], row.state == .present || row.state == .absent {
                guard row.state == .present else { return nil }
                return KeyRow(kind: row.kind, expiresAt: row.expiresAt, bytes: Array(arena[row.bytes]))
            }
            return collections.isCleared ? nil : try reader.keyRow(key, memoryOnly: !isOnWorker)
        }
    }

    package func page(_ key: PageKey) throws -> [UInt8]? {
        if !collections.pages.isEmpty, let page = collections.pages[key] { return page }
        return collections.isCleared ? nil : try reader.page(key, memoryOnly: !isOnWorker)
    }
}

extension ApplyError {
    /// The error for what a command on collections threw.
    init(_ error: any Error, in shard: ShardID) {
        self =
            switch error {
            case let error as ApplyError: error
            case let error as StorageError: .storage(shard, error)
            case let error as DecodingError: .damagedRow(shard, error)
            default: .damagedRow(shard, .invalid(offset: 0, what: "\(error)"))
            }
    }
}
