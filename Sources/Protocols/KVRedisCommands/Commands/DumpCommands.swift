import KVBase
import KVRedisFormat
import KVRequests
import KVService
import NIOCore

extension CommandGroup {
    /// DUMP and RESTORE.
    ///
    /// They convert to and from Redis's format here, so the storage engine never sees that format.
    static let dump = CommandGroup("generic", category: .keyspace, commands: entries)
}

private let entries: [Command] = [
    Command(
        "dump",
        2,
        [.readOnly, .mayBeLong],
        keys: .first(.read),
        "Returns a value in Redis's serialization format."
    ) {
        (session, arguments) throws(RESPError) in
        try DumpCommands(session: session).dump(arguments)
    },
    restoreCommand("restore", "Creates a key from the result of DUMP."),
    restoreCommand("restore-asking", "Works like RESTORE; a Redis Cluster sends it for MIGRATE."),
]

private func restoreCommand(_ name: String, _ summary: String) -> Command {
    Command(
        name,
        -4,
        [.write, .inSteps],
        keys: .first(.overwrite),
        values: .payload(at: 3),
        categories: [.keyspace, .dangerous],
        summary
    ) {
        (session, arguments) throws(RESPError) in
        try DumpCommands(session: session).restore(arguments)
    }
}

/// The options of RESTORE; IDLETIME and FREQ are only checked, and the key counts as newly written.
private struct RestoreOptions {
    var replaces = false
    var isTimeAbsolute = false

    init(_ arguments: Arguments) throws(RESPError) {
        var (index, hasIdleTime, hasFrequency) = (4, false, false)
        while index < arguments.count {
            let hasValue = index + 1 < arguments.count
            if arguments.matches(index, "REPLACE") {
                replaces = true
            } else if arguments.matches(index, "ABSTTL") {
                isTimeAbsolute = true
            } else if arguments.matches(index, "IDLETIME"), hasValue, !hasFrequency {
                (index, hasIdleTime) = (index + 1, true)
                guard try arguments.integer(index) >= 0 else { throw .own("ERR Invalid IDLETIME value, must be >= 0") }
            } else if arguments.matches(index, "FREQ"), hasValue, !hasIdleTime {
                (index, hasFrequency) = (index + 1, true)
                guard (0...255).contains(try arguments.integer(index)) else {
                    throw .own("ERR Invalid FREQ value, must be >= 0 and <= 255")
                }
            } else {
                throw .syntax
            }
            index += 1
        }
    }
}

// MARK: Handlers

struct DumpCommands: CommandHandlers {
    static let busyKey = "BUSYKEY Target key name already exists."

    let session: RedisSession

    fileprivate func dump(_ arguments: Arguments) throws(RESPError) {
        let key = Array(try key(arguments, 1))
        let detail = Aggregate(parts: 1, keepsValues: false)
        detail.convert = { reply, output, isRESP3 in
            do throws(ServiceError) {
                guard let page = try CollectionPage(reply) else { return output.writeNull(isRESP3: isRESP3) }
                output.writePayload(DumpPayload(page))
            } catch {
                output.writeError(error.respLine)
            }
        }
        let isAlone = !session.destination.isCapturing
        if isAlone { detail.dumped = (key, consistency) }
        let whole =
            isAlone ? CollectionDump.arguments(key: key) : CollectionPage.arguments(key: key, cursor: 0, count: 0)
        batch.collection(.page, whole, tag: expect(.converted, .read, detail), consistency: consistency)
    }

    /// RESTORE key ttl payload [REPLACE] [ABSTTL] [IDLETIME seconds] [FREQ frequency].
    fileprivate func restore(_ arguments: Arguments) throws(RESPError) {
        let key = try key(arguments, 1)
        let options = try RestoreOptions(arguments)
        let detail = Aggregate(parts: 1, keepsValues: false)
        let (upload, limits) = (session.uploads.upload(ofReference: arguments[3]), RestoreLimits(shared))
        if let upload { try session.admission.requireRoom(forValueBytes: upload.storedBytes, in: Database(of: key)) }
        let (expiry, decoded): (Expiry, DumpPayload?)
        do throws(RESPError) {
            expiry = try restoredExpiry(arguments, options)
            if upload != nil {
                let tag = expect(.converted, .write, Self.replyToPut())
                let condition: Condition = options.replaces ? .none : .absent
                return batch.put(key, arguments[3], tag: tag, condition: condition, expiry: expiry)
            }
            if let payload = session.uploads.lentPayload { return restoreInParts(key, payload, expiry, options) }
            let mayUseParts = !session.destination.isCapturing && LongPayload.holdsCollection(arguments[3])
            let bytesMax = mayUseParts ? limits.wholeCollectionBytesMax(service.stringPolicy) : limits.bufferedBytesMax
            decoded = try decode(arguments[3], bytesMax: bytesMax)
            if decoded == nil, mayUseParts {
                let payload = LongPayload()
                payload.append(arguments[3])
                return restoreInParts(key, payload, expiry, options)
            }
        } catch {
            guard !options.replaces, error.isCommandsOwn else { throw error }
            // The TTL or the payload is invalid. Look up the key anyway, because Redis reports BUSYKEY instead if the
            // key exists.
            detail.convert = { reply, output, _ in
                output.writeError(reply.outcome == .found ? Self.busyKey : error.text)
            }
            return batch.head(key, tag: expect(.converted, .read, detail), consistency: consistency)
        }
        // A limit is thrown even if the key exists, so that a transaction sees it.
        guard let payload = decoded else { throw RESPError(ServiceError(DumpPayload.Failure.tooLarge)) }
        try requireLimits(of: payload)
        if payload.type == .string, let value = payload.elements.first?.member, value.count > Limits.valueBytesMax {
            return restoreInSteps(key, options) { value.withUnsafeBytes { batch.put(key, $0, tag: 0, expiry: expiry) } }
        }
        if payload.type.traits.hasStreamItems,
            payload.elements.contains(where: { $0.value.count > Limits.valueBytesMax })
        {
            return restoreInSteps(key, options) {
                batch.delete(key, tag: 0)
                batch.extend(Array(key), with: payload, expiry: expiry)
            }
        }
        let load = CollectionLoad(payload, mode: options.replaces ? .replace : .create, expiry: expiry)
        detail.convert = { reply, output, _ in
            do throws(ServiceError) {
                if try CollectionResult(reply) == .null {
                    output.writeError(Self.busyKey)
                } else {
                    output.writeSimple("OK")
                }
            } catch {
                output.writeError(error.respLine)
            }
        }
        batch.collection(load.command, load.arguments(key: Array(key)), tag: expect(.converted, .write, detail))
        session.destination.sendLastIfLong()
    }

    /// Throws if an element is too long to be stored.
    func requireLimits(of payload: DumpPayload) throws(RESPError) {
        try RestoreLimits(shared).check(payload)
        guard payload.type.traits.hasStreamItems else { return }
        for fields in payload.elements.compactMap(\.fieldsOfLongEntry) { try requireFit(fields.lazy.map(\.count)) }
    }

    private func restoreInParts(
        _ key: UnsafeRawBufferPointer,
        _ payload: LongPayload,
        _ expiry: Expiry,
        _ options: RestoreOptions
    ) {
        CollectionRestore(payload, to: Array(key), replaces: options.replaces, expiry: expiry, for: session).start()
    }

    /// Restores a value that was not uploaded, but is too long for the arguments of one command on collections.
    private func restoreInSteps(_ key: UnsafeRawBufferPointer, _ options: RestoreOptions, _ addWrites: () -> Void) {
        let (first, detail) = (batch.items.count, Self.replyToPut())
        if !options.replaces { batch.check(key, .absent, tag: 0) }
        addWrites()
        // The leader executor takes a put only inside a transaction. Joining cannot fail, because there is one key.
        _ = batch.joinAsTransaction(from: first, flags: .allOrNothing, tag: expect(.converted, .write, detail))
        session.destination.sendLastIfLong()
    }

    private static func replyToPut() -> Aggregate {
        let detail = Aggregate(parts: 1, keepsValues: false)
        detail.convert = { reply, output, _ in
            if reply.outcome == .conditionFailed { output.writeError(busyKey) } else { output.writeSimple("OK") }
        }
        return detail
    }

    private func restoredExpiry(_ arguments: Arguments, _ options: RestoreOptions) throws(RESPError) -> Expiry {
        let time = try arguments.integer(2)
        guard time >= 0 else { throw .own("ERR Invalid TTL value, must be >= 0") }
        guard time > 0 else { return .none }
        if options.isTimeAbsolute { return .at(milliseconds: UInt64(time)) }
        guard time <= Int64.max - Int64(clamping: shared.settings.now()) else { throw .invalidExpire("restore") }
        return .after(milliseconds: UInt64(time))
    }

    /// Returns nil if the value is too large.
    private func decode(_ bytes: UnsafeRawBufferPointer, bytesMax: Int) throws(RESPError) -> DumpPayload? {
        do { return try DumpPayload(decoding: Array(bytes), bytesMax: bytesMax + DumpPayload.bytesPerElement) } catch {
            guard error == .tooLarge else { throw RESPError(ServiceError(error)) }
            return nil
        }
    }
}

extension ServiceError {
    init(_ failure: DumpPayload.Failure) {
        let message =
            switch failure {
            case .wrongVersionOrChecksum: "DUMP payload version or checksum are wrong"
            case .badData: "Bad data format"
            case .unsupportedType: "Bad data format: arrays and module types are not supported"
            case .tooLarge:
                "the value is too large for RESTORE; send it outside of transactions, scripts and sessions,"
                    + " raise limits.atomic_bytes, or use kvctl import"
            }
        self.init(failure == .tooLarge ? .tooLarge : .badRequest, message)
    }
}

extension ByteBuffer {
    fileprivate mutating func writePayload(_ payload: DumpPayload) {
        payload.encoded().withUnsafeBytes { writeBulk($0) }
    }
}

extension DumpPayload {
    init(_ page: CollectionPage) {
        self.init(
            page.type,
            page.elements.map { RedisElement($0.member, value: $0.value, score: $0.score, expiresAt: $0.expiresAt) }
        )
    }
}

extension CollectionLoad {
    init(_ payload: DumpPayload, mode: Mode, expiry: Expiry) {
        let type: ValueType =
            switch payload.type {
            case .string: .string
            case .hash: .hash
            case .list: .list
            case .set: .set
            case .sortedSet: .sortedSet
            case .stream: .stream
            }
        let elements = payload.elements.map {
            CollectionElement($0.member, value: $0.value, score: $0.score, expiresAt: $0.expiresAt)
        }
        self.init(type, elements, mode: mode, expiry: expiry)
    }
}
