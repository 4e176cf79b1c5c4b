package import KVBase
package import KVRequests

package struct CommandOutcome {
    /// The encoded tokens of the reply, or the error if the command was refused.
    package var result: Result<[UInt8], ServiceError>
    /// The row changes that the caller must store; empty if the command was refused.
    package var changes = RowChanges()
    /// The rest of a listing that did not fit into this part of the reply.
    package var rest: Listing?
    /// Whether the result is an `OpenedString`, whose bytes are all in `rest`.
    package var isOpened = false
    /// How many bytes the command read.
    package var workBytes = 0
    package var allowanceUse = Allowance.Use.unused
    /// Whether the command met a damaged hash table and continued, so that its result may be wrong.
    package var hasFoundDamage = false
}

/// Runs commands on hashes, lists, sets, sorted sets, streams and bits.
///
/// A command is a pure function of its request, the rows and the context, so all replicas reach the same outcome. It
/// changes nothing itself: the caller stores the outcome's changes. docs/design/collections.md gives the reasons.
///
/// All functions throw an `Interruption`, a `DecodingError` for damaged rows, or the errors of `rows`.
package enum CollectionEngine {
    /// Runs a command.
    ///
    /// `slot` is the slot of all its keys, or nil if the keys may span slots.
    package static func run(
        _ request: CollectionRequest,
        in slot: Slot?,
        on rows: any CollectionRows,
        _ context: CommandContext
    ) throws -> CommandOutcome {
        let workspace = Workspace(rows, context, slot: slot, packedElementsMax: request.packedElementsMax)
        if context.stopsAtDamage { workspace.checksLookups = !request.command.isWrite }
        let run = CommandRun(request.command, workspace)
        return try run.outcome {
            try run.turn(to: request)
            try run.dispatch()
        }
    }

    /// Produces the next part of a long reply.
    ///
    /// Pass the same rows and the same time as for the first part.
    package static func resume(
        _ listing: Listing,
        on rows: any CollectionRows,
        _ context: CommandContext
    ) throws -> CommandOutcome {
        let run = CommandRun(.page, workspace(for: listing.key, rows, context))
        return try run.outcome {
            guard let row = try run.workspace.row(of: listing.key) else { throw DecodingError.inconsistent("no key") }
            guard listing.columns != .bytes else {
                return try StringReads(run).resume(listing, of: StoredString(listing.key, row, run.workspace))
            }
            let collection = try StoredCollection(listing.key, row, run.workspace)
            guard listing.columns != .pages else { return try run.emitPage(listing, collection) }
            try run.emit(listing, of: collection)
            if run.rest == nil { try StreamReadRun(run: run).emit(streams: listing.laterStreams) }
        }
    }

    /// Renames a spread collection or a long string within its slot.
    ///
    /// If `keepsSource` is set, the collection is copied instead, and the destination may be in any slot.
    package static func move(
        _ row: KeyRow,
        from source: Bytes,
        to destination: Bytes,
        keepsSource: Bool,
        on rows: any CollectionRows,
        _ context: CommandContext
    ) throws -> CommandOutcome {
        var context = context
        // Do not record keyspace events here, because the caller records them for the whole command.
        context.recordsEvents = false
        let workspace = Workspace(rows, context, slot: nil, packedElementsMax: CollectionLimits.packedElementsMax)
        let run = CommandRun(.load, workspace)
        return try run.outcome {
            if keepsSource, row.kind.type == .string {
                try StringEngine.copy(row, from: source, to: destination, workspace)
            } else if keepsSource {
                let collection = try StoredCollection(source, row, workspace)
                let copy = run.replace(destination, collection.type)
                copy.expiresAt = row.expiresAt
                try collection.visitAll(copy.add)
            } else {
                var space = PageSpace(workspace: workspace, of: source)
                space.id = try row.bytes.withUnsafeBytes(CollectionFormat.id)
                try run.workspace.set(space.key(.head), to: Array(destination))
                run.workspace.set(destination, to: row)
                run.workspace.set(source, to: nil)
            }
        }
    }

    /// Copies a value of any type to a key in any slot.
    ///
    /// This does not produce the same rows as the `move` function. Use it only if the log records the resulting rows
    /// rather than the command.
    package static func copy(
        _ row: KeyRow,
        from source: Bytes,
        to destination: Bytes,
        on rows: any CollectionRows,
        _ context: CommandContext
    ) throws -> CommandOutcome {
        guard !row.kind.isSpread else {
            var context = context
            context.recordsEvents = false
            let workspace = Workspace(rows, context, slot: nil, packedElementsMax: CollectionLimits.packedElementsMax)
            return try CommandRun(.load, workspace).outcome {
                guard row.kind.type != .string else {
                    return try StringEngine.copy(row, from: source, to: destination, workspace)
                }
                try StoredCollection(source, row, workspace).copyPages(of: row, to: destination)
            }
        }
        var outcome = CommandOutcome(result: .success([]), workBytes: row.bytes.count)
        outcome.changes.keys = [(destination, row)]
        return outcome
    }

    /// Reads a whole collection, and throws unless its counts, its order and its pages agree.
    ///
    /// - Returns: the rows that the collection uses, apart from its key's row.
    package static func verify(_ row: KeyRow, of key: Bytes, on rows: any CollectionRows) throws -> Set<PageKey> {
        let recorder = RecordingRows(rows)
        let workspace = workspace(for: key, recorder, CommandContext(time: 0))
        if row.kind.type == .string {
            try StoredString(key, row, workspace).verify()
        } else {
            try StoredCollection(key, row, workspace).verify()
        }
        return recorder.found
    }

    private static func workspace(for key: Bytes, _ rows: any CollectionRows, _ context: CommandContext) -> Workspace {
        let slot = key.withUnsafeBytes { Slot(key: $0) }
        return Workspace(rows, context, slot: slot, packedElementsMax: CollectionLimits.packedElementsMax)
    }
}

/// Wraps `CollectionRows` and records the key of every page that is read.
private final class RecordingRows: CollectionRows {
    private let rows: any CollectionRows
    private(set) var found: Set<PageKey> = []

    init(_ rows: any CollectionRows) { self.rows = rows }

    func row(of key: Bytes) throws -> KeyRow? { try rows.row(of: key) }

    func page(_ key: PageKey) throws -> [UInt8]? {
        let page = try rows.page(key)
        if page != nil { found.insert(key) }
        return page
    }
}
