import KVBase
import KVRequests
import KVService
import NIOCore

// KV.CHANGES: one page of the change stream. docs/use/changes.md
//
//   KV.CHANGES position [PREFIX prefix]… [KEY key]… [COUNT n] [BLOCK milliseconds] [NOVALUES] [ALLDBS]
//
//   reply = [position, [event…], more]
//   event = [kind, key, value, type, revision, shard, time, expiresAt, superseded, database, slots]

extension CommandGroup {
    /// KV.CHANGES, which COMMAND DOCS lists as a server command.
    static let changes = CommandGroup(
        "server",
        commands: entries
    )
}

private let entries: [Command] = [
    Command(
        "kv.changes",
        -2,
        [.readOnly, .blocking, .alone],
        categories: [.keyspace],
        "Reads the changes after a position, or waits for one."
    ) {
        (session, arguments) throws(RESPError) in
        ChangeCommands(session: session).readChanges(try ChangesRequest(arguments, in: session.database))
    }
]

private struct ChangesRequest {
    private static let usage =
        "ERR syntax error: KV.CHANGES takes position [PREFIX prefix] [KEY key] [COUNT n] [BLOCK ms] [NOVALUES] [ALLDBS]"

    var query = ChangeQuery()
    /// How long to wait for changes; 0 means do not wait, and nil means wait indefinitely.
    var waitMilliseconds: UInt64? = 0

    init(_ arguments: Arguments, in database: Database) throws(RESPError) {
        do { query.start = try .init(parsing: arguments.text(1)) } catch { throw RESPError(error) }
        var (keys, prefixes, databases) = ([[UInt8]](), [[UInt8]](), DatabaseSet(database))
        var index = 2
        /// Moves on to the option's value.
        func value() throws(RESPError) -> Int {
            index += 1
            guard index < arguments.count else { throw .own(Self.usage) }
            return index
        }
        while index < arguments.count {
            if arguments.matches(index, "PREFIX") {
                prefixes.append(Array(arguments[try value()]))
            } else if arguments.matches(index, "KEY") {
                keys.append(Array(arguments[try value()]))
            } else if arguments.matches(index, "COUNT") {
                let count = try arguments.integer(try value())
                guard count > 0 else { throw .own("ERR count should be greater than 0") }
                query.limit = min(Int(count), ChangeLimits.pageEventsMax)
            } else if arguments.matches(index, "BLOCK") {
                let timeout = try arguments.timeout(try value())
                waitMilliseconds = timeout == 0 ? nil : UInt64(timeout)
            } else if arguments.matches(index, "NOVALUES") {
                query.wantsValues = false
            } else if arguments.matches(index, "ALLDBS") {
                databases = .all
            } else {
                throw .own(Self.usage)
            }
            index += 1
        }
        query.filter = ChangeFilter(keys: keys, prefixes: prefixes, databases: databases)
    }
}

// MARK: Handlers

struct ChangeCommands: CommandHandlers {
    let session: RedisSession

    fileprivate func readChanges(_ request: ChangesRequest) {
        let eventLoop = loop.eventLoop
        let timer = loop.timer
        let follower = ChangeFollower(service, request.query, timer: timer)
        let waits = request.waitMilliseconds != 0
        session.blocking.begin { sequence in
            session.blocking.follow(follower)
            if waits { session.blocking.noteBlocked(true) }
            follower.poll(waitMilliseconds: request.waitMilliseconds) { result in
                eventLoop.execute {
                    if waits { session.blocking.noteBlocked(false) }
                    answer(sequence, with: result, hasWaited: waits)
                }
            }
        }
    }

    private func answer(_ sequence: UInt64, with result: Result<ChangePage, ChangeFailure>, hasWaited: Bool) {
        session.blocking.leave(sequence)
        switch result {
        case .failure(let failure):
            guard let oldest = failure.oldest else { return session.blocking.failWait(sequence, failure.error) }
            session.blocking.failWait(
                sequence,
                ServiceError(failure.error.code, "\(oldest.text) \(failure.error.message)")
            )
        case .success(let page):
            if hasWaited, page.events.isEmpty, let line = session.blocking.interruptionLine {
                finish(sequence, .failed) { output, _ in output.writeError(line) }
            } else {
                finish(sequence) { $0.write(page, isRESP3: $1) }
            }
        }
    }
}

extension ByteBuffer {
    fileprivate mutating func write(_ page: ChangePage, isRESP3: Bool) {
        writeArrayHead(3)
        writeBulk(page.position.text)
        writeArrayHead(page.events.count)
        for event in page.events { write(event, isRESP3: isRESP3) }
        writeNumber(page.hasMore ? 1 : 0)
    }

    private mutating func write(_ event: ChangeEvent, isRESP3: Bool) {
        writeArrayHead(event.omittedValueBytes > 0 ? 12 : 11)
        writeBulk(event.kind.name)
        event.key.withUnsafeBytes { writeBulk($0) }
        if let value = event.value { value.withUnsafeBytes { writeBulk($0) } } else { writeNull(isRESP3: isRESP3) }
        if let type = event.type { writeBulk(type.name) } else { writeNull(isRESP3: isRESP3) }
        writeNumber(Int64(clamping: event.revision))
        writeNumber(Int64(event.shard.rawValue))
        writeNumber(Int64(clamping: event.time))
        writeNumber(Int64(clamping: event.expiresAt))
        writeNumber(event.isSuperseded ? 1 : 0)
        writeNumber(Int64(event.database.number))
        if let slots = event.slots {
            writeArrayHead(2)
            writeNumber(Int64(slots.lowerBound))
            writeNumber(Int64(slots.upperBound))
        } else {
            writeNull(isRESP3: isRESP3)
        }
        if event.omittedValueBytes > 0 { writeNumber(Int64(event.omittedValueBytes)) }
    }
}
