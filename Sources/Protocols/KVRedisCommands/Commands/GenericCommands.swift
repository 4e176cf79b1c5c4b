import KVAccess
import KVBase
import KVRequests
import NIOCore

extension CommandGroup {
    /// Commands that work on keys, whatever their values are.
    static let generic = CommandGroup("generic", category: .keyspace, commands: entries, refused: refusals)
}

private let entries: [Command] = [
    Command("del", -2, [.write], keys: .all(.delete), routing: .multiShard(.sum), "Removes keys.") {
        (session, arguments) throws(RESPError) in
        try GenericCommands(session: session).delete(arguments)
    },
    Command("unlink", -2, [.write, .fast], keys: .all(.delete), routing: .multiShard(.sum), "Removes keys.") {
        (session, arguments) throws(RESPError) in
        try GenericCommands(session: session).delete(arguments)
    },
    Command(
        "exists",
        -2,
        [.readOnly, .fast],
        keys: .all(.inspect),
        routing: .multiShard(.sum),
        "Counts which of the keys exist."
    ) { (session, arguments) throws(RESPError) in
        try GenericCommands(session: session).exists(arguments)
    },
    Command(
        "touch",
        -2,
        [.readOnly, .fast],
        keys: .all(.inspect),
        routing: .multiShard(.sum),
        "Counts which of the keys exist."
    ) { (session, arguments) throws(RESPError) in
        try GenericCommands(session: session).exists(arguments)
    },
    Command("type", 2, [.readOnly, .fast], keys: .first(.inspect), "Returns the type of a value, or none.") {
        (session, arguments) throws(RESPError) in
        try GenericCommands(session: session).head(arguments, .type)
    },
    Command("ttl", 2, [.readOnly, .fast], keys: .first(.read), "Returns the seconds until a key expires.") {
        (session, arguments) throws(RESPError) in
        try GenericCommands(session: session).head(arguments, .secondsToLive)
    },
    Command("pttl", 2, [.readOnly, .fast], keys: .first(.read), "Returns the milliseconds until a key expires.") {
        (session, arguments) throws(RESPError) in
        try GenericCommands(session: session).head(arguments, .millisecondsToLive)
    },
    Command(
        "expiretime",
        2,
        [.readOnly, .fast],
        keys: .first(.read),
        "Returns when a key expires in seconds since 1970."
    ) { (session, arguments) throws(RESPError) in
        try GenericCommands(session: session).head(arguments, .expiryInSeconds)
    },
    Command(
        "pexpiretime",
        2,
        [.readOnly, .fast],
        keys: .first(.read),
        "Returns when a key expires in milliseconds since 1970."
    ) { (session, arguments) throws(RESPError) in
        try GenericCommands(session: session).head(arguments, .expiryInMilliseconds)
    },
    Command("persist", 2, [.write, .fast], keys: .first(.update), "Removes a key's expiry.") {
        (session, arguments) throws(RESPError) in
        try GenericCommands(session: session).persist(arguments)
    },
    Command("expire", -3, [.write, .fast], keys: .first(.update), "Sets a key's time to live in seconds.") {
        (session, arguments) throws(RESPError) in
        try GenericCommands(session: session).expire(arguments, "expire", millisecondsPerUnit: 1_000, isAbsolute: false)
    },
    Command("pexpire", -3, [.write, .fast], keys: .first(.update), "Sets a key's time to live in milliseconds.") {
        (session, arguments) throws(RESPError) in
        try GenericCommands(session: session).expire(arguments, "pexpire", millisecondsPerUnit: 1, isAbsolute: false)
    },
    Command("expireat", -3, [.write, .fast], keys: .first(.update), "Sets a key's expiry as Unix time in seconds.") {
        (session, arguments) throws(RESPError) in
        try GenericCommands(session: session).expire(
            arguments,
            "expireat",
            millisecondsPerUnit: 1_000,
            isAbsolute: true
        )
    },
    Command(
        "pexpireat",
        -3,
        [.write, .fast],
        keys: .first(.update),
        "Sets a key's expiry as Unix time in milliseconds."
    ) {
        (session, arguments) throws(RESPError) in
        try GenericCommands(session: session).expire(arguments, "pexpireat", millisecondsPerUnit: 1, isAbsolute: true)
    },
    Command(
        "rename",
        3,
        [.write],
        keys: .firstTwo(.readAndDelete, .overwrite),
        "Renames a key."
    ) { (session, arguments) throws(RESPError) in
        try GenericCommands(session: session).rename(arguments, [], .renamed)
    },
    Command(
        "renamenx",
        3,
        [.write, .fast],
        keys: .firstTwo(.readAndDelete, .create),
        "Renames a key if the new key is absent."
    ) { (session, arguments) throws(RESPError) in
        try GenericCommands(session: session).rename(arguments, .onlyIfAbsent, .renamedIfAbsent)
    },
    Command("copy", -3, [.write], keys: .firstTwo(.read, .overwrite), "Copies a value to another key.") {
        (session, arguments) throws(RESPError) in
        try GenericCommands(session: session).copy(arguments)
    },
    Command("move", 3, [.write, .fast], keys: .first(.readAndDelete), "Moves a key to another database.") {
        (session, arguments) throws(RESPError) in
        try GenericCommands(session: session).move(arguments)
    },
    Command(
        "object",
        -2,
        [.readOnly],
        keys: .second(.inspect),
        subcommands: objectSubcommands,
        "Inspects a value's encoding."
    ) { (session, arguments) throws(RESPError) in
        try GenericCommands(session: session).object(arguments)
    },
    Command(.sort).categorized(as: [.list, .set, .sortedset, .dangerous]),
    Command(.sortRO).categorized(as: [.list, .set, .sortedset, .dangerous]),
    Command("scan", -2, [.readOnly, .alone], routing: .special, "Goes through the keys page by page.") {
        (session, arguments) throws(RESPError) in
        try ScanCommands(session: session).scan(arguments)
    },
    Command(
        "keys",
        2,
        [.readOnly, .alone],
        categories: [.keyspace, .dangerous],
        routing: .allShards(),
        "Lists the keys that match a pattern."
    ) { (session, arguments) throws(RESPError) in
        try ScanCommands(session: session).keys(arguments)
    },
    Command("randomkey", 1, [.readOnly, .alone], routing: .allShards(), "Returns a random key.") {
        (session, arguments) throws(RESPError) in
        try ScanCommands(session: session).randomKey(arguments)
    },
    Command(
        "wait",
        3,
        [.readOnly, .alone, .allowedInScripts],
        categories: [.connection, .blocking],
        routing: .allShards(.min),
        "Counts the followers that have the earlier writes."
    ) { (session, arguments) throws(RESPError) in
        try WaitCommands(session: session).wait(arguments)
    }.nested { (session, arguments) throws(RESPError) in
        try WaitCommands(session: session).wait(arguments, isNested: true)
    },
    Command(
        "waitaof",
        4,
        [.readOnly, .alone, .allowedInScripts],
        categories: [.connection, .blocking],
        routing: .allShards(.min),
        "Counts the disks that have the earlier writes."
    ) { (session, arguments) throws(RESPError) in
        try WaitCommands(session: session).waitForDisks(arguments)
    }.nested { (session, arguments) throws(RESPError) in
        try WaitCommands(session: session).waitForDisks(arguments, isNested: true)
    },
]

private let objectSubcommands: [Subcommand] = [
    Subcommand(
        "encoding",
        3,
        keys: .second(.inspect),
        "ENCODING key",
        "Returns the encoding that Redis would use for the value."
    ),
    Subcommand("freq", 3, keys: .second(.inspect), "FREQ key", "Refused: no access times are kept."),
    Subcommand("idletime", 3, keys: .second(.inspect), "IDLETIME key", "Refused: no access times are kept."),
    Subcommand(
        "refcount",
        3,
        keys: .second(.inspect),
        "REFCOUNT key",
        "Returns the count that Redis would report after SET."
    ),
    .help,
]

private let refusals: [RefusedCommands] = [
    RefusedCommands("migrate", "use kvctl export and kvctl import to copy keys to another cluster")
]

// MARK: Handlers

struct GenericCommands: CommandHandlers {
    let session: RedisSession

    fileprivate func delete(_ arguments: Arguments) throws(RESPError) {
        let parts = arguments.count - 1
        for index in 1...parts { _ = try key(arguments, index) }
        try requireOneSlotIfRedirecting(arguments)
        guard parts > 1 else { return batch.delete(arguments[1], tag: expect(.flag, .write)) }
        // Each key is a separate request, so check first that the user may delete all of them.
        guard (1...parts).allSatisfy({ service.mayWrite(arguments[$0]) }) else {
            throw RESPError(ClientSession.deniedError)
        }
        if SlicedKeys.start(.delete, arguments, for: session) { return }
        try session.destination.addJoinedWrites(of: arguments) {
            let tag = expect(parts: parts, .sum, .write)
            for part in 0..<parts { batch.delete(arguments[part + 1], tag: tag + UInt64(part)) }
            batch.joinLast(parts)
        }
    }

    fileprivate func exists(_ arguments: Arguments) throws(RESPError) {
        let parts = arguments.count - 1
        for index in 1...parts { _ = try key(arguments, index) }
        try requireOneSlotIfRedirecting(arguments)
        guard parts > 1 else {
            return batch.head(arguments[1], tag: expect(.flag, .read), consistency: consistency)
        }
        try requireTags(for: parts)
        if SlicedKeys.start(.head, arguments, for: session) { return }
        let tag = expect(parts: parts, .sum, .read)
        for part in 0..<parts { batch.head(arguments[part + 1], tag: tag + UInt64(part), consistency: consistency) }
        batch.joinLast(parts)
    }

    /// TYPE, TTL, PTTL, EXPIRETIME and PEXPIRETIME, which read only a key's metadata.
    fileprivate func head(_ arguments: Arguments, _ shape: ReplyShape) throws(RESPError) {
        let key = try key(arguments, 1)
        batch.head(key, tag: expect(shape, .read), consistency: consistency)
    }

    fileprivate func persist(_ arguments: Arguments) throws(RESPError) {
        let key = try key(arguments, 1)
        batch.expire(key, .none, rule: .ifSome, tag: expect(.number, .write))
    }

    /// EXPIRE and its variants.
    ///
    /// A time that is not in the future removes the key, as in Redis.
    fileprivate func expire(
        _ arguments: Arguments,
        _ name: String,
        millisecondsPerUnit: Int64,
        isAbsolute: Bool
    ) throws(RESPError) {
        let key = try key(arguments, 1)
        let rule = try expireRule(arguments)
        let time = try arguments.integer(2)
        let (milliseconds, overflowed) = time.multipliedReportingOverflow(by: millisecondsPerUnit)
        guard !overflowed else { throw .invalidExpire(name) }
        if !isAbsolute {
            // Redis refuses an expiry time whose milliseconds overflow 64 bits.
            let (_, tooLate) = milliseconds.addingReportingOverflow(Int64(clamping: shared.settings.now()))
            guard !tooLate else { throw .invalidExpire(name) }
        }
        // A time in the past becomes 1, because 0 means "never expires".
        let expiry: Expiry =
            if milliseconds <= 0 {
                .at(milliseconds: 1)
            } else if isAbsolute {
                .at(milliseconds: UInt64(milliseconds))
            } else {
                .after(milliseconds: UInt64(milliseconds))
            }
        batch.expire(key, expiry, rule: rule, tag: expect(.number, .write))
    }

    private func expireRule(_ arguments: Arguments) throws(RESPError) -> ExpireRule {
        var isNX = false
        var isXX = false
        var isGT = false
        var isLT = false
        for index in 3..<max(3, arguments.count) {
            if arguments.matches(index, "NX") {
                isNX = true
            } else if arguments.matches(index, "XX") {
                isXX = true
            } else if arguments.matches(index, "GT") {
                isGT = true
            } else if arguments.matches(index, "LT") {
                isLT = true
            } else {
                throw .own("ERR Unsupported option \(arguments.shown(index, bytesMax: 128))")
            }
        }
        if isNX && (isXX || isGT || isLT) {
            throw .own("ERR NX and XX, GT or LT options at the same time are not compatible")
        }
        if isGT && isLT { throw .own("ERR GT and LT options at the same time are not compatible") }
        if isXX && isLT { return .ifSomeAndEarlier }
        if isNX { return .ifNone }
        // GT implies XX, because a key without an expiry counts as having an infinite TTL.
        if isGT { return .ifLater }
        if isXX { return .ifSome }
        return isLT ? .ifEarlier : .always
    }

    /// RENAME and RENAMENX.
    fileprivate func rename(_ arguments: Arguments, _ options: RenameOptions, _ shape: ReplyShape) throws(RESPError) {
        try rename(try key(arguments, 1), to: try key(arguments, 2), options, shape)
    }

    func rename(
        _ source: UnsafeRawBufferPointer,
        to destination: UnsafeRawBufferPointer,
        _ options: RenameOptions,
        _ shape: ReplyShape
    ) throws(RESPError) {
        let spans = Slot(key: source) != Slot(key: destination)
        if spans { try requireSpanning() }
        batch.rename(source, to: destination, options: options, tag: expect(shape, .write))
        if spans { session.destination.spanSlots((0...1).lazy.map { Slot(key: $0 == 0 ? source : destination) }) }
    }

    /// COPY source destination [DB index] [REPLACE].
    fileprivate func copy(_ arguments: Arguments) throws(RESPError) {
        var options: RenameOptions = [.keepsSource, .onlyIfAbsent]
        var target = database
        var index = 3
        while index < arguments.count {
            if arguments.matches(index, "REPLACE") {
                options.remove(.onlyIfAbsent)
            } else if arguments.matches(index, "DB"), index + 1 < arguments.count {
                target = try session.databases.namedDatabase(
                    arguments,
                    index + 1,
                    refusal: "Copying to another database"
                )
                index += 1
            } else {
                throw .syntax
            }
            index += 1
        }
        try transfer(try key(arguments, 1), as: arguments[2], to: target, options)
    }

    /// OBJECT ENCODING | REFCOUNT | IDLETIME | FREQ key.
    fileprivate func object(_ arguments: Arguments) throws(RESPError) {
        if isHelp(arguments) { return }
        let key = try key(arguments, 2)
        if arguments.matches(1, "ENCODING") {
            batch.collection(.encoding, count: 1, tag: expect(.result, .read), consistency: consistency) { _ in key }
        } else if arguments.matches(1, "REFCOUNT") {
            // Five bytes tell a shared integer from any other string.
            let words = [Array(key), Array("0".utf8), Array("4".utf8)]
            batch.collection(.getRange, words, tag: expect(.references, .read), consistency: consistency)
        } else {
            // IDLETIME and FREQ.
            throw .own("ERR kv does not report the idle time or the frequency of a key")
        }
    }

    /// MOVE key db.
    func move(_ arguments: Arguments) throws(RESPError) {
        guard session.role != .cluster else { throw .own("ERR MOVE is not allowed in cluster mode") }
        let target = try session.databases.namedDatabase(arguments, 2, refusal: "MOVE")
        try transfer(try key(arguments, 1), as: arguments[1], to: target, .onlyIfAbsent)
    }

    /// Moves or copies a key to the database `target`.
    ///
    /// The key `destination` must have the prefix of the currently selected database.
    private func transfer(
        _ source: UnsafeRawBufferPointer,
        as destination: UnsafeRawBufferPointer,
        to target: Database,
        _ options: RenameOptions
    ) throws(RESPError) {
        let stored = target.stored(destination.dropFirst(database.prefix.count))
        guard !stored.elementsEqual(source) else { throw .own("ERR source and destination objects are the same") }
        try requireLength(ofKey: stored)
        if target == .first, database != .first, Database.isReserved(stored) {
            throw .line(ServiceError.reservedKey.respLine)
        }
        let failure = stored.withUnsafeBytes { stored -> RESPError? in
            do throws(RESPError) { try rename(source, to: stored, options, .flag) } catch { return error }
            return nil
        }
        if let failure { throw failure }
    }
}
