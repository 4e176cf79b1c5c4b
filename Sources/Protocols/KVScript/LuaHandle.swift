import CLua

/// One Lua state.
///
/// SAFETY: the handle owns `state`. Every pointer in a job outlives `kv_lua_run`, which keeps none of them. The
/// callback never calls Lua, so no `longjmp` crosses a Swift frame.
/// SENDABLE: `ScriptEngine` lends it to one thread at a time.
final class LuaHandle: @unchecked Sendable {
    private let state: OpaquePointer
    private let callback = Callback()

    /// Returns nil if memory is short.
    init?(redisVersion: String) {
        let number = redisVersion.split(separator: ".").reduce(0) { $0 << 8 | (Int32($1) ?? 0) }
        guard let state = kv_lua_open(redisVersion, number) else { return nil }
        self.state = state
    }

    deinit { kv_lua_close(state) }

    var byteCount: Int { kv_lua_bytes(state) }

    func run(_ job: ScriptJob, _ delegate: (any ScriptDelegate)?) -> ScriptResult {
        var (raw, function) = (kv_lua_job(), "")
        switch job.task {
        case .compile: raw.task = .compile
        case .evaluate: raw.task = .evaluate
        case .register: raw.task = .register
        case .call(let name): (raw.task, function) = (.call, name)
        }
        (raw.key_count, raw.argument_count) = (job.words.keyCount, job.words.argumentCount)
        raw.is_resp3 = job.isRESP3
        raw.seed = job.seed
        raw.steps_max = Int64(job.limits.stepsMax)
        raw.nanoseconds_max = Int64(job.limits.millisecondsMax) * 1_000_000
        raw.bytes_max = job.limits.bytesMax
        raw.reply_bytes_max = job.limits.replyBytesMax
        callback.delegate = delegate
        defer { callback.endRun() }
        raw.context = Unmanaged.passUnretained(callback).toOpaque()
        raw.host = { context, kind, words, isRESP3 in
            guard let context else { preconditionFailure("every job has a context") }
            return Unmanaged<Callback>.fromOpaque(context).takeUnretainedValue().answer(kind, words, isRESP3)
        }
        raw.is_cancelled = { context in
            guard let context else { preconditionFailure("every job has a context") }
            return Unmanaged<Callback>.fromOpaque(context).takeUnretainedValue().isCancelled
        }
        return ScriptResult(function.withUTF8 { run(&raw, job.script, calling: .init($0), job.words) })
    }

    private func run(
        _ job: inout kv_lua_job,
        _ script: Script,
        calling function: UnsafeRawBufferPointer,
        _ words: ScriptWords
    ) -> kv_lua_result {
        script.chunkName.withCString { name in
            script.source.withUnsafeBytes { source in
                script.digest.withUnsafeBytes { digest in
                    words.encoded.withUnsafeBytes { words in
                        (job.chunk_name, job.source, job.digest) = (name, .init(source), .init(digest))
                        (job.function, job.words) = (.init(function), kv_lua_text(words).start)
                        return kv_lua_run(state, &job)
                    }
                }
            }
        }
    }
}

/// Passes the requests of the current run on to its delegate.
private final class Callback {
    var delegate: (any ScriptDelegate)?
    private let reply = ScriptReplyArena()

    func endRun() {
        delegate = nil
        reply.shrink()
    }

    var isCancelled: Bool { delegate?.isCancelled ?? false }

    func answer(_ ask: kv_lua_ask, _ words: kv_lua_words, _ isRESP3: Bool) -> kv_lua_answer {
        let kind: ScriptRequest.Kind =
            switch ask {
            case .command: .command
            case .permission: .permission
            case .digest: .digest
            case .log: .log
            case .register: .register
            }
        let sizes = UnsafeBufferPointer(start: words.sizes, count: words.count)
        let encoded = UnsafeRawBufferPointer(start: words.encoded.start, count: words.encoded.count)
        let request = ScriptRequest(kind: kind, encoded: encoded, sizes: sizes, isRESP3: isRESP3)
        guard let steps = delegate?.answer(request, reply) else { return kv_lua_answer() }
        var answer = kv_lua_answer(form: .resp, text: kv_lua_text(reply.bytes), integer: 0, steps: Int64(steps))
        switch reply.form {
        case .resp: break
        case .string: answer.form = .string
        case .integer(let number): (answer.form, answer.integer) = (.integer, number)
        }
        return answer
    }
}

extension kv_lua_text {
    fileprivate init(_ bytes: UnsafeRawBufferPointer) {
        self.init(start: bytes.baseAddress?.assumingMemoryBound(to: CChar.self), count: bytes.count)
    }
}

extension ScriptResult {
    /// Errors are cut to this length, because a script can raise any string.
    private static let messageBytesMax = 1 << 20

    fileprivate init(_ result: kv_lua_result) {
        let (text, line) = (
            UnsafeRawBufferPointer(start: result.text.start, count: result.text.count), Int(result.line)
        )
        var message: String { String(decoding: text.prefix(Self.messageBytesMax), as: UTF8.self) }
        self =
            switch result.end {
            case .returned: .returned(Array(text))
            case .malformed: .malformed(message)
            case .failed: .failed(message, line: line)
            case .interrupted: .interrupted
            case .long_reply: .exceeded(.reply, line: line)
            case .steps: .exceeded(.steps, line: line)
            case .time: .exceeded(.time, line: line)
            case .memory: .exceeded(.memory, line: line)
            }
    }
}
