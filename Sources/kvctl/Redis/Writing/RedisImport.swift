import KVBase
import KVClient
import KVRedisFormat

/// Writes the items of an RDB file or of DUMP payloads to the cluster, and counts the outcomes.
///
/// Its methods block, so it runs on its own thread.
final class RedisImport {
    static let outcomeOfDamage = "the imported keys are incomplete and may be wrong"

    private let writer: KeyWriter
    private let keyFormat: KeyFormat
    let signals: StopSignals
    private var line: ProgressLine
    private(set) var leftOut = LeftOut()
    /// The value that is only partly written so far; nil also after a refusal, so that its other parts are skipped.
    private var incomplete: (key: [UInt8], load: PartedLoad)?
    private let libraries: LibraryCopy
    /// The messages of `tellOnce` so far.
    private var told: Set<String> = []

    var scope = ImportScope()
    /// The keys that this import has stored; nil if it never needs to read them again.
    var ledger: KeyLedger?
    /// The stored keys that have held a stream; nil unless they are needed.
    var streams: KeyLedger?
    /// Whether `--partial-source` was given, to confirm that the source holds only part of the data.
    var expectsPartialSource = false
    /// Whether the snapshot has been imported.
    ///
    /// After that, the first Ctrl-C no longer aborts the import, but lets it apply the pending changes and finish.
    var isFollowing = false
    /// The position in the file, which the progress line shows together with `note`.
    var position: UInt64 = 0
    var note = ""
    /// Runs whenever the import makes progress or waits.
    var keepAlive: () -> Void = {}

    init(_ writer: KeyWriter, keyFormat: KeyFormat, signals: StopSignals, fileBytes: UInt64?) {
        self.writer = writer
        self.keyFormat = keyFormat
        self.signals = signals
        libraries = LibraryCopy(to: writer.client)
        line = ProgressLine(unit: "keys", total: fileBytes)
    }

    var incompleteKey: [UInt8]? { incomplete?.key }

    /// Shows progress, and throws if the import must stop.
    func tick() throws {
        guard signals.count < (isFollowing ? 2 : 1) else { throw CtlFailure.interruptedImport }
        keepAlive()
        line.show(count: writer.keysWritten, position: position, note: note, isAwaited: isFollowing)
    }

    func tell(_ text: String) { line.tell(text) }

    func tellOnce(_ text: String) {
        if told.insert(text).inserted { tell(text) }
    }

    /// Formats a stored key for messages.
    func shown(_ key: [UInt8]) -> String { keyFormat.show(stored: key) }

    /// Maps a Redis key to the key that kv stores, or returns nil if the key is not imported.
    ///
    /// If `reports` is true, skipped keys are recorded.
    func storedKey(_ name: [UInt8], in number: UInt64, reports: Bool = true) -> [UInt8]? {
        switch scope.place(of: name, in: number) {
        case .stored(let key): return key
        case .ignored: return nil
        case .leftOut(let reason):
            if reports { leaveOut(keyFormat.show(Array(name.prefix(100))), because: reason) }
            return nil
        }
    }

    func leaveOut(_ name: String, because reason: String) {
        if leftOut.add(name, because: reason) { tell("leaving out \(name): \(reason)") }
    }

    func report(_ missing: [MissingPart]) {
        for part in missing where !expectsPartialSource { leaveOut(part.name, because: part.reason) }
    }

    /// Starts writing an item.
    ///
    /// Call `settle` to wait for the writes to finish.
    func load(_ item: RDBItem) throws {
        let reason = LeftOut.reason(item) ?? ""
        switch item {
        case .part(var part):
            guard let key = storedKey(part.key.name, in: part.key.database, reports: part.isLast) else { break }
            part.key.name = key
            try store(part)
        case .moduleValue(let key, _), .array(let key), .tooLarge(let key), .unreadable(let key, _):
            try leaveOut(key, because: reason)
        case .attachment(let key, _):
            guard let key = storedKey(key.name, in: key.database, reports: false) else { break }
            leaveOut("a detail of \(shown(key))", because: reason)
        case .functionLibrary(let name, let source): try copy(libraries: [name: source], areAll: false)
        case .moduleData(let name): leaveOut(shownText(Array(name.utf8)), because: reason)
        }
        try tick()
    }

    func copy(libraries sources: LibraryCopy.Sources, areAll: Bool) throws {
        let refused = try BlockingTarget(client: writer.client).wait { [libraries] _ in
            try await libraries.copy(sources, areAll: areAll)
        }
        for part in refused { leaveOut(part.name, because: part.reason) }
    }

    private func store(_ part: RDBPart) throws {
        if part.isFirst {
            // An outage of the source may have cut the previous value short.
            try discardIncomplete()
            try ledger?.noteWrite(of: part.key.name)
            if part.type.traits.hasStreamItems { try streams?.noteWrite(of: part.key.name) }
            let load = PartedLoad(key: part.key.name, writer.client)
            guard !part.isLast else { return try start(KeyWrite(part, of: load)) }
            incomplete = (part.key.name, load)
        }
        guard let load = incomplete?.load else { return }
        try start(KeyWrite(part, of: load))
        try settle()
        if part.isLast { incomplete = nil }
    }

    private func discardIncomplete() throws {
        guard let (key, load) = incomplete else { return }
        try start(KeyWrite(discarding: load, of: key))
        try settle()
        incomplete = nil
    }

    /// Skips a key, and deletes any parts or earlier value that this import has stored for it.
    private func leaveOut(_ key: RedisKey, because reason: String) throws {
        guard let key = storedKey(key.name, in: key.database) else { return }
        leaveOut(shown(key), because: reason)
        try discardIncomplete()
        if isFollowing { try delete(key) }
    }

    func delete(_ key: [UInt8]) throws {
        try ledger?.noteDeletion(of: key)
        try start(KeyWrite(deleting: key))
    }

    private func start(_ write: KeyWrite) throws {
        try wait { writer.hasRoom() }
        writer.start(write)
    }

    /// Waits until the cluster has answered all writes.
    func settle() throws { try wait { writer.isIdle } }

    private func wait(until isDone: () -> Bool) throws {
        while true {
            // Call `isDone` before checking for errors. Otherwise the last write could fail in between and go
            // unnoticed.
            let isDone = isDone()
            recordRefusals()
            try writer.checkFailure()
            if isDone { return }
            try tick()
            writer.waitForProgress()
        }
    }

    private func recordRefusals() {
        for refusal in writer.takeOmissions() {
            if refusal.key == incompleteKey { incomplete = nil }
            leaveOut(refusal.name(as: keyFormat), because: refusal.reason)
        }
    }

    /// Waits for the writes in flight, even after an error, so that the counts are final.
    func end() {
        keepAlive = {}
        while !writer.isIdle, signals.count < 2 { writer.waitForProgress() }
        recordRefusals()
        line.end()
    }
}

extension RDBReader {
    /// Reads to the end without storing anything, and returns any evidence that the data set is partial.
    mutating func verify(outcome: String) throws -> RDBOrigin {
        var census = SlotCensus()
        while let item = try next(outcome: outcome) { census.note(item) }
        var found = origin
        if census.isOfClusterNode { found.isClusterNode = true }
        return found
    }

    /// Reads the next item; on failure, `outcome` is added to the message to say what was imported.
    mutating func next(outcome: String) throws -> RDBItem? {
        do { return try next() } catch {
            if case .unreadable(let cause) = error { throw cause }
            let remedy =
                switch error {
                case .unsupported: "If redis-check-rdb accepts the data, save it without that, or use a newer kvctl"
                default: "Import an intact copy, or save the data again"
                }
            throw CtlFailure(.error, "bad_rdb", "cannot read Redis's data: \(error); \(outcome). \(remedy)")
        }
    }
}
