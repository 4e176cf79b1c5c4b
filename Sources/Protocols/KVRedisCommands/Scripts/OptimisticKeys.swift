import KVBase
import KVRequests

/// Why a script's run was interrupted when it accessed a key.
enum ScriptInterruption: Error, Equatable {
    /// The script must move to the leader, because this key is a collection or a long string, is in another slot, or
    /// exceeds the key limit.
    case needsLeader([UInt8])
    /// A Redis Cluster client has accessed keys in more than one slot, while a node runs an older release.
    case crossSlot
    /// The script lists keys, and must be sent again with its `ListingScope`.
    case needsScope
    /// The leader undoes the run, because the key is locked, is in a moving shard, or belongs to another group.
    case undone(ServiceError)
}

extension Reply {
    /// The size with which the reply counts toward a script's limits.
    var bytesInScript: Int { (value?.count ?? 0) + 13 }
}

/// The interface through which a running script reads and writes keys.
protocol ScriptKeys {
    /// The script's clock, which does not advance during a run.
    var time: UInt64 { get }
    /// The number of bytes read and written so far, which counts toward the script's limits.
    var handledBytes: Int { get }
    /// Executes an encoded request, and passes its reply to `body`.
    ///
    /// - Throws: a `ScriptInterruption`, or a `DecodingError` if the bytes are not a request.
    mutating func serve(_ request: UnsafeRawBufferPointer, _ body: (borrowing Reply) -> Void) throws
    /// Like `serve`, for a command that has not been encoded.
    mutating func serve(call: CollectionCall, _ body: (borrowing Reply) -> Void) throws
    /// The slots that a new listing covers; nil means all slots.
    func listedSlots(forScan isScan: Bool) throws(ScriptInterruption) -> SlotSet?
    /// Visits the stored keys in a range in ascending order, until `body` returns false.
    ///
    /// The type is nil if the script's user may not read the key.
    ///
    /// - Throws: a `ScriptInterruption` or a `RESPError`.
    mutating func visitKeys(in range: KeyRange, slots: SlotSet?, _ body: (_ key: [UInt8], ValueType?) -> Bool) throws
    /// Counts the keys of a database, or of all databases.
    ///
    /// - Throws: a `ScriptInterruption` or a `RESPError`.
    func countKeys(of database: Database?, slots: SlotSet?) throws -> KeyCensus
}

/// A script's private copy of its keys: the values that were read, plus the script's own changes.
///
/// A key that was not read is assumed to be absent, because keys that a script generates are usually new. The commit
/// verifies this guess, and the script runs again if it was wrong.
///
/// Nothing is sent before the script ends. Commands are evaluated by the same code that replicas use.
struct OptimisticKeys: ScriptKeys {
    struct Row {
        var bytes: [UInt8]
        /// The expiry time in milliseconds since 1970; 0 if the key never expires.
        var expiresAt: UInt64
    }

    private struct Entry {
        /// The version that was read; 0 if the key was absent.
        let version: UInt64
        var row: Row?
        var isChanged = false
    }

    private var entries: [[UInt8]: Entry] = [:]
    let time: UInt64
    private(set) var handledBytes = 0

    /// Whether an unread key was assumed to be absent.
    private(set) var hasGuessed = false
    /// A script that writes after it has handled this many bytes moves to the leader.
    var writingBytesMax = Int.max
    private let slot: Slot?
    private var countMax: Int
    private let strings: StringPolicy

    /// Creates an empty view.
    ///
    /// Unread keys in `slot` are assumed to be absent, up to a total of `countMax` keys.
    init(time: UInt64, slot: Slot?, countMax: Int, strings: StringPolicy) {
        self.strings = strings
        self.time = time
        self.slot = slot
        self.countMax = countMax
    }

    /// All keys that were read or assumed to be absent.
    var keys: [[UInt8]] { Array(entries.keys) }

    /// Stops assuming that unread keys are absent.
    ///
    /// From now on, accessing an unread key moves the script to the leader.
    mutating func stopGuessing() { countMax = 0 }

    /// Whether the reply to a read of a key shows a string that should not be copied to a view.
    func isTooLong(_ reply: OwnedReply) -> Bool {
        reply.outcome == .opened || strings.prefersUpload(ofLength: reply.value?.count ?? 0)
    }

    /// Records the result of reading a key.
    mutating func learn(_ key: [UInt8], _ reply: OwnedReply) {
        guard reply.outcome == .found, let bytes = reply.value else {
            entries[key] = Entry(version: 0)
            return
        }
        entries[key] = Entry(version: reply.version, row: Row(bytes: bytes, expiresAt: reply.expiresAt))
    }

    /// The size of the written keys and values; nil if there is nothing to commit.
    var changedBytes: Int? {
        let count = entries.reduce(0) { $1.value.isChanged ? $0 + $1.key.count + ($1.value.row?.bytes.count ?? 0) : $0 }
        // A read of a single key is already atomic, so it needs no check.
        return hasGuessed || entries.count > 1 || entries.values.contains(where: \.isChanged) ? count : nil
    }

    /// Adds the script's writes to the batch, with checks that no key has changed since it was read.
    func commit(to batch: inout RequestBatch) {
        batch.strings = strings
        for (key, entry) in entries { key.withUnsafeBytes { batch.check($0, .version(entry.version), tag: 0) } }
        for (key, entry) in entries where entry.isChanged {
            key.withUnsafeBytes { key in
                guard let row = entry.row else { return batch.delete(key, tag: 0, flags: .blind) }
                row.bytes.withUnsafeBytes { bytes in
                    batch.put(
                        key,
                        bytes,
                        tag: 0,
                        expiry: row.expiresAt == 0 ? .none : .at(milliseconds: row.expiresAt)
                    )
                }
            }
        }
    }

    // MARK: Requests

    /// The listing moves the script to the leader anyway.
    func listedSlots(forScan isScan: Bool) -> SlotSet? { nil }

    func visitKeys(in range: KeyRange, slots: SlotSet?, _ body: (_ key: [UInt8], ValueType?) -> Bool) throws {
        throw ScriptInterruption.needsLeader(range.start)
    }

    func countKeys(of database: Database?, slots: SlotSet?) throws -> KeyCensus {
        throw ScriptInterruption.needsLeader([])
    }

    func serve(call: CollectionCall, _ body: (borrowing Reply) -> Void) throws {
        throw ScriptInterruption.needsLeader(Array(call.key))
    }

    mutating func serve(_ bytes: UnsafeRawBufferPointer, _ body: (borrowing Reply) -> Void) throws {
        let request = try Request(bytes, from: .logged)
        switch request.body {
        case .collection(let call) where call.command == .getRange: try answerRange(call, of: request, body)
        case .collection, .across: throw ScriptInterruption.needsLeader(Array(request.key))
        case .get, .head: answer(try read(request), withValue: request.operation == .get, body)
        case .rename(let destination, let options):
            let outcome = try rename(Array(request.key), Array(destination), options)
            body(Reply(outcome))
        case .transaction(let requests):
            // Decoding cannot fail, because a handler has just encoded this transaction.
            let inner = (try? Request.requests(ofTransaction: requests)) ?? []
            body(Reply(try transact(inner)))
        default: try write(request, body)
        }
    }

    private mutating func entry(_ key: [UInt8]) throws(ScriptInterruption) -> Entry {
        if let entry = entries[key] { return entry }
        guard entries.count < countMax, let slot, Slot(key: key) == slot else { throw .needsLeader(key) }
        hasGuessed = true
        let absent = Entry(version: 0)
        entries[key] = absent
        return absent
    }

    private mutating func read(_ request: Request) throws(ScriptInterruption) -> Row? {
        try entry(Array(request.key)).row
    }

    private mutating func answer(_ row: Row?, withValue: Bool, _ body: (borrowing Reply) -> Void) {
        guard let row else { return body(Reply(.absent)) }
        if withValue { handledBytes += row.bytes.count }
        row.bytes.withUnsafeBytes { bytes in
            let reply = Reply(
                .found,
                expiresAt: row.expiresAt,
                integer: Int64(bytes.count),
                value: withValue ? bytes : nil
            )
            body(reply)
        }
    }

    private mutating func answerRange(
        _ call: CollectionRequest,
        of request: Request,
        _ body: (borrowing Reply) -> Void
    ) throws(ScriptInterruption) {
        let (row, bounds) = (try read(request), call.arguments.dropFirst().map { decimal($0) ?? 0 })
        var tokens: [UInt8] = []
        (row?.bytes ?? []).withUnsafeBytes { bytes in
            let range = byteRange(from: bounds[0], through: bounds[1], length: bytes.count)
            tokens.append(token: .bytes(UnsafeRawBufferPointer(rebasing: bytes[range])))
        }
        handledBytes += tokens.count
        // The version only shows that the key exists.
        tokens.withUnsafeBytes { body(Reply(.result, version: row == nil ? 0 : 1, value: $0)) }
    }

    /// Whether a write would store pages; a view could only rewrite the whole string.
    private func storesPages(_ request: Request, over row: Row?) -> Bool {
        guard let rules = request.strings else { return false }
        let length = row?.bytes.count ?? 0
        return switch request.body {
        case .append(let bytes): length + bytes.count > rules.pageSize.editedInRowBytesMax
        case .setRange(let offset, let bytes):
            max(length, Int(offset) + bytes.count) > rules.pageSize.editedInRowBytesMax
        default: true
        }
    }

    private mutating func write(_ request: Request, _ body: (borrowing Reply) -> Void) throws(ScriptInterruption) {
        let key = Array(request.key)
        var entry = try entry(key)
        let before = entry.row
        if storesPages(request, over: before) || handledBytes > writingBytesMax { throw .needsLeader(key) }
        (before?.bytes ?? []).withUnsafeBytes { bytes in
            let stored = before.map { StoredValue(version: entry.version, expiresAt: $0.expiresAt, bytes: bytes) }
            let decision = Decision(request, row: stored, time: time)
            if let row = Row.after(decision.change) {
                entry.row = row
                entry.isChanged = true
            }
            var reply = Reply(decision.outcome, expiresAt: before?.expiresAt ?? 0, integer: decision.integer)
            reply.error = decision.failure?.errorInTrial
            if decision.returnsPrevious, before != nil { reply.value = bytes }
            if request.operation == .addDecimal, reply.error == nil, let row = entry.row {
                row.bytes.withUnsafeBytes { sum in
                    // A decimal increment replies with the new value, which is the sum just stored in the row.
                    reply.value = sum
                    body(reply)
                }
            } else {
                body(reply)
            }
        }
        handledBytes += (before?.bytes.count ?? 0) + (entry.row?.bytes.count ?? 0)
        entries[key] = entry
    }

    private mutating func rename(
        _ source: [UInt8],
        _ destination: [UInt8],
        _ options: RenameOptions
    ) throws(ScriptInterruption) -> Reply.Outcome {
        var (from, to) = (try entry(source), try entry(destination))
        guard let row = from.row else { return .absent }
        if options.contains(.onlyIfAbsent), to.row != nil { return .conditionFailed }
        guard source != destination else { return .done }
        to.row = row
        to.isChanged = true
        entries[destination] = to
        if !options.contains(.keepsSource) {
            from.row = nil
            from.isChanged = true
            entries[source] = from
        }
        return .done
    }

    /// Runs the transaction of MSETNX or MSETEX: checks its conditions, and then applies its writes.
    private mutating func transact(_ requests: [Request]) throws(ScriptInterruption) -> Reply.Outcome {
        for request in requests {
            guard case .check(let condition) = request.body else { continue }
            guard try (read(request) != nil) == (condition == .present) else { return .conditionFailed }
        }
        for request in requests where request.operation != .check { try write(request) { _ in } }
        return .done
    }
}

extension OptimisticKeys.Row {
    /// The row after a change: `.some(nil)` if the key is removed, and nil if nothing changes.
    fileprivate static func after(_ change: Decision.Change) -> OptimisticKeys.Row?? {
        switch change {
        case .none: return nil
        case .remove: return .some(nil)
        case .set(let first, let second, let expiresAt):
            return OptimisticKeys.Row(bytes: Array(first) + Array(second), expiresAt: expiresAt)
        case .setNumber(let number, let expiresAt):
            return OptimisticKeys.Row(bytes: Array(String(number).utf8), expiresAt: expiresAt)
        case .setDecimal(let number, let expiresAt):
            return OptimisticKeys.Row(bytes: Array(number.text.utf8), expiresAt: expiresAt)
        case .splice(let present, let bytes, let offset, let expiresAt):
            var value = Array(present)
            let end = offset + bytes.count
            if value.count < end { value += Array(repeating: 0, count: end - value.count) }
            value.replaceSubrange(offset..<end, with: bytes)
            return OptimisticKeys.Row(bytes: value, expiresAt: expiresAt)
        }
    }
}
