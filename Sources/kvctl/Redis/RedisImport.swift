import KVBase
import KVClient
import KVRedisFormat
import SystemPackage

/// Takes the items of an RDB file or of DUMP payloads to the cluster, and keeps account of them.
///
/// Its methods block, so it runs on a thread of its own.
final class RedisImport {
    private let writer: KeyWriter
    private let keyFormat: KeyFormat
    let signals: StopSignals
    private var line: ProgressLine
    private(set) var leftOut = LeftOut()
    /// A key of which only the first parts are stored.
    private(set) var incompleteKey: [UInt8]?
    /// A key whose remaining parts are dropped, because the cluster refused one.
    private var refusedKey: [UInt8]?

    /// If set, the other databases are skipped without a report.
    var onlyDatabase: Database?
    /// Whether the snapshot is done; from then on, the first signal asks to catch up instead of stopping.
    var isFollowing = false
    /// The position in the file and the text that the progress line shows.
    var position: UInt64 = 0
    var note = ""
    /// Runs whenever the import makes progress or waits.
    var keepAlive: () throws -> Void = {}

    init(_ writer: KeyWriter, keyFormat: KeyFormat, signals: StopSignals, fileBytes: UInt64?) {
        self.writer = writer
        self.keyFormat = keyFormat
        self.signals = signals
        line = ProgressLine(unit: "keys", total: fileBytes)
    }

    /// Shows progress, and throws if the import must stop.
    func tick() throws {
        guard signals.count < (isFollowing ? 2 : 1) else { throw CtlFailure.interruptedImport }
        try keepAlive()
        line.show(count: UInt64(writer.counts.written), position: position, note: note)
    }

    func tell(_ text: String) { line.insert("kvctl: \(text)\n") }

    /// A stored key for messages.
    func shown(_ key: [UInt8]) -> String { keyFormat.show(stored: key) }

    /// Whether the keys of one of Redis's databases are imported.
    func imports(_ number: UInt64) -> Bool {
        Database(number).map { onlyDatabase == nil || onlyDatabase == $0 } ?? false
    }

    /// The key under which the cluster stores a key of Redis; nil if it is not imported, which is noted if `reports`.
    func storedKey(_ name: [UInt8], in number: UInt64, reports: Bool = true) -> [UInt8]? {
        guard imports(number), let database = Database(number) else {
            if reports, onlyDatabase == nil { leaveOut(shown(name), because: LeftOut.reason(number)) }
            return nil
        }
        guard database != .first || !name.starts(with: Database.reserved) else {
            if reports { leaveOut(keyFormat.show(Array(name.prefix(100))), because: LeftOut.reservedName) }
            return nil
        }
        return database.stored(name)
    }

    func leaveOut(_ name: String, because reason: String) {
        if leftOut.add(name, because: reason) { tell("leaving out \(name): \(reason)") }
    }

    /// Starts the writes for all items of a reader; `settle` waits for them.
    func load(_ reader: inout RDBReader) throws {
        while let item = try Self.next(&reader) {
            position = reader.offset
            switch item {
            case .part(var part):
                guard let key = storedKey(part.key.name, in: part.key.database, reports: part.isLast) else { break }
                part.key.name = key
                try store(part)
            case .moduleValue(let key, let type): try leaveOut(key, because: "the module type \(type) is not supported")
            case .tooLarge(let key): try leaveOut(key, because: "a string or an element is over 16 MiB")
            case .moduleData(let type): leaveOut(type, because: "the data of modules is not supported")
            case .functionLibrary(let name): leaveOut(shownText(Array(name.utf8)), because: LeftOut.functions)
            }
            try tick()
        }
    }

    private static func next(_ reader: inout RDBReader) throws -> RDBItem? {
        do { return try reader.next() } catch {
            if case .unreadable(let cause) = error { throw cause }
            let remedy =
                switch error {
                case .unsupportedVersion, .unsupported: "save it again with Redis 7.4 or older"
                case .wrongChecksum, .damaged: "keys that were already stored may be wrong, so import an intact copy"
                default: "check it with redis-check-rdb, or save it again"
                }
            throw CtlFailure(.error, "bad_rdb", "cannot read Redis's data: \(error); \(remedy)")
        }
    }

    private func store(_ part: RDBPart) throws {
        guard !(part.isFirst && part.isLast) else { return try start(.part(part)) }
        if part.isFirst { (incompleteKey, refusedKey) = (part.key.name, nil) }
        guard refusedKey == nil else { return }
        try start(.part(part))
        try settle()
        if refusedKey != nil { try delete(part.key.name) }
        if part.isLast || refusedKey != nil { incompleteKey = nil }
    }

    /// Also removes what the cluster has of the key from this import: its first parts, or an earlier value.
    private func leaveOut(_ key: RedisKey, because reason: String) throws {
        guard let key = storedKey(key.name, in: key.database) else { return }
        leaveOut(shown(key), because: reason)
        if isFollowing || incompleteKey == key { try delete(key) }
        incompleteKey = nil
    }

    func delete(_ key: [UInt8]) throws { try start(.delete(key)) }

    private func start(_ write: KeyWriter.Write) throws {
        try wait { writer.hasRoom }
        writer.start(write)
    }

    /// Waits until the cluster has answered all writes.
    func settle() throws { try wait { writer.isIdle } }

    private func wait(until isDone: () -> Bool) throws {
        while true {
            // Read first, so that the outcomes below include the write that made it true.
            let isDone = isDone()
            recordRefusals()
            if let failure = writer.failure { throw failure }
            if isDone { return }
            try tick()
            writer.waitForProgress()
        }
    }

    private func recordRefusals() {
        for refusal in writer.takeRefusals() {
            if refusal.key == incompleteKey { refusedKey = refusal.key }
            leaveOut("\(shown(refusal.key)) (\(refusal.message))", because: LeftOut.refused)
        }
    }

    /// Lets the writes in flight end, also after an error, so that the counts are final.
    func end() {
        keepAlive = {}
        while !writer.isIdle, signals.count < 2 { writer.waitForProgress() }
        recordRefusals()
        line.end()
    }

    /// Imports a whole file.
    func load(_ file: FileSource) throws {
        func read() throws -> [UInt8] {
            // A pipe that pauses must not keep the import from stopping.
            while !file.isReadable() { try tick() }
            return try file.read()
        }
        var reader = RDBReader(read)
        try load(&reader)
        try settle()
        // `redis-cli --rdb -` leaves the mark that ends a transfer.
        var rest = Array(reader.unread)
        while rest.count <= RedisReplica.endMarkBytes, case let piece = try read(), !piece.isEmpty {
            rest += piece
        }
        let isEndMark = rest.count == RedisReplica.endMarkBytes && rest.allSatisfy { Self.hexDigits.contains($0) }
        guard rest.isEmpty || isEndMark else {
            throw CtlFailure(
                .error,
                "bad_rdb",
                "the file continues after its snapshot, as an append-only file does; import a file that SAVE wrote"
            )
        }
    }

    private static let hexDigits = Array("0123456789abcdef".utf8)
}
