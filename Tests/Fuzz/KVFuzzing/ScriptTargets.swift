import KVBase
import KVRedisFormat
import KVRequests
import KVScript

@testable import KVRedisCommands

/// Fuzz targets that compile and run untrusted scripts within limits, and that exercise the decoding of data in
/// scripts.
enum ScriptTargets {
    static let all = [
        FuzzTarget(name: "script", seeds: { scripts }, run: runScript),
        FuzzTarget(name: "script-data", seeds: { data }, run: decode),
        FuzzTarget(name: "function-payload", seeds: { payloads }, run: restore),
        FuzzTarget(name: "script-reads", seeds: { [ScriptReads([[1], [2, 3]]).prepended(to: [0x5f])] }, run: split),
        FuzzTarget(name: "stored-scripts", seeds: { stored }, run: readStored),
        FuzzTarget(name: "script-transaction", seeds: { [transaction] }, run: readPrograms),
    ]

    /// Two calls of one script, of which only the first has the source.
    private static var transaction: [UInt8] {
        guard let script = try? CachedScript(Array("return 1".utf8)) else { return [] }
        let order = ScriptOrder(
            script: script,
            words: ScriptWords(keys: [[1], [2, 3]], arguments: [[4]]),
            isReadOnly: false,
            database: .first,
            isRESP3: false,
            isOfOneSlot: false
        )
        var requests: [UInt8] = []
        for hasSource in [true, false] {
            var (program, batch) = ([UInt8](), RequestBatch())
            let scope: ListingScope =
                hasSource ? .slots(own: SlotSet([0...9]), scanned: SlotSet([0...9, 20...29])) : .notSent
            ScriptProgram(order, user: nil, isBrief: false, scope: scope).append(to: &program, withSource: hasSource)
            batch.program(program, key: .empty, tag: 0)
            requests.append(lengthPrefixed: batch.bytes)
        }
        return requests
    }

    private static func readPrograms(_ transaction: UnsafeRawBufferPointer) {
        var requests = ByteReader(transaction)
        while let request = try? Request(requests.readLengthPrefixed(), from: .logged) {
            guard case .program(let code) = request.body else { continue }
            let declared = try? ScriptProgram.storedKeys(in: code)
            guard let program = try? ScriptProgram(code, ScriptCache(), transaction: transaction) else { continue }
            require(declared == program.order.storedKeys, "a script's keys depend on how they are decoded")
        }
    }

    private static var stored: [[UInt8]] {
        [ScriptSummary(flushedAt: 1, size: 300).encoded, ScriptBucket(flushedAt: 1, sources: ["ab": [1, 2]]).encoded]
    }

    private static func readStored(_ bytes: UnsafeRawBufferPointer) {
        consume(try? ScriptSummary(bytes).encoded)
        consume(try? ScriptBucket(bytes).encoded)
    }

    private static func split(_ bytes: UnsafeRawBufferPointer) {
        guard let (reads, reply) = try? ScriptReads.split(Array(bytes)), let reads else { return }
        let again = try? ScriptReads.split(reads.prepended(to: reply))
        require(again?.reads == reads && again?.reply == reply, "the reads of a script change on their way")
    }

    private static var scripts: [[UInt8]] {
        [
            "local t = {1, 2, x = 'a'} for k, v in pairs(t) do t[k] = v .. k end return #t, t.x, -2 ^ 2, not t[9]",
            "local function f(n, ...) if n < 2 then return ... end return f(n - 1, n, ...) end return f(5, 'end')",
            "return ('a,b;c'):gsub('(%a)[,;]?', '%1%1'), string.format('%5.2f|%q|%x', 1.5, 'a\\n', 255), ('x'):rep(9)",
            "local s = 0 for i = 10, 1, -3 do s = s + i end repeat s = s - 1 until s % 7 == 0 while s > 0 do break end return s",
            "local t = {3, 1, 2} table.sort(t, function(a, b) return a > b end) return table.concat(t, ','), unpack(t)",
            "return pcall(error, {err = 'no'}), tonumber('0x10', 16), tostring(nil), select('#', 1, nil), [==[ ]] ]==]",
            "local f = coroutine.wrap(function(a) coroutine.yield(setmetatable({}, {__index = a})) end) return {map = f(_G)}",
            "return cjson.encode({1, {a = cmsgpack.pack(2 ^ 40, {})}, struct.pack('>I2c0', 7, bit.tohex(9, -3))})",
        ].map { Array($0.utf8) }
    }

    private static var data: [[UInt8]] {
        [#"{"a":[1.5e3,true,null,"\ud83d\ude00\n"]}"#, "^(%a+)[^%d-]-()%b()%f[%w]%1$", ">!4i3xBc0sd"].map {
            Array($0.utf8)
        }
            + [[0x82, 0xa1, 0x61, 0xdc, 0, 2, 0xcb, 0x3f, 0xf8, 0, 0, 0, 0, 0, 0, 0xd1, 0xff, 0, 1, 0xc3]]
    }

    /// Function payloads without checksums, because the fuzz target appends the checksum.
    private static var payloads: [[UInt8]] {
        [Array(FunctionPayload([Array("#!lua name=a\nreturn".utf8), [1]]).encoded().dropLast(8))]
    }

    private static let engine = ScriptEngine(redisVersion: "7.4.0")

    private static let decoder = Script(
        Array(
            """
            local input, text = ARGV[1], 'ab (c) 12 ab'
            pcall(function() cjson.encode(cjson.decode(input)) end)
            pcall(function() cmsgpack.pack(cmsgpack.unpack(input)) end)
            pcall(function() struct.pack(input, struct.unpack(input, input .. text)) end)
            pcall(string.gsub, text, input, input)
            """.utf8
        ),
        digest: "decoder"
    )

    private static func run(_ script: Script, _ arguments: [[UInt8]] = []) {
        var job = ScriptJob(script, .evaluate)
        job.words = ScriptWords(arguments: arguments)
        job.limits.stepsMax = 20_000
        job.limits.bytesMax = 1 << 20
        consume(engine.run(job))
    }

    private static func runScript(_ bytes: UnsafeRawBufferPointer) {
        run(Script(Array(bytes), digest: "\(Array(bytes).hashValue)"))
    }

    private static func decode(_ bytes: UnsafeRawBufferPointer) { run(decoder, [Array(bytes)]) }

    private static func restore(_ bytes: UnsafeRawBufferPointer) {
        consume(try? FunctionPayload(decoding: DumpPayload.withChecksum(Array(bytes)), bytesMax: 1 << 20))
    }
}
