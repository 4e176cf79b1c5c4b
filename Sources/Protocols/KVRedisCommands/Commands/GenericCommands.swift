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
        (client, arguments) throws(RESPError) in
        try client.delete(arguments)
    },
    Command("unlink", -2, [.write, .fast], keys: .all(.delete), routing: .multiShard(.sum), "Removes keys.") {
        (client, arguments) throws(RESPError) in
        try client.delete(arguments)
    },
    Command(
        "exists",
        -2,
        [.readOnly, .fast],
        keys: .all(.inspect),
        routing: .multiShard(.sum),
        "Counts which of the keys exist."
    ) { (client, arguments) throws(RESPError) in
        try client.exists(arguments)
    },
    Command(
        "touch",
        -2,
        [.readOnly, .fast],
        keys: .all(.inspect),
        routing: .multiShard(.sum),
        "Counts which of the keys exist."
    ) { (client, arguments) throws(RESPError) in
        try client.exists(arguments)
    },
    Command("type", 2, [.readOnly, .fast], keys: .first(.inspect), "Returns the type of a value, or none.") {
        (client, arguments) throws(RESPError) in
        try client.head(arguments, .type)
    },
    Command("ttl", 2, [.readOnly, .fast], keys: .first(.read), "Returns the seconds until a key expires.") {
        (client, arguments) throws(RESPError) in
        try client.head(arguments, .secondsToLive)
    },
    Command("pttl", 2, [.readOnly, .fast], keys: .first(.read), "Returns the milliseconds until a key expires.") {
        (client, arguments) throws(RESPError) in
        try client.head(arguments, .millisecondsToLive)
    },
    Command(
        "expiretime",
        2,
        [.readOnly, .fast],
        keys: .first(.read),
        "Returns when a key expires in seconds since 1970."
    ) { (client, arguments) throws(RESPError) in
        try client.head(arguments, .expiryInSeconds)
    },
    Command(
        "pexpiretime",
        2,
        [.readOnly, .fast],
        keys: .first(.read),
        "Returns when a key expires in milliseconds since 1970."
    ) { (client, arguments) throws(RESPError) in
        try client.head(arguments, .expiryInMilliseconds)
    },
    Command("persist", 2, [.write, .fast], keys: .first(.update), "Removes a key's expiry.") {
        (client, arguments) throws(RESPError) in
        try client.persist(arguments)
    },
    Command("expire", -3, [.write, .fast], keys: .first(.update), "Sets a key's time to live in seconds.") {
        (client, arguments) throws(RESPError) in
        try client.expire(arguments, "expire", millisecondsPerUnit: 1_000, isAbsolute: false)
    },
    Command("pexpire", -3, [.write, .fast], keys: .first(.update), "Sets a key's time to live in milliseconds.") {
        (client, arguments) throws(RESPError) in
        try client.expire(arguments, "pexpire", millisecondsPerUnit: 1, isAbsolute: false)
    },
    Command("expireat", -3, [.write, .fast], keys: .first(.update), "Sets a key's expiry as Unix time in seconds.") {
        (client, arguments) throws(RESPError) in
        try client.expire(arguments, "expireat", millisecondsPerUnit: 1_000, isAbsolute: true)
    },
    Command(
        "pexpireat",
        -3,
        [.write, .fast],
        keys: .first(.update),
        "Sets a key's expiry as Unix time in milliseconds."
    ) {
        (client, arguments) throws(RESPError) in
        try client.expire(arguments, "pexpireat", millisecondsPerUnit: 1, isAbsolute: true)
    },
    Command(
        "rename",
        3,
        [.write],
        keys: .firstTwo(.readAndDelete, .overwrite),
        "Renames a key."
    ) { (client, arguments) throws(RESPError) in
        try client.rename(arguments, [], .renamed)
    },
    Command(
        "renamenx",
        3,
        [.write, .fast],
        keys: .firstTwo(.readAndDelete, .create),
        "Renames a key if the new key is absent."
    ) { (client, arguments) throws(RESPError) in
        try client.rename(arguments, .onlyIfAbsent, .renamedIfAbsent)
    },
    Command("copy", -3, [.write], keys: .firstTwo(.read, .overwrite), "Copies a value to another key.") {
        (client, arguments) throws(RESPError) in
        try client.copy(arguments)
    },
    Command("move", 3, [.write, .fast], keys: .first(.readAndDelete), "Moves a key to another database.") {
        (client, arguments) throws(RESPError) in
        try client.move(arguments)
    },
    Command(
        "object",
        -2,
        [.readOnly],
        keys: .second(.inspect),
        subcommands: objectSubcommands,
        "Inspects a value's encoding."
    ) { (client, arguments) throws(RESPError) in
        try client.object(arguments)
    },
    Command(.sort),
    Command(.sortRO),
    Command("scan", -2, [.readOnly, .waitsForWrites, .alone], routing: .special, "Goes through the keys page by page.")
    { (client, arguments) throws(RESPError) in
        try client.scan(arguments)
    },
    Command(
        "keys",
        2,
        [.readOnly, .waitsForWrites, .alone],
        categories: [.keyspace, .dangerous],
        routing: .allShards(),
        "Lists the keys that match a pattern."
    ) { (client, arguments) throws(RESPError) in
        try client.keys(arguments)
    },
    Command("randomkey", 1, [.readOnly, .waitsForWrites, .alone], routing: .allShards(), "Returns a random key.") {
        (client, arguments) throws(RESPError) in
        try client.randomKey(arguments)
    },
    Command(
        "wait",
        3,
        [.readOnly, .waitsForWrites, .alone, .allowedInScripts],
        categories: [.connection],
        routing: .allShards(.min),
        "Waits for earlier writes; a majority has them."
    ) { (client, arguments) throws(RESPError) in
        try client.wait(arguments)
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
    RefusedCommands("migrate", "use kvctl export and kvctl import to copy keys to another cluster"),
    RefusedCommands(
        "waitaof",
        "every acknowledged write is already on a majority's disks"
    ),
]

// MARK: Handlers

extension RESPConnection {
    fileprivate func delete(_ arguments: Arguments) throws(RESPError) {
        let parts = arguments.count - 1
        for index in 1...parts { _ = try key(arguments, index) }
        try requireOneSlotIfRedirecting(arguments)
        guard parts > 1 else { return batch.delete(arguments[1], tag: expect(.flag, .write)) }
        // Each key is a separate request, so check first that the user may delete all of them.
        guard (1...parts).allSatisfy({ service.mayWrite(arguments[$0]) }) else {
            throw .line(ClientSession.deniedError.respLine)
        }
        try addJoinedWrites(of: arguments) {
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
        let tag = expect(parts: parts, .sum, .read)
        for part in 0..<parts { batch.head(arguments[part + 1], tag: tag + UInt64(part), consistency: consistency) }
        batch.joinLast(parts)
    }

    /// TYPE, TTL, PTTL, EXPIRETIME, PEXPIRETIME: what the service knows of a key without its value.
    fileprivate func head(_ arguments: Arguments, _ shape: ReplyShape) throws(RESPError) {
        let key = try key(arguments, 1)
        batch.head(key, tag: expect(shape, .read), consistency: consistency)
    }

    fileprivate func persist(_ arguments: Arguments) throws(RESPError) {
        let key = try key(arguments, 1)
        batch.expire(key, .none, rule: .ifSome, tag: expect(.number, .write))
    }

    /// EXPIRE and its kin.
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
            // Redis refuses a moment that does not fit 64 bits of milliseconds.
            let (_, tooLate) = milliseconds.addingReportingOverflow(Int64(clamping: shared.settings.now()))
            guard !tooLate else { throw .invalidExpire(name) }
        }
        // The first millisecond of 1970 is past for every clock; 0 would read as "never".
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
                throw .line("ERR Unsupported option \(arguments.shown(index, bytesMax: 128))")
            }
        }
        if isNX && (isXX || isGT || isLT) {
            throw .line("ERR NX and XX, GT or LT options at the same time are not compatible")
        }
        if isGT && isLT { throw .line("ERR GT and LT options at the same time are not compatible") }
        if isXX && isLT { return .ifSomeAndEarlier }
        if isNX { return .ifNone }
        // No expiry counts as the latest expiry, so GT implies XX.
        if isGT { return .ifLater }
        if isXX { return .ifSome }
        return isLT ? .ifEarlier : .always
    }

    /// RENAME, RENAMENX and COPY.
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
        if spans { spanSlots() }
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
                target = try namedDatabase(arguments, index + 1, refusal: "Copying to another database")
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
        if arguments.matches(1, "ENCODING"), shared.service.hasCollections {
            batch.collection(.encoding, count: 1, tag: expect(.result, .read), consistency: consistency) { _ in key }
        } else if arguments.matches(1, "ENCODING") {
            batch.get(key, tag: expect(.encoding, .read), consistency: consistency)
        } else if arguments.matches(1, "REFCOUNT") {
            batch.get(key, tag: expect(.references, .read), consistency: consistency)
        } else {
            // IDLETIME and FREQ.
            throw .line("ERR no access times are kept: nothing is ever evicted")
        }
    }

    /// SCAN cursor [MATCH pattern] [COUNT n] [TYPE type].
    fileprivate func scan(_ arguments: Arguments) throws(RESPError) {
        guard let cursor = scanCursor(arguments[1]) else { throw .line("ERR invalid cursor") }
        let options = try ScanOptions(arguments)
        let sequence = expectCustom(.read)
        let scan = { @Sendable [self, consistency, database] (position: ScanPosition) in
            let request = ScanRequest(
                start: position.key,
                prefix: options.pattern?.prefix ?? [],
                limit: options.limit,
                keysOnly: true,
                consistency: consistency,
                slots: position.slots
            )
            scanPage(request, in: database, options, sequence, after: cursor)
        }
        guard cursor != 0 else { return shared.findScope { scan(ScanPosition([], $0)) } }
        service.scanPosition(cursor) { [self] found in
            switch found {
            case .failure(let error): fail(sequence, error)
            case .success(let position): scan(ScanPosition(position))
            }
        }
    }

    /// Reads a page and answers with it and the cursor of the next.
    private func scanPage(
        _ request: ScanRequest,
        in database: Database,
        _ options: ScanOptions,
        _ sequence: UInt64,
        after cursor: UInt64
    ) {
        service.scan(request, in: database) { [self] result in
            switch result {
            case .failure(let error): fail(sequence, error)
            case .success(let page):
                // A page can be empty although more keys follow; the scan then resumes at the same key.
                let position = ScanPosition(page.rows.last.map { $0.key + [0] } ?? request.start, request.slots)
                let next = page.hasMore ? service.keepScanPosition(position.bytes, after: cursor) : 0
                let rows = page.rows.filter { options.accepts($0) }
                finish(sequence) { output, _ in
                    output.writeArrayHead(2)
                    output.writeBulk(String(next))
                    output.writeArrayHead(rows.count)
                    for row in rows { row.key.withUnsafeBytes { output.writeBulk($0) } }
                }
            }
        }
    }

    /// KEYS pattern: page after page, up to a bound.
    fileprivate func keys(_ arguments: Arguments) throws(RESPError) {
        let pattern = try GlobPattern(argument: Array(arguments[1]))
        let sequence = expectCustom(.read)
        shared.findScope { [self, consistency, database] slots in
            let request = ScanRequest(
                prefix: pattern.prefix,
                limit: 10_000,
                keysOnly: true,
                consistency: consistency,
                slots: slots
            )
            KeysCollector(connection: self, sequence: sequence, pattern: pattern, request: request, database: database)
                .readPage(from: [])
        }
    }

    fileprivate func randomKey(_ arguments: Arguments) throws(RESPError) {
        let sequence = expectCustom(.read)
        shared.findScope { [self, consistency, database] slots in
            findRandomKey(
                ScanRequest(limit: 100, keysOnly: true, consistency: consistency, slots: slots),
                in: database,
                sequence
            )
        }
    }

    /// WAIT replicas timeout: every acknowledged write is on a majority of its group, the leader's storage not counted.
    fileprivate func wait(_ arguments: Arguments) throws(RESPError) {
        _ = try arguments.integer(1)
        _ = try arguments.timeout(2)
        // No replica has the writes of a script that is still running.
        if capture != nil { return reply { output, _ in output.writeNumber(0) } }
        let sequence = expectCustom()
        shared.service.status { [self] status in
            // The client may have written to any group, so the smallest one decides.
            let owners = Set(status.slotRanges.map(\.group.description))
            let voters = status.locations.filter { owners.contains($0.id) }.map(\.voterCount).min()
            let nodes = voters ?? status.peers.count + 1
            finish(sequence) { output, _ in output.writeNumber(Int64(nodes / 2)) }
        }
    }
}
