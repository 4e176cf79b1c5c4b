import Testing

@testable import KVScript

@Suite struct `limits of scripts` {
    private static let small = ScriptLimits(stepsMax: 100_000, millisecondsMax: 600_000, bytesMax: 4 << 20)

    @Test(arguments: [
        "while true do end", "repeat until false", "for i = 1, 1e9 do end",
        "while true do pcall(function() while true do end end) end",
        "xpcall(function() while true do end end, function() while true do end end)",
        "xpcall(error, function() while true do end end)",
        "while true do coroutine.resume(coroutine.create(function() while true do end end)) end",
        "loadstring('while true do end')()", "while true do loadstring('return 1') end",
        "load(function() return ' ' end)", "return ('a'):rep(20000):find(('a*'):rep(30) .. 'b')",
        "return ('('):rep(20000):gsub('%b()', '')",
        "local t = {} for i = 1, 9000 do t[i] = -i end table.sort(t)", "table.insert({}, -2 ^ 30, 1)",
        "local t = {} for i = 1, 40 do t = {t, t} end return cjson.encode(t)",
        "local t = {} for i = 1, 15 do t = {t, t, t, t} end return cmsgpack.pack(t)",
        "cjson.encode_sparse_array(false, 0) return cjson.encode({[2 ^ 30] = 1})",
    ]) func `nothing goes on for ever`(_ source: String) {
        #expect(result(source, limits: Self.small) == "exceeded: steps")
    }

    @Test(arguments: [
        "return ('x'):rep(2 ^ 40)", "local s = 'x' while true do s = s .. s end",
        "return pcall(string.rep, 'x', 2 ^ 23)", "return ('x'):rep(100):gsub('', {[''] = ('y'):rep(100000)})",
        "local t = {} for i = 1, 1e9 do t[i] = ('x'):rep(100000) .. i end",
        // Lua would end the process if it could not grow the stack of a suspended coroutine.
        "local s, all = ('x'):rep(7000), {} for i = 1, 1e9 do all[i] = coroutine.wrap(function(...) coroutine.yield() end) all[i](s:byte(1, -1)) end",
    ]) func `memory is bounded`(_ source: String) {
        #expect(result(source, limits: Self.small) == "exceeded: memory")
    }

    @Test func `work within one instruction is bounded by time`() {
        let limits = ScriptLimits(stepsMax: .max, millisecondsMax: 10)
        let source = "local a = ('x'):rep(2 ^ 18) local b = a .. 'y' while true do local c = a < b end"
        #expect(result(source, limits: limits) == "exceeded: time")
    }

    private final class Cancelling: ScriptDelegate {
        var isCancelled: Bool { true }
        func answer(_ request: ScriptRequest, _ reply: ScriptReplyArena) -> Int? { nil }
    }

    @Test(arguments: [
        "while true do end", "while true do pcall(function() while true do end end) end",
        "xpcall(function() while true do end end, function() while true do end end)",
        "while true do coroutine.resume(coroutine.create(function() while true do end end)) end",
        "while true do local t = {} end", "return ('a'):rep(20000):find(('a*'):rep(30) .. 'b')",
    ]) func `a delegate cancels a script that makes no request, and the state stays usable`(_ source: String) {
        let engine = ScriptEngine(redisVersion: "7.4.0")
        var job = ScriptJob(Script(Array(source.utf8), digest: source), .evaluate)
        job.limits = .cancellable
        #expect(engine.run(job, Cancelling()) == .interrupted)
        let next = ScriptJob(Script(Array("return 7".utf8), digest: "next"), .evaluate)
        #expect(engine.run(next) == .returned(Array(":7\r\n".utf8)))
    }

    @Test func `one call of a library is bounded even without a limit on steps`() {
        #expect(result("table.insert({}, -2 ^ 30, 1)", limits: .cancellable) == "exceeded: steps")
    }

    @Test func `a reply that repeats a long string is bounded`() {
        let source = "local s, t = ('x'):rep(2 ^ 20), {} for i = 1, 1000 do t[i] = s end return t"
        let job = ScriptJob(Script(Array(source.utf8), digest: "long"), .evaluate)
        #expect(ScriptEngine(redisVersion: "7.4.0").run(job) == .exceeded(.reply, line: 0))
    }

    @Test(arguments: [
        ("return unpack({}, -2 ^ 31, 2 ^ 31 - 1)", "too many results to unpack"),
        ("return cjson.decode(('['):rep(5000))", "Found too many nested data structures (1001) at character 1001"),
        ("local t = {} t[1] = t return cjson.encode(t)", "Cannot serialise, excessive nesting (1001)"),
        ("return cmsgpack.unpack(('\\145'):rep(1e5))", "too many values at once"),
        ("return ('a'):rep(5000):match(('a?'):rep(5000))", "pattern too complex"),
        ("local function f() return coroutine.wrap(f)() end f()", "C stack overflow"),
        ("local function f() return ('x'):gsub('.', f) end f()", "C stack overflow"),
        ("return " + String(repeating: "(", count: 5_000), "chunk has too many syntax levels"),
    ]) func `deep nesting is an error`(_ source: String, _ reason: String) {
        #expect(result(source).contains(reason))
    }

    @Test func `a state is kept only while it is small`() {
        let engine = ScriptEngine(redisVersion: "7.4.0")
        func run(_ source: String) { _ = engine.run(ScriptJob(Script(Array(source.utf8), digest: source), .evaluate)) }
        run("return 1")
        #expect(engine.idleByteCount > 0)
        run("return #('x'):rep(\(ScriptEngine.idleBytesMax))")
        #expect(engine.idleByteCount == 0)
    }
}
