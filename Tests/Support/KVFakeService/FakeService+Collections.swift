import KVBase
import KVCollections
package import KVRequests

// Collection commands run on the real engine, which uses the fake's dictionaries as storage.

extension FakeService.State: CollectionRows {
    func row(of key: Bytes) -> KeyRow? {
        rows[Array(key)].map { KeyRow(kind: $0.kind, expiresAt: $0.expiresAt, bytes: $0.value, version: $0.version) }
            .flatMap { $0.isExpired(at: now) ? nil : $0 }
    }

    func page(_ key: PageKey) -> [UInt8]? { pages[key] }

    var context: CommandContext {
        var context = CommandContext(time: now)
        context.revision = revision
        return context
    }

    /// Runs a command; a read outside of a transaction may be answered in parts.
    mutating func serve(
        _ collection: CollectionRequest,
        _ request: Request,
        isInParts: Bool = false
    ) throws -> FakeReply {
        var context = context
        if isInParts { context.partBytes = partBytes }
        context.strings = request.strings
        var reply = store(try CollectionEngine.run(collection, in: request.slot, on: self, context))
        if reply.outcome == .result || reply.outcome == .opened, let row = row(of: Bytes(request.key)) {
            (reply.version, reply.expiresAt, reply.type) = (row.version, row.expiresAt, row.kind.type)
        }
        return reply
    }

    /// Returns the next part of a long reply.
    ///
    /// Unlike a real node, the fake reads the current rows, not a snapshot.
    mutating func readOn(_ number: Int64) throws -> FakeReply {
        guard let listing = listings.removeValue(forKey: number) else {
            return failure(.cursorExpired, "no such reply")
        }
        var context = context
        context.partBytes = partBytes
        return store(try CollectionEngine.resume(listing, on: self, context))
    }

    mutating func store(_ outcome: CommandOutcome) -> FakeReply {
        let lastID = revision + outcome.changes.idsUsed
        for change in outcome.changes.pages { pages[change.key] = change.page }
        for (key, row) in outcome.changes.keys {
            revision += 1
            rows[Array(key)] = row.map {
                FakeService.Stored(value: $0.bytes, version: revision, expiresAt: $0.expiresAt, kind: $0.kind)
            }
        }
        revision = max(revision, lastID)
        switch outcome.result {
        case .failure(let error): return FakeReply(outcome: .failed, error: error)
        case .success(let result):
            guard let rest = outcome.rest else { return FakeReply(outcome: .result, value: result) }
            lastListing += 1
            listings[lastListing] = rest
            return FakeReply(outcome: outcome.isOpened ? .opened : .result, integer: lastListing, value: result)
        }
    }

    mutating func run(_ program: [UInt8]) -> FakeReply {
        guard let runner else { return failure(.unavailable, "no runner") }
        let keys = FakeProgramKeys(self)
        let outcome = program.withUnsafeBytes { runner.run($0, on: keys) }
        if let error = outcome.refusal { return FakeReply(outcome: .failed, error: error) }
        if outcome.isCommitted {
            self = keys.state
            for action in outcome.afterCommit { action() }
        }
        return FakeReply(outcome: .done, value: outcome.answer)
    }
}

private final class FakeProgramKeys: ProgramKeys {
    var state: FakeService.State

    init(_ state: FakeService.State) { self.state = state }

    var time: UInt64 { state.now }

    func countKeys(of _: Database?, slots: SlotSet?) -> KeyCensus {
        var census = KeyCensus()
        for key in state.rows.keys where slots?.contains(key) != false {
            guard let row = state.row(of: key[...]) else { continue }
            census.add(KeyCensus.Count(expiresAt: row.expiresAt), toDatabase: Database(of: key).number)
        }
        return census
    }

    func visitKeys(in range: KeyRange, slots: SlotSet?, _ body: (_ key: [UInt8], ValueType) -> Bool) {
        for key in state.rows.keys.sorted(by: { $0.lexicographicallyPrecedes($1) }) where range.contains(key) {
            guard slots?.contains(key) != false else { continue }
            if let row = state.row(of: key[...]), !body(key, row.kind.type) { return }
        }
    }

    func serve(_ request: UnsafeRawBufferPointer, _ body: (borrowing Reply) -> Void) {
        state.serve(request, isInParts: false).lend(body)
    }
}

extension FakeService {
    /// Uses `runner` to run all later programs.
    package func run(programsWith runner: any ProgramRunner) { state.withLock { $0.runner = runner } }

    /// From now on listings are answered in parts of about this size.
    package func answer(inPartsOf bytes: Int) { state.withLock { $0.partBytes = bytes } }
}
