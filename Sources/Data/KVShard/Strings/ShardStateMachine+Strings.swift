import KVBase
import KVCollections
import KVRequests

// Plain operations on long strings. `Decision` still judges conditions and expiries, and the key's row is written like
// any other. Only the pages are staged as those of a collection are.

extension ShardStateMachine {
    /// Evaluates one write and stages its change, whether or not its string has pages.
    @inline(__always)
    func stageWrite(_ request: Request, _ row: KnownRow, isTracked: Bool) throws(ApplyError) -> StagedReply {
        guard request.strings != nil || row.kind.isSpread else { return stage(request, row, isTracked: isTracked) }
        return try stageLongWrite(request, row)
    }

    /// Reads a live string from its pages into the arena.
    func readPages(of key: UnsafeRawBufferPointer, _ row: KnownRow) throws(ApplyError) -> StagedReply {
        let stored = KeyRow(kind: row.kind, expiresAt: row.expiresAt, bytes: Array(entry.arena[row.bytes]))
        func read(_ context: CommandContext) throws -> CommandOutcome {
            try StringEngine.read(Bytes(key), stored, on: self, context)
        }
        return try reply(running: read) { _, bytes in
            var answer = StagedReply(outcome: .found)
            (answer.version, answer.expiresAt, answer.integer) = (row.version, row.expiresAt, Int64(bytes.count))
            answer.value = entry.intoArena(bytes)
            return answer
        }
    }

    /// Opens a string for a `get` that takes its value in parts; nil unless the string is long enough for that.
    @inline(__always)
    func open(_ request: Request) throws(ApplyError) -> StagedReply? {
        guard request.operation == .get, let row = try present(request.key), row.kind.isPagedString else { return nil }
        return try openPages(of: request.key, row)
    }

    @inline(never)
    private func openPages(of key: UnsafeRawBufferPointer, _ row: KnownRow) throws(ApplyError) -> StagedReply? {
        guard isLive(row) else { return nil }
        let bytes = Array(entry.arena[row.bytes])
        let header = try parsed(bytes, StringHeader.init(_:))
        guard header.length > header.pageSize.wholeTransferBytesMax else { return nil }
        store.noteRead(of: key)
        let opened = OpenedString(key: Array(key), range: 0..<header.length)
        let opening = LoggedOpening(
            listing: Listing(opened),
            row: KeyRow(kind: row.kind, expiresAt: row.expiresAt, bytes: bytes, version: row.version),
            pages: entry.collections.pages
        )
        var answer = StagedReply(outcome: .opened)
        (answer.version, answer.expiresAt, answer.value) = (row.version, row.expiresAt, entry.intoArena(opened.encoded))
        answer.integer = Int64(entry.collections.openings?.count ?? 0)
        entry.collections.openings = (entry.collections.openings ?? []) + [opening]
        return answer
    }

    /// The length of a live string.
    func length(of row: KnownRow) throws(ApplyError) -> Int {
        guard row.kind.isPagedString else { return row.bytes.count }
        return try parsed(Array(entry.arena[row.bytes]), StringHeader.init(_:)).length
    }

    @inline(never)
    private func stageLongWrite(_ request: Request, _ row: KnownRow) throws(ApplyError) -> StagedReply {
        var previous: Range<Int>?
        if row.kind.isPagedString, isLive(row), request.flags.contains(.returnPrevious) {
            let read = try readPages(of: request.key, row)
            guard read.outcome == .found else { return read }
            previous = read.value
        }
        var answer =
            switch request.body {
            case .put where request.strings != nil: try stageLongPut(request, row)
            case .append(let bytes): try stageEdit(request, row, bytes, at: isLive(row) ? row.bytes.count : 0)
            case .setRange(let offset, let bytes): try stageEdit(request, row, bytes, at: Int(offset))
            default: stage(request, row, isTracked: true)
            }
        if answer.value != nil, let previous { answer.value = previous }
        return answer
    }

    private func stageLongPut(_ request: Request, _ row: KnownRow) throws(ApplyError) -> StagedReply {
        let expiresAt = entry.arena.withUnsafeBytes { arena -> UInt64? in
            let stored = row.state == .present ? StoredValue(row, in: arena) : nil
            let decision = Decision(request, row: stored, time: entry.mark.loggedTime)
            return if case .set(_, _, let expiresAt) = decision.change { expiresAt } else { nil }
        }
        guard let expiresAt else { return stage(request, row, isTracked: true) }
        // A put must always fit, so that an MSET cannot partly fail. Its pages are no larger than its request.
        let granted = exchange(&entry.allowance, with: .unlimited)
        defer { entry.allowance = granted }
        var answer = try stagePages(request, row, expiresAt: expiresAt, outcome: .done)
        if answer.changed, isLive(row), request.flags.contains(.returnPrevious) { answer.value = row.bytes }
        return answer
    }

    /// Stages an append or a set range; `offset` counts only if the string is in its key's row.
    private func stageEdit(
        _ request: Request,
        _ row: KnownRow,
        _ bytes: UnsafeRawBufferPointer,
        at offset: Int
    ) throws(ApplyError) -> StagedReply {
        let isLive = isLive(row)
        if request.operation == .setRange, bytes.isEmpty {
            guard isLive, row.kind.isPagedString else { return stage(request, row, isTracked: true) }
            var answer = StagedReply(outcome: .number)
            (answer.version, answer.expiresAt, answer.integer) = (
                row.version, row.expiresAt, Int64(try length(of: row))
            )
            return answer
        }
        let end = max(isLive ? row.bytes.count : 0, offset + bytes.count)
        let outgrowsRow = request.strings.map { end > $0.pageSize.editedInRowBytesMax } ?? false
        guard !isLive || row.kind.type == .string,
            outgrowsRow || request.flags.contains(.uploaded) || (isLive && row.kind.isSpread)
        else { return stage(request, row, isTracked: true) }
        var answer = try stagePages(request, row, expiresAt: isLive ? row.expiresAt : 0, outcome: .number)
        if answer.changed, let written = entry.known[request.key] { answer.integer = Int64(try length(of: written)) }
        return answer
    }

    private func stagePages(
        _ request: Request,
        _ row: KnownRow,
        expiresAt: UInt64,
        outcome: Reply.Outcome
    ) throws(ApplyError) -> StagedReply {
        func write(_ context: CommandContext) throws -> CommandOutcome {
            try StringEngine.write(request, on: self, context)
        }
        return try reply(running: write) { result, _ in
            var changes = result.changes
            guard let written = changes.keys.removeFirst().row else { preconditionFailure("a write stored no row") }
            if plantedBugs.contains(.uploadKeepsHead), request.flags.contains(.uploaded) { changes.pages = .init() }
            let size = request.key.count + TabletRows.headerBytesMax + written.bytes.count
            guard entry.hasRoom(forRowOf: size, by: request.operation), entry.stage(changes) else {
                return entry.failedAsFull()
            }
            if written.kind.isSpread { entry.mark.flags.insert(.holdsLongStrings) }
            var answer = StagedReply(outcome: outcome)
            let count = written.bytes.withUnsafeBytes { bytes in
                let change = Decision.Change.set(bytes, .empty, expiresAt: expiresAt)
                return entry.put(request.key, change, kind: written.kind, by: request.operation, &answer)
            }
            entry.reportEvents(of: request, row, answer)
            entry.track(request.key, count, answer, kind: written.kind)
            return answer
        }
    }
}
