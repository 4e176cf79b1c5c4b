import KVAccess
import KVBase
import KVRequests

extension CommandGroup {
    static let string = CommandGroup("string", category: .string, commands: entries)
}

private let entries: [Command] = [
    Command("get", 2, [.readOnly, .fast], keys: .first(.read), "Reads a value.") {
        (session, arguments) throws(RESPError) in
        try StringCommands(session: session).get(arguments)
    },
    Command(
        "set",
        -3,
        [.write],
        keys: .first(.overwrite, readsWith: ["GET", "IFEQ", "IFNE", "IFDEQ", "IFDNE"]),
        values: .string(at: 2),
        "Writes a value."
    ) { (session, arguments) throws(RESPError) in
        try StringCommands(session: session).set(arguments)
    },
    Command(
        "setnx",
        3,
        [.write, .fast],
        keys: .first(.create),
        values: .string(at: 2),
        "Writes a value if the key is absent."
    ) {
        (session, arguments) throws(RESPError) in
        try StringCommands(session: session).setIfAbsent(arguments)
    },
    Command(
        "setex",
        4,
        [.write],
        keys: .first(.overwrite),
        values: .string(at: 3),
        "Writes a value that expires in seconds."
    ) {
        (session, arguments) throws(RESPError) in
        try StringCommands(session: session).setExpiring(arguments, "setex", millisecondsPerUnit: 1_000)
    },
    Command(
        "psetex",
        4,
        [.write],
        keys: .first(.overwrite),
        values: .string(at: 3),
        "Writes a value that expires in milliseconds."
    ) {
        (session, arguments) throws(RESPError) in
        try StringCommands(session: session).setExpiring(arguments, "psetex", millisecondsPerUnit: 1)
    },
    Command(
        "getset",
        3,
        [.write, .fast],
        keys: .first(.readAndUpdate),
        values: .string(at: 2),
        "Writes a value and returns the old one."
    ) {
        (session, arguments) throws(RESPError) in
        try StringCommands(session: session).getAndSet(arguments)
    },
    Command("getdel", 2, [.write, .fast], keys: .first(.readAndDelete), "Removes a key and returns its value.") {
        (session, arguments) throws(RESPError) in
        try StringCommands(session: session).getAndDelete(arguments)
    },
    Command(
        "getex",
        -2,
        [.write, .fast],
        keys: .first(.readAndUpdate, onlyReads: .withoutOptions),
        "Reads a value and changes its expiry."
    ) { (session, arguments) throws(RESPError) in
        try StringCommands(session: session).getAndExpire(arguments)
    },
    Command("mget", -2, [.readOnly, .fast], keys: .all(.read), routing: .multiShard(), "Reads several values.") {
        (session, arguments) throws(RESPError) in
        try StringCommands(session: session).getMany(arguments)
    },
    Command(
        "mset",
        -3,
        [.write],
        keys: .all(.overwrite, step: 2),
        values: .pairs,
        routing: .multiShard(.allSucceeded),
        "Writes several values."
    ) { (session, arguments) throws(RESPError) in
        try StringCommands(session: session).setMany(arguments)
    },
    Command(
        "msetnx",
        -3,
        [.write],
        keys: .all(.create, step: 2),
        values: .pairs,
        routing: .multiShard(.min),
        "Writes several values if none of the keys exists."
    ) { (session, arguments) throws(RESPError) in
        try ConditionalWrites(session: session).setManyIfAbsent(arguments)
    },
    Command(
        "msetex",
        -4,
        [.write],
        keys: .counted(.overwrite, step: 2),
        values: .countedPairs,
        routing: .multiShard(.allSucceeded),
        "Writes several values with one expiry, atomically."
    ) { (session, arguments) throws(RESPError) in
        try ConditionalWrites(session: session).setManyExpiring(arguments)
    },
    Command("delex", -2, [.write, .fast], keys: .first(.readAndDelete), "Removes a key, depending on its value.") {
        (session, arguments) throws(RESPError) in
        try ConditionalWrites(session: session).delete(arguments)
    },
    Command(
        "append",
        3,
        [.write, .fast],
        keys: .first(.insert),
        values: .string(at: 2),
        "Adds bytes at the end of a value."
    ) {
        (session, arguments) throws(RESPError) in
        try StringCommands(session: session).append(arguments)
    },
    Command("strlen", 2, [.readOnly, .fast], keys: .first(.inspect), "Returns the length of a value.") {
        (session, arguments) throws(RESPError) in
        try StringCommands(session: session).length(arguments)
    },
    Command("getrange", 4, [.readOnly, .mayBeLong], keys: .first(.read), "Reads a part of a value.") {
        (session, arguments) throws(RESPError) in
        try StringCommands(session: session).getRange(arguments)
    },
    Command("substr", 4, [.readOnly, .mayBeLong], keys: .first(.read), "Reads a part of a value.") {
        (session, arguments) throws(RESPError) in
        try StringCommands(session: session).getRange(arguments)
    },
    Command("setrange", 4, [.write], keys: .first(.update), values: .string(at: 3), "Writes over a part of a value.") {
        (session, arguments) throws(RESPError) in
        try StringCommands(session: session).setRange(arguments)
    },
    Command("incr", 2, [.write, .fast], keys: .first(.readAndUpdate), "Adds 1 to a number.") {
        (session, arguments) throws(RESPError) in
        try StringCommands(session: session).increment(arguments, by: 1)
    },
    Command("decr", 2, [.write, .fast], keys: .first(.readAndUpdate), "Subtracts 1 from a number.") {
        (session, arguments) throws(RESPError) in
        try StringCommands(session: session).increment(arguments, by: -1)
    },
    Command("incrby", 3, [.write, .fast], keys: .first(.readAndUpdate), "Adds to a number.") {
        (session, arguments) throws(RESPError) in
        try StringCommands(session: session).incrementBy(arguments, isNegated: false)
    },
    Command("decrby", 3, [.write, .fast], keys: .first(.readAndUpdate), "Subtracts from a number.") {
        (session, arguments) throws(RESPError) in
        try StringCommands(session: session).incrementBy(arguments, isNegated: true)
    },
    Command(
        "incrbyfloat",
        3,
        [.write, .fast],
        keys: .first(.readAndUpdate),
        "Adds a decimal number, using exact arithmetic."
    ) { (session, arguments) throws(RESPError) in
        try StringCommands(session: session).incrementByDecimal(arguments)
    },
    Command(.lcs),
    Command(.digest),
    Command(.delifeq),
]

// MARK: Handlers

struct StringCommands: CommandHandlers {
    let session: RedisSession

    fileprivate func get(_ arguments: Arguments) throws(RESPError) {
        let key = try key(arguments, 1)
        let inParts = session.destination.takesStringInParts
        batch.get(key, tag: expect(.value, .read), consistency: consistency, inParts: inParts)
    }

    fileprivate func set(_ arguments: Arguments) throws(RESPError) {
        let key = try key(arguments, 1)
        guard arguments.count > 3 else {
            return batch.put(key, arguments[2], tag: expect(.ok, .write))
        }
        let options = try WriteOptions(arguments, from: 3, of: .set)
        let expiry = try options.expiry(arguments, "set", now: shared.settings.now())
        if let comparison = options.comparison {
            return try ConditionalWrites(session: session).set(
                arguments,
                comparingAt: comparison.index,
                options,
                expiry
            )
        }
        let shape: ReplyShape = options.returnsPrevious ? .value : .ok
        batch.put(
            key,
            arguments[2],
            tag: expect(shape, .write),
            condition: options.condition,
            expiry: expiry,
            flags: options.returnsPrevious ? .returnPrevious : []
        )
    }

    fileprivate func setIfAbsent(_ arguments: Arguments) throws(RESPError) {
        let key = try key(arguments, 1)
        batch.put(key, arguments[2], tag: expect(.flag, .write), condition: .absent)
    }

    fileprivate func setExpiring(_ arguments: Arguments, _ name: String, millisecondsPerUnit: Int64) throws(RESPError) {
        let key = try key(arguments, 1)
        let time = try arguments.integer(2)
        let (milliseconds, overflowed) = time.multipliedReportingOverflow(by: millisecondsPerUnit)
        let (_, isTooLate) = milliseconds.addingReportingOverflow(Int64(clamping: shared.settings.now()))
        guard time > 0, !overflowed, !isTooLate else { throw .invalidExpire(name) }
        batch.put(
            key,
            arguments[3],
            tag: expect(.ok, .write),
            expiry: .after(milliseconds: UInt64(milliseconds))
        )
    }

    fileprivate func getAndSet(_ arguments: Arguments) throws(RESPError) {
        let key = try key(arguments, 1)
        batch.put(key, arguments[2], tag: expect(.value, .write), flags: .returnPrevious)
    }

    fileprivate func getAndDelete(_ arguments: Arguments) throws(RESPError) {
        let key = try key(arguments, 1)
        batch.delete(key, tag: expect(.value, .write), flags: .returnPrevious)
    }

    /// GETEX key [EX s | PX ms | EXAT s | PXAT ms | PERSIST].
    fileprivate func getAndExpire(_ arguments: Arguments) throws(RESPError) {
        guard arguments.count > 2 else { return try get(arguments) }
        let key = try key(arguments, 1)
        let options = try WriteOptions(arguments, from: 2, of: .getex)
        let expiry: Expiry
        do throws(RESPError) {
            expiry = try options.expiry(arguments, "getex", now: shared.settings.now())
        } catch {
            // The expiry time is invalid. Look up the key, because Redis reports this error only if the key exists.
            let detail = Aggregate(parts: 1, keepsValues: false)
            detail.errorLine = error.text
            return batch.head(key, tag: expect(.errorWherePresent, .read, detail), consistency: consistency)
        }
        batch.expire(key, expiry, flags: .returnPrevious, tag: expect(.value, .write))
    }

    fileprivate func getMany(_ arguments: Arguments) throws(RESPError) {
        let parts = arguments.count - 1
        for index in 1...parts { _ = try key(arguments, index) }
        try requireOneSlotIfRedirecting(arguments)
        try requireTags(for: parts)
        if SlicedKeys.start(.get, arguments, for: session) { return }
        let tag = expect(parts: parts, .values, .read)
        for part in 0..<parts { batch.get(arguments[part + 1], tag: tag + UInt64(part), consistency: consistency) }
        batch.joinLast(parts)
    }

    func setMany(_ arguments: Arguments) throws(RESPError) {
        guard arguments.count % 2 == 1 else { throw .wrongArity("mset") }
        let parts = (arguments.count - 1) / 2
        for part in 0..<parts { _ = try key(arguments, 2 * part + 1) }
        try requireOneSlotIfRedirecting(arguments, step: 2)
        // In a script, check all keys first. Each write is authorized separately, so under `redis.pcall` an MSET could
        // otherwise apply partly.
        guard
            !session.destination.capturesOneCommand
                || (0..<parts).allSatisfy({ service.mayWrite(arguments[2 * $0 + 1]) })
        else {
            throw RESPError(ClientSession.deniedError)
        }
        if SlicedKeys.start(.put, arguments, for: session) { return }
        try session.destination.addJoinedWrites(of: arguments) {
            let tag = expect(parts: parts, .allOK, .write)
            for part in 0..<parts {
                batch.put(
                    arguments[2 * part + 1],
                    arguments[2 * part + 2],
                    tag: tag + UInt64(part),
                    joinsPrevious: part > 0
                )
            }
        }
    }

    fileprivate func append(_ arguments: Arguments) throws(RESPError) {
        let key = try key(arguments, 1)
        batch.append(key, arguments[2], tag: expect(.number, .write))
    }

    fileprivate func length(_ arguments: Arguments) throws(RESPError) {
        let key = try key(arguments, 1)
        batch.head(key, tag: expect(.length, .read), consistency: consistency)
    }

    fileprivate func getRange(_ arguments: Arguments) throws(RESPError) {
        _ = (try key(arguments, 1), try arguments.integer(2), try arguments.integer(3))
        batch.collection(.getRange, count: 3, tag: expect(.result, .read), consistency: consistency) {
            arguments[$0 + 1]
        }
    }

    fileprivate func setRange(_ arguments: Arguments) throws(RESPError) {
        let key = try key(arguments, 1)
        let offset = try arguments.integer(2)
        guard offset >= 0 else { throw .own("ERR offset is out of range") }
        let bytes = arguments[3]
        // An empty value writes nothing, whatever the offset; the reply is the current length.
        if bytes.isEmpty { return batch.setRange(key, at: 0, bytes, tag: expect(.number, .write)) }
        let (limits, length) = (shared.limits, session.uploads.length(ofReference: bytes) ?? bytes.count)
        // The rules never go below 16 MiB, but a lower `limits.value_bytes` has always bounded SETRANGE.
        let bytesMax = limits.strings.countsLength ? limits.stringBytesMax : limits.strings.lengthMax
        guard offset <= bytesMax, Int(offset) + length <= bytesMax else {
            let isRaisable = offset <= Limits.stringBytesMax - length
            let advice = isRaisable ? ": limits.value_bytes allows \(bytesMax) bytes; raise that setting" : ""
            throw .line("ERR string exceeds maximum allowed size (proto-max-bulk-len)\(advice)")
        }
        batch.setRange(key, at: UInt64(offset), bytes, tag: expect(.number, .write))
    }

    fileprivate func increment(_ arguments: Arguments, by amount: Int64) throws(RESPError) {
        let key = try key(arguments, 1)
        batch.increment(key, by: amount, tag: expect(.number, .write))
    }

    fileprivate func incrementBy(_ arguments: Arguments, isNegated: Bool) throws(RESPError) {
        let amount = try arguments.integer(2)
        guard isNegated else { return try increment(arguments, by: amount) }
        guard amount != .min else { throw .own("ERR decrement would overflow") }
        try increment(arguments, by: -amount)
    }

    fileprivate func incrementByDecimal(_ arguments: Arguments) throws(RESPError) {
        let key = try key(arguments, 1)
        guard DecimalNumber(arguments[2]) != nil else { throw Self.noDecimal(arguments.text(2)) }
        batch.addDecimal(key, arguments[2], tag: expect(.value, .write))
    }

    /// Returns the error that Redis would give for an invalid floating-point increment.
    ///
    /// If Redis would accept the number but this server cannot add it exactly, the error states the supported range.
    private static func noDecimal(_ text: String) -> RESPError {
        guard let first = text.first, !first.isWhitespace, let number = Double(text), !number.isNaN else {
            return .own("ERR value is not a valid float")
        }
        let isInfinite = text.lowercased().contains("inf")
        if isInfinite { return .own("ERR increment would produce NaN or Infinity") }
        return RESPError(ServiceError.decimalPastLimits)
    }
}
