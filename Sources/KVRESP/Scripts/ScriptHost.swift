import KVBase
import KVScript
import KVService
import KVTelemetry
import NIOCore

/// What a script finds beside its language: KEYS, ARGV and `redis`.
///
/// SENDABLE: it lives for one run, on one thread.
final class ScriptHost: @unchecked Sendable {
    /// How a run ended.
    enum Outcome {
        /// The reply, encoded.
        case answer(ByteBuffer)
        /// An error's line.
        case failure(String)
        case interrupted(ScriptInterruption)
    }

    /// What a command costs beside the bytes that it handles: it takes as long as that many steps of the script.
    private static let callSteps = 250

    private let order: ScriptOrder
    /// Turns commands into requests and their replies into RESP; nothing is sent through it.
    private let connection: RESPConnection
    private let seed: UInt64
    private(set) var keys: any ScriptKeys
    private var interruption: ScriptInterruption?
    /// Whether `redis.call` gives back what RESP3 answers: a script says so by `redis.setresp`.
    private var isRESP3 = false

    init(_ order: ScriptOrder, _ connection: RESPConnection, _ keys: any ScriptKeys, seed: UInt64) {
        self.order = order
        self.connection = connection
        self.keys = keys
        self.seed = seed
    }

    func run() -> Outcome {
        let globals: [String: ScriptValue] = [
            "KEYS": .table(ScriptTable(order.keys.map { .string($0) })),
            "ARGV": .table(ScriptTable(order.arguments.map { .string($0) })),
            "redis": .table(library()),
        ]
        let run = ScriptRun(order.script.code, globals: globals, seed: seed)
        // Tables are empty once their run is gone.
        return withExtendedLifetime(run) {
            do throws(ScriptError) {
                var answer = ByteBuffer()
                answer.write(try run.run().first ?? .null, isRESP3: connection.isRESP3)
                return answer.isScriptReplyTooLong ? .failure(Self.longReplyLine) : .answer(answer)
            } catch {
                if let interruption { return .interrupted(interruption) }
                return .failure(
                    "\(Self.line(of: error)) script: \(order.script.digest), on @user_script:\(error.line)."
                )
            }
        }
    }

    fileprivate static let longReplyLine =
        "ERR a reply in the script exceeds the limit of \(ByteBuffer.scriptReplyBytesMax) bytes"

    /// An error that the script did not catch, as Redis words it.
    private static func line(of error: ScriptError) -> String {
        if case .table(let table) = error.value, let bytes = table["err"].bytes {
            return String(decoding: bytes, as: UTF8.self)
        }
        return
            "ERR \(error.value.bytes.map { String(decoding: $0, as: UTF8.self) } ?? "a script ended with a \(error.value.typeName) value")"
    }

    // MARK: redis

    private func library() -> ScriptTable {
        let table = ScriptTable()
        func add(_ name: String, _ body: @escaping ScriptFunction.Body) {
            table.set(.text(name), .function(ScriptFunction(name, body)))
        }
        add("call") { [self] run, arguments throws(ScriptError) in [try perform(arguments, run, isCaught: false)] }
        add("pcall") { [self] run, arguments throws(ScriptError) in [try perform(arguments, run, isCaught: true)] }
        add("error_reply") { run, arguments throws(ScriptError) in
            guard arguments.count == 1, case .string(let bytes) = arguments[0] else {
                return [.table(try Self.error("ERR wrong number or type of arguments", run))]
            }
            let text = String(decoding: bytes, as: UTF8.self)
            let line = text.hasPrefix("-") ? String(text.dropFirst()) : text
            return [.table(try Self.error(line.contains(" ") ? line : "ERR \(line)", run))]
        }
        add("status_reply") { run, arguments throws(ScriptError) in
            guard arguments.count == 1, case .string(let bytes) = arguments[0] else {
                return [.table(try Self.error("ERR wrong number or type of arguments", run))]
            }
            let table = try run.makeTable()
            table.set(.text("ok"), .string(bytes))
            return [.table(table)]
        }
        add("sha1hex") { run, arguments throws(ScriptError) in
            guard arguments.count == 1 else { throw try Self.fault("wrong number of arguments", run) }
            let bytes = arguments[0].bytes ?? []
            try run.spend(steps: bytes.count)
            return [.text(ScriptCache.digest(bytes))]
        }
        add("log") { [connection] run, arguments throws(ScriptError) in
            guard arguments.count > 1 else { throw try Self.fault("redis.log() requires two arguments or more.", run) }
            guard case .number(let level) = arguments[0] else {
                throw try Self.fault("First argument must be a number (log level).", run)
            }
            guard (0...3).contains(level) else { throw try Self.fault("Invalid debug level.", run) }
            let text = arguments.values.dropFirst().compactMap(\.bytes).joined(separator: [0x20]).prefix(256)
            connection.shared.logger.debug(
                "message from redis.log",
                metadata: .keys([.action: String(decoding: Array(text), as: UTF8.self)])
            )
            return []
        }
        add("replicate_commands") { _, _ throws(ScriptError) in [.boolean(true)] }
        // Replicas get what a script wrote, whatever it says here.
        add("set_repl") { run, arguments throws(ScriptError) in
            guard arguments.count == 1 else { throw try Self.fault("redis.set_repl() requires one argument.", run) }
            guard let flags = arguments[0].number, (0...3).contains(flags) else {
                throw try Self.fault(
                    "Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE.",
                    run
                )
            }
            return []
        }
        add("setresp") { [self] run, arguments throws(ScriptError) in
            guard arguments.count == 1 else { throw try Self.fault("redis.setresp() requires one argument.", run) }
            guard let version = arguments[0].number, version == 2 || version == 3 else {
                throw try Self.fault("RESP version must be 2 or 3.", run)
            }
            isRESP3 = version == 3
            return []
        }
        add("acl_check_cmd") { [self] run, arguments throws(ScriptError) in
            [.boolean(try mayCall(arguments, run))]
        }
        // There is no debugger to stop in.
        add("breakpoint") { _, _ throws(ScriptError) in [.boolean(false)] }
        add("debug") { _, _ throws(ScriptError) in [] }
        for (name, flag) in [("NONE", 0), ("AOF", 1), ("SLAVE", 2), ("REPLICA", 2), ("ALL", 3)] {
            table.set(.text("REPL_\(name)"), .number(Double(flag)))
        }
        for (level, name) in ["DEBUG", "VERBOSE", "NOTICE", "WARNING"].enumerated() {
            table.set(.text("LOG_\(name)"), .number(Double(level)))
        }
        table.set(.text("REDIS_VERSION"), .text(redisVersion))
        let version = redisVersion.split(separator: ".").reduce(0) { $0 << 8 | (Int($1) ?? 0) }
        table.set(.text("REDIS_VERSION_NUM"), .number(Double(version)))
        table.use = .reading
        return table
    }

    /// An error that ends the script unless it catches it.
    private static func fault(_ what: String, _ run: ScriptRun) throws(ScriptError) -> ScriptError {
        ScriptError(.table(try error("ERR \(what)", run)), line: run.line)
    }

    private static func error(_ line: String, _ run: ScriptRun) throws(ScriptError) -> ScriptTable {
        let table = try run.makeTable()
        table.set(.text("err"), .text(line))
        return table
    }

    /// `redis.call` and, where errors are values, `redis.pcall`.
    private func perform(
        _ arguments: ScriptArguments,
        _ run: ScriptRun,
        isCaught: Bool
    ) throws(ScriptError) -> ScriptValue {
        let before = keys.handledBytes
        let reply = try reply(to: arguments, run)
        let handled = keys.handledBytes - before
        try run.spend(steps: Self.callSteps + handled >> 8, bytes: handled)
        if !isCaught, case .table(let table) = reply, !table["err"].isNull { throw ScriptError(reply, line: run.line) }
        return reply
    }

    private func reply(to arguments: ScriptArguments, _ run: ScriptRun) throws(ScriptError) -> ScriptValue {
        func refusal(_ what: String) throws(ScriptError) -> ScriptValue { .table(try Self.error("ERR \(what)", run)) }
        var queued = CommandQueue.Queued(index: 0, bytes: [], ranges: [])
        if let fault = queued.take(arguments) { return try refusal(fault) }
        let table = connection.shared.table
        guard let index = queued.find(in: table) else {
            // Its reason, where it is a command of Redis.
            let line = table.unsupportedLine(queued.name) ?? "ERR Unknown Redis command called from script"
            return .table(try Self.error(line, run))
        }
        let command = table.commands[index]
        if let reason = command.reasonAgainstScripts {
            return try refusal("This Redis command is not allowed from script: \(reason)")
        }
        guard command.accepts(argumentCount: arguments.count) else {
            return try refusal("Wrong number of args calling Redis command from script")
        }
        if order.isReadOnly, command.flags.contains(.write) {
            return try refusal("Write commands are not allowed from read-only scripts.")
        }
        queued.index = index
        var answer: ByteBuffer
        do throws(ScriptInterruption) {
            answer = try connection.answer(queued, &keys, isRESP3: isRESP3)
        } catch {
            interruption = error
            throw ScriptError(.null, line: run.line, isFinal: true)
        }
        return try ScriptValue(&answer, run)
    }

    /// `redis.acl_check_cmd`: whether the client may do a command.
    private func mayCall(_ arguments: ScriptArguments, _ run: ScriptRun) throws(ScriptError) -> Bool {
        var queued = CommandQueue.Queued(index: 0, bytes: [], ranges: [])
        if let fault = queued.take(arguments) { throw try Self.fault(fault, run) }
        guard let index = queued.find(in: connection.shared.table) else {
            // Nobody may do what this server refuses to all.
            if connection.shared.table.unsupportedLine(queued.name) != nil { return false }
            throw try Self.fault("Invalid command passed to redis.acl_check_cmd()", run)
        }
        queued.index = index
        return connection.mayDo(queued)
    }
}

extension CommandQueue.Queued {
    /// Takes the words of a command from a script; returns why they are none, nil where they are.
    fileprivate mutating func take(_ arguments: ScriptArguments) -> String? {
        guard arguments.count > 0 else { return "Please specify at least one argument for this redis lib call" }
        for value in arguments.values {
            let word: [UInt8]
            switch value {
            case .string(let text): word = text
            case .number(let number): word = Array(NumberText.writeExactly(number).utf8)
            default: return "Lua redis lib command arguments must be strings or integers"
            }
            ranges.append(ArgumentRange(offset: bytes.count, count: word.count))
            bytes += word
        }
        return nil
    }

    /// The command's name as it was written, in small letters.
    fileprivate var name: String { String(decoding: bytes[..<ranges[0].count].prefix(128), as: UTF8.self).lowercased() }

    fileprivate func find(in table: CommandTable) -> Int? {
        bytes.withUnsafeBytes { table.find(UnsafeRawBufferPointer(rebasing: $0[..<ranges[0].count])) }
    }
}

/// A command asked for more than a script may hold: the same long value many times over.
private struct LongReply: Error {}

extension RESPConnection {
    /// Does a command on a script's keys instead of sending it.
    fileprivate func answer(
        _ command: CommandQueue.Queued,
        _ keys: inout any ScriptKeys,
        isRESP3: Bool
    ) throws(ScriptInterruption) -> ByteBuffer {
        let (asked, capture) = requests(of: command, isRESP3: isRESP3)
        var replies: [UInt8] = []
        do {
            try asked.bytes.withUnsafeBytes { bytes in
                for (index, item) in asked.items.enumerated() {
                    let range = Int(item.offset)..<(Int(item.offset) + Int(item.length))
                    try keys.serve(UnsafeRawBufferPointer(rebasing: bytes[range]), tag: UInt64(index), &replies)
                    guard replies.count <= ByteBuffer.scriptReplyBytesMax else { throw LongReply() }
                }
            }
        } catch let error as ScriptInterruption {
            throw error
        } catch is LongReply {
            var output = ByteBuffer()
            output.writeError(ScriptHost.longReplyLine)
            return output
        } catch {
            var output = ByteBuffer()
            output.writeError("ERR internal: a command produced an invalid request")
            return output
        }
        var output = ByteBuffer()
        replies.withUnsafeBytes { bytes in
            var reply = Reply(.done)
            reply.value = bytes
            output.write(reply, capture, isRESP3: isRESP3, now: { [time = keys.time] in time })
        }
        return output
    }

    /// What a command would ask for, and how it is answered.
    private func requests(of command: CommandQueue.Queued, isRESP3: Bool) -> (RequestBatch, Capture) {
        let before = (batch, self.isRESP3)
        (batch, self.isRESP3) = (RequestBatch(), isRESP3)
        defer { (batch, self.isRESP3) = before }
        let capture = Capture()
        capture.isSingle = true
        run(command, capture)
        return (batch, capture)
    }

    /// Whether the client may do a command with its keys.
    fileprivate func mayDo(_ queued: CommandQueue.Queued) -> Bool {
        let command = shared.table.commands[queued.index]
        guard refusal(of: shared.table.entries[queued.index]) == nil else { return false }
        guard command.reasonAgainstScripts == nil, command.accepts(argumentCount: queued.ranges.count) else {
            return true
        }
        let (asked, capture) = requests(of: queued, isRESP3: false)
        let isRefused = capture.parts.contains { $0.answer?.readableBytesView.starts(with: "-NOPERM".utf8) ?? false }
        return !isRefused && service.mayDo(asked)
    }
}
