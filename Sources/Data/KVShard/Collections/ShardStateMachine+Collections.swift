import KVBase
package import KVCollections
import KVRequests
import KVStorage

// Runs commands on collections.

extension ShardStateMachine {
    func run(_ collection: CollectionRequest, _ request: Request) throws(ApplyError) -> StagedReply {
        if let answer = entry.editPacked(collection, request.key) { return answer }
        let revision = entry.mark.revision
        let answer = try stage(outcomeFor: request.key) {
            var context = $0
            context.strings = request.strings
            return try CollectionEngine.run(collection, in: request.slot, on: self, context)
        }
        if entry.mark.revision == revision || collection.command.keyLayout != .first, collection.command != .purge {
            collection.forEachKey(first: request.key) { key in
                if let row = entry.known[key], row.version <= revision { noteUse(of: key, row) }
            }
        }
        return answer
    }

    /// Runs RENAME or COPY for an existing collection that is spread over pages.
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
            if !keepsSource, plantedBugs.contains(.collectorOverlooksRename) { outcome.changes.pages = PageChanges() }
            return outcome
        }
        if answer.outcome == .result { (answer.outcome, answer.value, answer.type) = (.done, nil, .string) }
        return answer
    }

    /// Runs a `CollectionEngine` command and stages its changes.
    ///
    /// The reply carries the new metadata of `key`.
    private func stage(
        outcomeFor key: UnsafeRawBufferPointer,
        _ run: (CommandContext) throws -> CommandOutcome
    ) throws(ApplyError) -> StagedReply {
        try reply(running: run) { outcome, result in
            guard entry.stage(outcome.changes) else { return entry.failedAsFull() }
            var answer = StagedReply(outcome: .result)
            answer.value = entry.intoArena(result)
            answer.isVoidedByDamage = outcome.hasFoundDamage && outcome.changes.isEmpty
            if let row = entry.known[key], isLive(row) {
                (answer.version, answer.expiresAt, answer.type) = (row.version, row.expiresAt, row.kind.type)
            }
            return answer
        }
    }

    /// Runs a command of an engine; `stage` gets its outcome and result, unless it was interrupted or refused.
    @inline(__always)
    func reply(
        running run: (CommandContext) throws -> CommandOutcome,
        stage: (CommandOutcome, [UInt8]) -> StagedReply
    ) throws(ApplyError) -> StagedReply {
        guard let outcome = try unlessInterrupted({ try run(commandContext) }) else {
            return StagedReply(outcome: .absent)
        }
        entry.collections.workBytes += outcome.workBytes
        entry.allowance.use = max(entry.allowance.use, outcome.allowanceUse)
        switch outcome.result {
        case .failure(let refusal): return entry.failed(refusal)
        case .success(let result): return stage(outcome, result)
        }
    }

    /// Brings the block cache up to date with the pages that were just committed.
    func rememberPages() {
        let pages = exchange(&entry.collections.pages, with: PageChanges())
        func prefetchHeader(_ address: UnsafeRawPointer, count _: Int) { prefetchMemory(address, count: 1) }
        pages.visit(prefetch: prefetchHeader) { key, page in
            // Pages of strings say nothing about the size of elements, and are too large for this cache.
            guard key.part != .bytes else { return }
            longPages.note(bytes: page?.count ?? 0, of: key)
            guard let name = key.remembered(plantedBugs) else { return }
            store.remember(page?.count ?? 0 <= CollectionStage.rememberedBytesMax ? page : nil, as: name)
        }
    }

    var commandContext: CommandContext {
        var context = CommandContext(time: entry.mark.loggedTime)
        (context.revision, context.revisionOrigin) = (trialRevision, trialInputs.revisionOrigin)
        context.secret = trialInputs.secret ?? mark.chainedHash
        context.allowance = entry.allowance
        (context.stopsAtDamage, context.isTrial) = (stopsAtDamage, isTrying)
        context.recordsEvents = entry.demand.contains(.changes)
        let workBytesMax =
            entry.collections.workBytesMax
            ?? (isOnWorker ? .max : CollectionStage.homeWorkBytesMax(entry.commands.count))
        context.interruptionBytes = workBytesMax - entry.collections.workBytes
        return context
    }

    /// Runs `body`, and returns nil if `body` throws an `Interruption`.
    ///
    /// After an interruption, the staged changes are discarded, and a worker prepares the entry instead.
    func unlessInterrupted<Value>(_ body: () throws -> Value) throws(ApplyError) -> Value? {
        do {
            return try body()
        } catch is Interruption {
            entry.collections.needsWorker = true
            return nil
        } catch {
            throw ApplyError(error, in: shard)
        }
    }
}

extension ShardStateMachine: CollectionRows {
    package func row(of key: Bytes) throws -> KeyRow? {
        try storedRow(of: key).flatMap { $0.isExpired(at: entry.mark.loggedTime) ? nil : $0 }
    }

    /// Returns a key's row, even if the row has expired, with the changes of the current entry applied.
    @_specialize(where Store == Tablet)
    @_specialize(where Store == BorrowedRows)
    func storedRow(of key: Bytes) throws -> KeyRow? {
        try key.withUnsafeBytes { key in
            if let row = entry.known[key], row.state == .present || row.state == .absent {
                guard row.state == .present else { return nil }
                let bytes = entry.arena.withUnsafeBytes { Array(UnsafeRawBufferPointer(rebasing: $0[row.bytes])) }
                return KeyRow(kind: row.kind, expiresAt: row.expiresAt, bytes: bytes)
            }
            hasReadUnknownKey = true
            return entry.collections.cleared.rawValue != 0 && entry.collections.cleared.contains(Database(of: key))
                ? nil : try reader.keyRow(key, memoryOnly: !isOnWorker)
        }
    }

    @_specialize(where Store == Tablet)
    @_specialize(where Store == BorrowedRows)
    package func page(_ key: PageKey) throws -> [UInt8]? {
        if let page = entry.collections.pages[key] { return page }
        if isOnWorker, let page = entry.collections.earlierPages[key] { return page }
        return entry.collections.arePagesCleared ? nil : try reader.page(key, memoryOnly: !isOnWorker)
    }
}

extension ApplyError {
    /// Converts an error thrown by a command on collections.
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
