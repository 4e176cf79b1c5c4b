import KVBase
import KVRequests
import KVScript
import KVTelemetry
import NIOCore

enum ScriptOutcome {
    /// The script ended with this RESP reply, which may be an error that it has raised.
    ///
    /// The actions must run after its writes have taken effect.
    case answer([UInt8], actions: [@Sendable () -> Void])
    /// The script failed with this error line, and has no effect; a transaction around it continues.
    case failure(String)
    /// The script hit a limit, which may be higher at the leader; the string is the error line.
    case exhausted(String)
    /// A command got an error that is not its own, which even `redis.pcall` cannot catch; the string is its line.
    case refused(String)
    case interrupted(ScriptInterruption)
}

/// The commands that a script may call in Redis, but not in kv.
private let commandsOnlyInRedis = Set(unsupportedGroups.flatMap(\.commands)).union([
    "flushall", "flushdb", "lastsave", "lolwut", "migrate", "pfdebug", "pfselftest", "randomkey", "slowlog", "swapdb",
    "memory|doctor",
    "memory|malloc-stats", "memory|purge", "memory|stats", "object|freq", "object|idletime",
])

private let notAllowedLine = "ERR This Redis command is not allowed from script"

/// Runs a script once, and serves its commands from `keys`.
final class ScriptHost<Keys: ScriptKeys>: ScriptDelegate {
    /// The base cost of one Redis command, measured in script steps; the command's bytes are charged separately.
    private static var callSteps: Int { 250 }
    /// The maximum number of actions, such as PUBLISH, that a script may defer until it commits.
    ///
    /// The value is derived from the step limit, but also applies to scripts that run without a step limit.
    private var actionsMax: Int { settings.stepsMax / Self.callSteps }
    private var settings: ScriptSettings { session.shared.scriptSettings }

    private(set) var keys: Keys
    /// Valid until the next script uses the same buffers.
    var tally: CallTally { buffers.tally }
    /// Collects the side effects that only operators see; if this is nil, they happen immediately.
    var traces: ScriptTraces?
    private(set) var isOutOfTime = false
    /// Tells whether the script must end without effect; nil if nothing can ask for that.
    var isKilled: (@Sendable () -> Bool)?
    private let order: ScriptOrder
    /// A session that is used only to translate commands into requests, and replies into RESP; it sends nothing.
    private let session: RedisSession
    private let limits: ScriptLimits
    private var actions: [@Sendable () -> Void] = []
    private var argumentBytes = 0
    /// The size of all commands and replies so far.
    private var handledBytes = 0
    private var reads: ScriptReads?
    private(set) var listing = ScriptListing()
    private var refusesGrowth: Bool
    /// Why the script was interrupted.
    private var earlyEnd: ScriptOutcome?
    /// The last error for one of `commandsOnlyInRedis`.
    private var lackedCommandLine: String?
    /// The current command's index in the table, and whether it was allowed to run.
    private var attempt: (index: Int, isAdmitted: Bool)?
    /// Whether the current command's reply is a value in the arena, instead of RESP in `output`.
    private var hasValue = false
    /// Whether a command has used the session's batch and the capture.
    private var hasTranslated = false
    private let buffers: ScriptBuffers
    private var output: ByteBuffer {
        get { buffers.output }
        _modify { yield &buffers.output }
    }

    init(_ order: ScriptOrder, _ session: RedisSession, _ buffers: ScriptBuffers, _ keys: Keys, _ limits: ScriptLimits)
    {
        self.buffers = buffers
        (self.order, self.session, self.keys, self.limits) = (order, session, keys, limits)
        (reads, refusesGrowth) = (order.trackingMark == nil ? nil : ScriptReads(), order.isOverDataLimit)
    }

    var isCancelled: Bool { isKilled?() == true }

    /// Runs the script; the same seed gives the same random numbers.
    func run(_ engine: ScriptEngine, seed: UInt64) -> ScriptOutcome {
        var job = ScriptJob(order.script.code, order.function.map { .call($0) } ?? .evaluate, order.words)
        (job.isRESP3, job.seed, job.limits) = (order.isRESP3, seed, limits)
        // Later commands wait in the `Sequencer`, so the script can borrow its session's batch.
        assert(session.pipeline.batch.items.isEmpty)
        let before = (session.isRESP3, session.database)
        defer {
            if hasTranslated { dropTranslation() }
            (session.isRESP3, session.database) = before
            if output.capacity > RedisSession.keptBytesMax { output = ByteBuffer() }
        }
        buffers.tally.removeAll()
        // A short script would end before Lua asks.
        if isCancelled { return .interrupted(.undone(.scriptKilled)) }
        session.database = order.database
        switch engine.run(job, self) {
        case .returned(let answer):
            if answer.first == UInt8(ascii: "-") {
                buffers.tally.passOnError(answer.dropFirst())
                let error = String(decoding: answer.dropFirst().dropLast(2), as: UTF8.self)
                if let lackedCommandLine, error.contains(lackedCommandLine) { return .refused(error) }
            }
            return .answer(reads?.prepended(to: answer) ?? answer, actions: actions)
        case .malformed(let reason): return .failure("ERR Error compiling script (new function): \(reason)")
        case .failed(let error, let line):
            buffers.tally.passOnError(error.utf8)
            return outcome(ofError: error, at: line)
        case .exceeded(.reply, _): return endAtLongReply ?? .refused(longReplyLine)
        case .exceeded(let resource, let line):
            isOutOfTime = resource == .time
            return exhausted(resource, resource.limit(in: limits), line)
        case .interrupted: return earlyEnd ?? .interrupted(.undone(.scriptKilled))
        }
    }

    private func outcome(ofError error: String, at line: Int) -> ScriptOutcome {
        // Redis would have run the rest of this script, so its first half must not stay.
        if let lackedCommandLine, error.contains(lackedCommandLine) { return .refused(error + place(line)) }
        if settings.rollsBackErrors { return .failure(error + place(line)) }
        let answer = [UInt8](errorLine: error + place(line))
        return .answer(reads?.prepended(to: answer) ?? answer, actions: actions)
    }

    private var longReplyLine: String {
        "ERR a reply in the script exceeds the limit of \(limits.replyBytesMax) bytes;"
            + " raise limits.atomic_bytes, or read or return less at a time"
    }

    /// The outcome to report when a command's reply is too long, which makes the script retry on the leader.
    ///
    /// It is nil if the leader's reply limit is no higher than the current limit, because a retry would not help.
    private var endAtLongReply: ScriptOutcome? {
        limits.replyBytesMax < settings.replyBytesMax ? .exhausted(longReplyLine) : nil
    }

    private func exhausted(_ resource: ScriptResource, _ limit: String, _ line: Int) -> ScriptOutcome {
        let remedy = settings.name(for: resource, in: limits).map { "raise \($0)" } ?? "name its keys in KEYS"
        return .exhausted(
            "ERR the script exceeded the limit of \(limit), so nothing was done; \(remedy), or divide its work."
                + place(line)
        )
    }

    /// The suffix that Redis adds to an error to name the script and the line.
    private func place(_ line: Int) -> String {
        " script: \(order.function ?? order.script.digest)"
            + (line > 0 ? ", on @\(order.script.code.name):\(line)." : "")
    }

    // MARK: Requests

    @_specialize(where Keys == LeaderKeys)
    func answer(_ request: ScriptRequest, _ reply: ScriptReplyArena) -> Int? {
        let before = handledBytes
        argumentBytes += request.byteCount
        output.clear()
        (attempt, hasValue) = (nil, false)
        do {
            switch request.kind {
            case .command: try withArguments(request) { try perform($0, of: request, reply) }
            case .permission: try withArguments(request) { output.writeNumber(try mayPerform($0) ? 1 : 0) }
            case .digest: output.writeBulk(ScriptCache.digest(request.words[0]))
            case .log: log(request)
            case .register: preconditionFailure("functions are reported only while a library is registered")
            }
        } catch let interruption as ScriptInterruption {
            earlyEnd = .interrupted(interruption)
            return nil
        } catch {
            let error = error as? RESPError ?? .line("ERR internal: a command produced an invalid request")
            guard error.isCommandsOwn else {
                earlyEnd = earlyEnd ?? .refused(error.text)
                return nil
            }
            output.clear()
            output.writeError(error.text)
        }
        handledBytes = argumentBytes + keys.handledBytes
        // Limit the total size, because requests and written values stay in memory until the script ends.
        guard handledBytes <= 2 * limits.bytesMax else {
            earlyEnd = exhausted(.memory, "\(2 * limits.bytesMax) bytes in its commands and their replies", 0)
            return nil
        }
        guard actions.isEmpty || actions.count <= actionsMax else {
            earlyEnd = exhausted(.steps, "\(actionsMax) messages", 0)
            return nil
        }
        output.withUnsafeReadableBytes { bytes in
            if let attempt { buffers.tally.add(attempt.index, isAdmitted: attempt.isAdmitted, reply: bytes) }
            if bytes.first == UInt8(ascii: "-") { note(errorReply: bytes, to: request) }
            if !hasValue { reply.set(bytes) }
        }
        return Self.callSteps + (handledBytes - before) >> 8
    }

    private func withArguments(_ request: ScriptRequest, _ body: (Arguments) throws -> Void) throws {
        guard let base = request.encoded.baseAddress else { preconditionFailure("a request has a word") }
        try withUnsafeTemporaryAllocation(of: ArgumentRange.self, capacity: request.sizes.count) { ranges in
            var end = 0
            for index in request.sizes.indices {
                let size = request.sizes[index]
                end += varintSize(UInt64(size)) + size
                ranges.initializeElement(at: index, to: ArgumentRange(offset: end - size, count: size))
            }
            try body(Arguments(base: base, ranges: UnsafeBufferPointer(rebasing: ranges[..<request.sizes.count])))
        }
    }

    private func trace(_ add: (inout ScriptTraces) -> Void) {
        let isHeld = traces != nil
        var all = traces.take() ?? ScriptTraces()
        add(&all)
        if isHeld { traces = all } else { all.publish(to: session.shared) }
    }

    private func log(_ request: ScriptRequest) {
        let text = String(decoding: Array(request.words.joined(separator: [0x20]).prefix(256)), as: UTF8.self)
        trace { $0.add(logLine: text) }
        output.writeSimple("OK")
    }

    /// The error message if the arguments name a Redis command that kv does not support; nil otherwise.
    private func refusal(of arguments: Arguments) -> String? {
        session.shared.table.unsupportedLine(arguments.shown(0, bytesMax: 128).lowercased())
    }

    /// Remembers the error of a command that only Redis allows; `redis.pcall` can catch it, to try another command.
    @inline(never)
    private func note(errorReply: UnsafeRawBufferPointer, to request: ScriptRequest) {
        let words = request.words.prefix(2).map { String(decoding: $0.prefix(32), as: UTF8.self).lowercased() }
        let line = String(decoding: errorReply.dropFirst().dropLast(2), as: UTF8.self)
        let isLacked = line.hasPrefix(notAllowedLine) && (words.last == "help" || words[0] == "cluster")
        guard isLacked || !commandsOnlyInRedis.isDisjoint(with: [words[0], words.joined(separator: "|")]) else {
            return
        }
        lackedCommandLine = line
    }

    /// `redis.call` and `redis.pcall`.
    private func perform(_ arguments: Arguments, of request: ScriptRequest, _ reply: ScriptReplyArena) throws {
        let (table, isRESP3) = (session.shared.table, request.isRESP3)
        guard let index = table.find(arguments[0]) else {
            throw RESPError.own(refusal(of: arguments) ?? "ERR Unknown Redis command called from script")
        }
        attempt = (index, false)
        let entry = table.entries[index]
        let listsKeys = !entry.isPlainInScripts && (arguments.matches(0, "KEYS") || arguments.matches(0, "SCAN"))
        let asksServer = entry.flags.contains(.alone) && ScriptInfo.answers(arguments)
        if !entry.isPlainInScripts, let reason = table.commands[index].reasonAgainstScripts, !listsKeys, !asksServer {
            throw RESPError.own("\(notAllowedLine): \(reason)")
        }
        guard entry.accepts(argumentCount: arguments.count) else {
            throw RESPError.own("ERR Wrong number of args calling Redis command from script")
        }
        if let message = session.authorization.refusal(of: index, arguments, .lua) {
            throw RESPError.own("ERR ACL failure in script: \(message)")
        }
        if order.isReadOnly, entry.flags.contains(.write) {
            throw RESPError.own("ERR Write commands are not allowed from read-only scripts.")
        }
        if order.lacksReplicas, entry.flags.contains(.write) { throw ReplicaMinimum.refusal }
        if refusesGrowth, entry.flags.contains(.write) {
            if session.admission.mayGrow(index, arguments) {
                trace { $0.dataLimitRefusals += 1 }
                throw RESPError.own(CommandGate.shortDataLimitLine)
            }
            // As in Redis, `maxmemory` no longer applies after a script's first write. A job queue's script can
            // therefore pop a job and store it under another key, even when the limit is exceeded.
            refusesGrowth = false
        }
        attempt = (index, true)
        if reads != nil { for key in session.tracking.keysRead(by: index, arguments) { reads?.add(key) } }
        if let line = session.monitoring.line(fromScript: index, arguments) { trace { $0.add(monitorLine: line) } }
        if let command = entry.collectionCommand, let call = call(of: command, arguments, request.encoded) {
            return try serve(call, isRESP3: isRESP3, reply)
        }
        if asksServer {
            return try ScriptInfo(session: session).answer(arguments, from: keys, isRESP3: isRESP3, to: &output)
        }
        if listsKeys {
            return try listing.answer(
                arguments,
                from: &keys,
                in: session.database,
                session.shared.service,
                bytesMax: limits.bytesMax,
                to: &output
            )
        }
        if !entry.isPlainInScripts, let ordered = try keys.orderedSort(index, arguments, in: session.database) {
            return try ordered.withArguments { try serve(translate(index, $0, isRESP3: isRESP3), isRESP3: isRESP3) }
        }
        try serve(translate(index, arguments, isRESP3: isRESP3), isRESP3: isRESP3)
    }

    /// A command on collections that needs nothing from its handler; nil for all others.
    ///
    /// The handler is needed for several keys, for a database's prefix, and to report an exceeded limit.
    private func call(
        of named: CollectionCommand,
        _ arguments: Arguments,
        _ encoded: UnsafeRawBufferPointer
    ) -> CollectionCall? {
        let (shared, name) = (session.shared, arguments.ranges[0])
        let rest = UnsafeRawBufferPointer(rebasing: encoded[(name.offset + name.count)...])
        guard named.keyLayout == .first, session.database == .first, rest.count <= shared.settings.argumentBytesMax,
            shared.limits.allows(key: arguments[1]), !Database.isReserved(arguments[1])
        else { return nil }
        let command = named.variant(count: arguments.count - 1) { arguments[$0 + 1] }
        return CollectionCall(
            command,
            count: arguments.count - 1,
            encodedArguments: rest,
            seed: command.needsSeed ? session.destination.nextSeed() : 0,
            packedElementsMax: shared.packing.elementsMax(for: command)
        )
    }

    /// Serves a command, and passes its reply as a value if possible.
    private func serve(_ call: CollectionCall, isRESP3: Bool, _ arena: ScriptReplyArena) throws {
        let (time, bytesMax) = (keys.time, limits.replyBytesMax)
        var (fits, refusal) = (true, ServiceError?.none)
        try keys.serve(call: call) { reply in
            refusal = reply.refusal
            fits = reply.bytesInScript <= bytesMax
            guard fits else { return }
            hasValue = arena.setValue(of: reply)
            if !hasValue { buffers.output.write(reply, as: .result, isRESP3: isRESP3) { time } }
        }
        if let refusal { throw RESPError(refusal) }
        guard fits else { throw refuseLongReply() }
    }

    private func refuseLongReply() -> RESPError {
        earlyEnd = endAtLongReply
        return .line(longReplyLine)
    }

    /// Serves the requests in the connection's batch, and writes their command's reply.
    private func serve(_ capture: Capture, isRESP3: Bool) throws {
        if let refusal = capture.refusal { throw refusal }
        var (writer, room) = (CaptureWriter(capture, isRESP3: isRESP3, time: keys.time), limits.replyBytesMax)
        let batch = session.pipeline.batch
        try batch.bytes.withUnsafeBytes { bytes in
            for item in batch.items {
                let range = Int(item.offset)..<(Int(item.offset) + Int(item.length))
                var refusal: ServiceError?
                try keys.serve(UnsafeRawBufferPointer(rebasing: bytes[range])) { reply in
                    refusal = reply.refusal
                    room -= reply.bytesInScript
                    if room >= 0 { writer.take(reply, to: &buffers.output) }
                }
                if let refusal { throw RESPError(refusal) }
                // Limit the reply's size, because even a short command can ask for the same long value many times.
                guard room >= 0 else { throw refuseLongReply() }
            }
        }
        guard writer.finish(to: &output) else { throw RESPError.line("ERR internal: a command lacks its reply") }
        if !capture.actions.isEmpty { actions += capture.actions }
    }

    /// Adds a command's requests to the session's batch, and returns a `Capture` that describes how to build its reply.
    private func translate(_ index: Int, _ arguments: Arguments, isRESP3: Bool) -> Capture {
        if exchange(&hasTranslated, with: true) { dropTranslation(keepingAtMost: 1 << 20) }
        session.isRESP3 = isRESP3
        let capture = buffers.capture
        session.destination.run(index, arguments, capture)
        return capture
    }

    private func dropTranslation(keepingAtMost bytesMax: Int = RedisSession.keptBytesMax) {
        session.pipeline.batch.removeAll(keepingAtMost: bytesMax)
        buffers.capture.reuse()
    }

    /// `redis.acl_check_cmd`: whether the client may run a command with its keys.
    private func mayPerform(_ arguments: Arguments) throws(RESPError) -> Bool {
        let table = session.shared.table
        guard let index = table.find(arguments[0]) else {
            if refusal(of: arguments) != nil { return false }
            throw .own("ERR Invalid command passed to redis.acl_check_cmd()")
        }
        let command = table.commands[index]
        guard session.authorization.denial(of: index, arguments, in: session.database) == nil else { return false }
        guard session.service.mayAdminister || !command.flags.contains(.admin) else { return false }
        guard command.reasonAgainstScripts == nil, command.accepts(argumentCount: arguments.count) else { return true }
        let database = session.database
        defer { session.database = database }
        let capture = translate(index, arguments, isRESP3: false)
        let isRefused = capture.parts.contains { $0.answer?.readableBytesView.starts(with: "-NOPERM".utf8) ?? false }
        return !isRefused && session.service.mayDo(session.pipeline.batch)
    }
}

extension [UInt8] {
    /// An error reply in RESP.
    init(errorLine line: String) {
        var output = ByteBuffer()
        output.writeError(line)
        self.init(output.readableBytesView)
    }
}

extension ScriptReplyArena {
    /// If a command's whole result is one integer or one string, sets it as the reply and returns true.
    fileprivate func setValue(of reply: borrowing Reply) -> Bool {
        guard reply.outcome == .result, let tokens = reply.value else { return false }
        var reader = ByteReader(tokens)
        guard let token = try? reader.readToken(), reader.isAtEnd else { return false }
        switch token {
        case .integer(let number): set(integer: number)
        case .bytes(let bytes): set(string: bytes)
        default: return false
        }
        return true
    }
}
