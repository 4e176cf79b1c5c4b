import KVBase
import KVRequests
import KVScript
import KVService

/// A client's EVAL or FCALL.
struct ScriptOrder: Sendable {
    let script: CachedScript
    /// The function to call, if the script is a library.
    var function: String?
    /// The script's keys, without the database prefix, and its arguments.
    let words: ScriptWords
    let isReadOnly: Bool
    let database: Database
    let isRESP3: Bool
    /// Whether all keys must be in one slot, as in Redis Cluster for a script with flags.
    let isOfOneSlot: Bool
    /// Whether the data limit is exceeded.
    ///
    /// If so, commands that add data are refused, unless the script has already written something.
    var isOverDataLimit = false
    /// Whether all writes are refused because of `min-replicas-to-write`.
    var lacksReplicas = false
    /// Whether the script was called with an `_RO` command, such as FCALL_RO; this is not sent to the leader.
    var isNamedReadOnly = false
    /// Set if the client uses tracking, so that the answer must list the keys that were read.
    ///
    /// The value comes from `RecentChanges.mark()`, and is meaningful only on the client's node.
    var trackingMark: UInt64?

    var storedKeys: [[UInt8]] { database == .first ? words.keys : words.keys.map(database.stored) }

    /// Like `storedKeys`, but copies no key of database 0.
    func visitStoredKeys(first countMax: Int = .max, _ body: (UnsafeRawBufferPointer) -> Void) {
        words.visit(first: min(countMax, words.keyCount)) { key in
            if database == .first { body(key) } else { database.stored(key).withUnsafeBytes(body) }
        }
    }

    var slots: [Slot] {
        var slots: [Slot] = []
        visitStoredKeys { slots.append(Slot(key: $0)) }
        return slots
    }
}

// The format in which a script is sent to the leader; it is never stored. docs/formats/collections.md
//
//   u8 flags · database and `ListingScope` · digest · source · function · user · varint credential version ·
//   varint key count · repeated: key or argument
//   flags   1 read-only · 2 RESP3 · 4 one slot · 8 brief limits · 16 has source · 32 reports reads ·
//           64 over the data limit · 128 too few replicas
//
// Each text has a varint length before it. Only one of the digest and the source is needed, so the other field can hold
// the answer's size limit as a varint, followed by the ticket if there is one. Release 1.1.0 then ignores both.

/// A script, together with everything that the leader needs to run it on the client's behalf.
struct ScriptProgram {
    private struct Flags: OptionSet {
        let rawValue: UInt8
        static let readOnly = Flags(rawValue: 1)
        static let resp3 = Flags(rawValue: 2)
        static let oneSlot = Flags(rawValue: 4)
        static let brief = Flags(rawValue: 8)
        static let hasSource = Flags(rawValue: 16)
        static let reportsReads = Flags(rawValue: 32)
        static let overDataLimit = Flags(rawValue: 64)
        static let fewReplicas = Flags(rawValue: 128)
    }

    let order: ScriptOrder
    /// The user on whose behalf the script runs; nil if the client has not logged in.
    let user: Principal?
    /// Whether the script runs under the lower limits of `ScriptSettings.brief`.
    ///
    /// This is the case if the script declares no keys and its user does not have access to all keys.
    let isBrief: Bool
    /// The limit on the answer's size, if any.
    ///
    /// A run that exceeds it has no effect, and returns `AnswerRoom.refusal`.
    let answerBytesMax: Int?
    let scope: ListingScope
    /// The number by which SCRIPT KILL names this call; nil if the call cannot be killed.
    var ticket: UInt64?

    init(_ order: ScriptOrder, user: Principal?, isBrief: Bool, answerBytesMax: Int? = nil, scope: ListingScope = .all)
    {
        self.scope = scope
        (self.order, self.user, self.isBrief, self.answerBytesMax) = (order, user, isBrief, answerBytesMax)
    }

    /// Decodes a program and caches its script; returns nil if the source is neither included nor cached.
    ///
    /// An earlier program of `transaction` may have the source, even if the cache has dropped it since.
    ///
    /// - Throws: a `DecodingError`, or a `RESPError` if the script's shebang line is invalid.
    init?(
        _ bytes: UnsafeRawBufferPointer,
        _ cache: ScriptCache,
        transaction: @autoclosure () -> UnsafeRawBufferPointer? = nil
    ) throws {
        var reader = ByteReader(bytes)
        let flags = Flags(rawValue: try reader.readByte())
        guard case (let database?, let scope) = try ListingScope.read(&reader) else {
            throw DecodingError.invalid(offset: 1, what: "an unknown database")
        }
        let (digestBytes, source) = (try reader.readLengthPrefixed(), try reader.readLengthPrefixed())
        // A real digest is too long to be mistaken for these numbers.
        var spare = ByteReader(flags.contains(.hasSource) ? digestBytes : source)
        let numbers = (room: try? spare.readVarint(), ticket: try? spare.readVarint())
        (answerBytesMax, ticket) = spare.isAtEnd ? (numbers.room.map(Int.init(clamping:)), numbers.ticket) : (nil, nil)
        let (function, name) = (try Self.readText(&reader), try Self.readText(&reader))
        let credentialVersion = try reader.readVarint()
        let keyCount = Int(clamping: try reader.readVarint())
        let words = try ScriptWords(decoding: try reader.readBytes(reader.remaining), keyCount: keyCount)
        let script: CachedScript
        if let known = cache.find(digest: digestBytes) {
            script = known
        } else {
            let found = flags.contains(.hasSource) ? source : try Self.source(of: digestBytes, in: transaction())
            guard let found else { return nil }
            script = try CachedScript(Array(found), isLibrary: function != nil)
            cache.keep(script)
        }
        order = ScriptOrder(
            script: script,
            function: function,
            words: words,
            isReadOnly: flags.contains(.readOnly),
            database: database,
            isRESP3: flags.contains(.resp3),
            isOfOneSlot: flags.contains(.oneSlot),
            isOverDataLimit: flags.contains(.overDataLimit),
            lacksReplicas: flags.contains(.fewReplicas),
            trackingMark: flags.contains(.reportsReads) ? 0 : nil
        )
        user = name.map { Principal($0, credentialVersion: credentialVersion) }
        (isBrief, self.scope) = (flags.contains(.brief), scope)
    }

    /// Finds the source that belongs to a digest among the programs of a transaction.
    private static func source(
        of digest: UnsafeRawBufferPointer,
        in transaction: UnsafeRawBufferPointer?
    ) throws -> UnsafeRawBufferPointer? {
        var requests = ByteReader(transaction ?? .empty)
        while !requests.isAtEnd {
            guard case .program(let code) = try Request(requests.readLengthPrefixed(), from: .logged).body else {
                continue
            }
            var reader = ByteReader(code)
            let flags = Flags(rawValue: try reader.readByte())
            _ = try ListingScope.read(&reader)
            if flags.contains(.hasSource), try reader.readLengthPrefixed().elementsEqual(digest) {
                return try reader.readLengthPrefixed()
            }
        }
        return nil
    }

    /// Decodes only the stored keys of a program.
    static func storedKeys(in bytes: UnsafeRawBufferPointer) throws(DecodingError) -> [[UInt8]] {
        var reader = ByteReader(bytes)
        _ = try reader.readByte()
        guard case (let database?, _) = try ListingScope.read(&reader) else { return [] }
        // Skip the digest, the source, the function, the user and the credential version.
        for _ in 0..<4 { _ = try reader.readLengthPrefixed() }
        _ = try reader.readVarint()
        let count = try reader.readVarint()
        var keys: [[UInt8]] = []
        while keys.count < count, !reader.isAtEnd { keys.append(database.stored(try reader.readLengthPrefixed())) }
        return keys
    }

    func append(to bytes: inout [UInt8], withSource hasSource: Bool) {
        var flags: Flags = hasSource ? .hasSource : []
        if order.isReadOnly { flags.insert(.readOnly) }
        if order.isRESP3 { flags.insert(.resp3) }
        if order.isOfOneSlot { flags.insert(.oneSlot) }
        if order.isOverDataLimit { flags.insert(.overDataLimit) }
        if order.lacksReplicas { flags.insert(.fewReplicas) }
        if order.trackingMark != nil { flags.insert(.reportsReads) }
        if isBrief { flags.insert(.brief) }
        bytes.append(flags.rawValue)
        scope.append(with: order.database, to: &bytes)
        if hasSource, answerBytesMax != nil || ticket != nil {
            appendRoom(to: &bytes)
        } else {
            bytes.append(lengthPrefixed: order.script.code.digest)
        }
        if hasSource { bytes.append(lengthPrefixed: order.script.source) } else { appendRoom(to: &bytes) }
        Self.append(order.function, to: &bytes)
        Self.append(user?.name, to: &bytes)
        bytes.append(varint: user?.credentialVersion ?? 0)
        bytes.append(varint: UInt64(order.words.keyCount))
        bytes += order.words.encoded
    }

    private static func append(_ text: String?, to bytes: inout [UInt8]) {
        guard var text else { return bytes.append(0) }
        text.withUTF8 { bytes.append(lengthPrefixed: UnsafeRawBufferPointer($0)) }
    }

    private static func readText(_ reader: inout ByteReader) throws(DecodingError) -> String? {
        let bytes = try reader.readLengthPrefixed()
        return bytes.isEmpty ? nil : String(decoding: bytes, as: UTF8.self)
    }

    private func appendRoom(to bytes: inout [UInt8]) {
        guard answerBytesMax != nil || ticket != nil else { return bytes.append(0) }
        let room = UInt64(answerBytesMax ?? .max)
        bytes.append(UInt8(varintSize(room) + (ticket.map(varintSize) ?? 0)))
        bytes.append(varint: room)
        if let ticket { bytes.append(varint: ticket) }
    }
}
