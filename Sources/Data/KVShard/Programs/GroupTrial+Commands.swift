import KVBase
import KVCollections
import KVRequests
import KVStorage

// Runs single commands whose keys are in several slots. Such a command can access all shards of the group, and the log
// records the rows that it changes.

extension GroupTrial: CollectionRows {
    @_specialize(where Store == Tablet)
    @_specialize(where Store == BorrowedRows)
    func row(of key: Bytes) throws -> KeyRow? { try overlay(for: key).row(of: key) }

    @_specialize(where Store == Tablet)
    @_specialize(where Store == BorrowedRows)
    func page(_ key: PageKey) throws -> [UInt8]? { try overlay(for: key.slot, key: .empty).page(key) }

    private func overlay(for key: Bytes) throws -> ShardStateMachine<Store> {
        try key.withUnsafeBytes { try overlay(for: Slot(key: $0), key: $0) }
    }

    /// Runs a rename or a command on collections.
    func runAcross(_ request: Request, _ body: (borrowing Reply) -> Void) {
        do {
            switch request.body {
            case .rename(let destination, let options):
                body(Reply(try rename(Bytes(request.key), to: Bytes(destination), options)))
            case .collection(let collection):
                var keys: [Bytes] = []
                collection.forEachKey(first: request.key) { keys.append(Bytes($0)) }
                var context = try context(for: keys)
                context.strings = request.strings
                let outcome = try CollectionEngine.run(collection, in: nil, on: self, context)
                try store(outcome, context).withUnsafeBytes { body(Reply(.result, value: $0)) }
            default: body(.failed(Decision.Failure.isCompound.error))
            }
        } catch let error as ServiceError {
            body(.failed(error.isCommandsOwn ? error : failing(with: error)))
        } catch Interruption.needsMemory {
            body(.failed(failing(with: limits.working.exceeded)))
        } catch {
            if pass?.answerIfPageWasMissed(request, carrying: nil, body) == true { return }
            body(.failed(failing(with: error)))
        }
    }

    /// Builds the context for a multi-shard command.
    ///
    /// It uses the highest revision among the keys' shards, so that new collection ids are unused in all of them.
    private func context(for keys: [Bytes]) throws -> CommandContext {
        var context = CommandContext(time: stamp.time)
        for key in keys {
            let overlay = try overlay(for: key)
            context.time = max(context.time, overlay.entry.mark.loggedTime)
            context.revision = max(context.revision, overlay.entry.mark.revision)
            context.secret = overlay.mark.chainedHash
        }
        if pass != nil { context.revisionOrigin = context.revision }
        context.wallTime = context.time
        context.interruptionBytes = workBytesLeft
        context.heldBytesMax = max(limits.working.bytesMax, 2 * limits.bytesMax)
        (context.recordsEvents, context.stopsAtDamage, context.logsRows, context.isTrial) = (true, true, true, true)
        context.allowance = Allowance(bytes: limits.bytesMax)
        return context
    }

    /// Stages the changes of a command, and returns its result.
    private func store(_ outcome: CommandOutcome, _ context: CommandContext) throws -> [UInt8] {
        spend(outcome.workBytes)
        if outcome.allowanceUse == .exceeded { throw failing(with: limits.tooLarge) }
        let result = try outcome.result.get()
        let pages = outcome.changes.pages
        try requireRoom(for: pages.byteCount - pages.count * CollectionFormat.rowOverheadBytes)
        for request in LoggedRows.requests(for: outcome.changes, revision: context.revision) {
            _ = request.withUnsafeBytes { run($0) { _ in } }
        }
        if let failure { throw failure }
        return result
    }

    private func rename(_ source: Bytes, to destination: Bytes, _ options: RenameOptions) throws -> Reply.Outcome {
        var context = try context(for: [source, destination])
        // The source's own time decides which of its fields have expired.
        context.time = try overlay(for: source).entry.mark.loggedTime
        context.wallTime = context.time
        let isNew = try self.row(of: destination) == nil
        guard var row = try row(of: source) else { return .absent }
        guard isNew || !options.contains(.onlyIfAbsent) else { return .conditionFailed }
        guard source != destination else { return .done }
        if let pass, row.expiresAt != 0 {
            row.expiresAt = pass.moment(row.expiresAt, movedFrom: source, to: destination)
        }
        var outcome = try CollectionEngine.copy(row, from: source, to: destination, on: self, context)
        if !options.contains(.keepsSource) { outcome.changes.keys.append((source, nil)) }
        source.withUnsafeBytes { source in
            destination.withUnsafeBytes { outcome.changes.events.append(rename: source, to: $0, options, isNew: isNew) }
        }
        _ = try store(outcome, context)
        return .done
    }
}
