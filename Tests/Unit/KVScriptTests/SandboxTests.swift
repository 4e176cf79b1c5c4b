import KVScript
import Testing

/// The globals that Redis adds to Lua.
///
/// The expected values are those of redis-server 7.0.15.
@Suite struct `the globals of scripts` {
    @Test(arguments: [
        (
            "local t = {} for name in pairs(_G) do t[#t + 1] = name end table.sort(t) return table.concat(t, ' ')",
            "ARGV KEYS _G _VERSION assert bit cjson cmsgpack collectgarbage coroutine error gcinfo getmetatable ipairs load loadstring"
                + " math next os pairs pcall rawequal rawget rawset redis select server setmetatable string struct table tonumber tostring type unpack xpcall"
        ),
        ("return _G.math == math, _G._G == _G, rawget(_G, 'nope'), _G['tostring'](5)", "true|true|nil|5"),
        (
            "return _G.nope",
            "error: user_script:1: Script attempted to access nonexistent global variable 'nope'"
        ),
        ("_G.nope = 1", "error: user_script:1: Attempt to modify a readonly table"),
        ("string.x = 1", "error: user_script:1: Attempt to modify a readonly table"),
        ("rawset(math, 'x', 1)", "error: user_script:1: Attempt to modify a readonly table"),
        ("setmetatable(_G, nil)", "error: user_script:1: Attempt to modify a readonly table"),
        ("table.insert(redis, 1)", "error: user_script:1: Attempt to modify a readonly table"),
        ("getmetatable('').__index.len = 1", "error: user_script:1: Attempt to modify a readonly table"),
        ("getmetatable(_G).__index = {}", "error: user_script:1: Attempt to modify a readonly table"),
        ("local _, t = pairs(string) t.len = 1", "error: user_script:1: Attempt to modify a readonly table"),
        ("return loadstring(string.dump(function() end))", "nil|bytecode cannot be loaded; pass the source text"),
    ]) func `are what scripts find, and stay as they are`(_ source: String, _ expected: String) {
        #expect(result(source) == expected)
    }

    @Test(arguments: [
        ("return loadstring('return ... + 1')(4)", "5"),
        (
            "local a, b = loadstring('return 1 +') return a, b",
            "nil|[string \"return 1 +\"]:1: unexpected symbol near '<eof>'"
        ),
        (
            "local a, b = loadstring('return 1 +\\n2 +') return b",
            "[string \"return 1 +...\"]:2: unexpected symbol near '<eof>'"
        ),
        ("local a, b = loadstring('return 1 +', '=me') return b", "me:1: unexpected symbol near '<eof>'"),
        ("return loadstring('error(\"x\")')()", "error: [string \"error(\"x\")\"]:1: x"),
        (
            "local n = 0 return load(function() n = n + 1 return ({'return ', '5'})[n] end)()", "5"
        ),
        ("return load(function() return nil end)()", ""),
        // Functions from two chunks call each other, and keep their own upvalues.
        (
            "local n = 1 local function add(m) n = n + m return n end local twice = loadstring('local f = ... return function(m) f(m) return (f(m)) end')(add) return twice(2), n",
            "5|5"
        ),
        (
            "return pcall(loadstring('local t = {} return t.x.y'))",
            "false|[string \"local t = {} return t.x.y\"]:1: attempt to index field 'x' (a nil value)"
        ),
        ("local t = loadstring('return {1, 2}')() return #t, t", "2|{1,2}"),
    ]) func `a script reads texts that it made`(_ source: String, _ expected: String) {
        #expect(result(source) == expected)
    }

    @Test(arguments: [
        ("local f = coroutine.wrap(function(a) return 2 * coroutine.yield(a + 1) end) return f(1), f(5)", "2|10"),
        ("local c = coroutine.create(function() end) return coroutine.resume(c), coroutine.status(c)", "true|dead"),
        ("return coroutine.resume(coroutine.create(function() error('x') end))", "false|user_script:1: x"),
        ("return pcall(coroutine.wrap(function() error({err = 'MY x'}) end))", "false|MY x"),
        ("return setmetatable({}, {__index = function(_, k) return k .. '!' end}).a", "a!"),
        (
            "local t = setmetatable({}, {__add = function() return 7 end}) return t + 1, type(getmetatable(t))",
            "7|table"
        ),
    ]) func `coroutines and metatables work`(_ source: String, _ expected: String) {
        #expect(result(source) == expected)
    }

    @Test func `a script leaves nothing to the next one`() {
        let engine = ScriptEngine(redisVersion: "7.4.0")
        func run(_ source: String, keys: [[UInt8]] = []) -> ScriptResult {
            var job = ScriptJob(Script(Array(source.utf8), digest: source), .evaluate)
            job.words = ScriptWords(keys: keys)
            return engine.run(job)
        }
        let look = "return {#KEYS, cjson.encode(1 / 3), math.random(1e9), false}"
        let before = run(look)
        let change = "cjson.encode_number_precision(2) math.randomseed(1) redis.setresp(3) KEYS[2] = 'b' error('x')"
        #expect(run(change, keys: [[1]]) == .failed("ERR user_script:1: x", line: 1))
        #expect(run(look) == before)
    }

    @Test(arguments: [
        ("local function f(n) if n == 0 then return 'done' end return f(n - 1) end return f(20000)", "done"),
        (
            "local even, odd function even(n) if n == 0 then return true end return odd(n - 1) end function odd(n) if n == 0 then return false end return even(n - 1) end return even(10001)",
            "false"
        ),
        (
            "local t = {} function t:f(n, ...) if n == 0 then return ... end return self:f(n - 1, ...) end return t:f(5000, 1, 2)",
            "1|2"
        ),
        (
            "local function f(n) if n == 0 then return 0 end return (f(n - 1)) end return f(30000)",
            "error: user_script:1: stack overflow"
        ),
        // A tail call replaces its caller's frame, so an error at that level has no line number.
        ("local function g()\nerror('x', 2)\nend\nlocal function f()\nreturn g()\nend\nf()", "error: x"),
        ("local function g()\nerror('x', 3)\nend\nlocal function f()\nreturn g()\nend\nf()", "error: user_script:7: x"),
        ("local function f()\nreturn error('x')\nend\nf()", "error: user_script:2: x"),
    ]) func `a call that is given back takes no stack`(_ source: String, _ expected: String) {
        #expect(result(source) == expected)
    }

    @Test func `each seed gives other numbers, unless the script chooses its own`() {
        let tokens = Set((0..<20).map { result("return math.random(2 ^ 50)", seed: $0) })
        #expect(tokens.count == 20)
        let chosen = "math.randomseed(42) return math.random(), math.random(), math.random(10), math.random(5, 9)"
        for _ in 0..<2 { #expect(result(chosen) == "0.74452500033403|0.34270147855519|2|7") }
    }

    @Test(arguments: [
        ("return math.frexp(10)", "0.625|4"), ("return math.frexp(-0.3)", "-0.6|-1"), ("return math.frexp(0)", "0|0"),
        ("return math.atan2(1, 1) * 4 == math.pi, math.cosh(0), math.mod(7, 4)", "true|1|3"),
        (
            "return collectgarbage('count') > 0, collectgarbage(), collectgarbage('step'), collectgarbage('setpause', 100)",
            "true|0|false|200"
        ),
        ("collectgarbage('x')", "error: user_script:1: bad argument #1 to 'collectgarbage' (invalid option 'x')"),
        ("local s = 0 table.foreach({1, 2, x = 3}, function(k, v) s = s + v end) return s", "6"),
        ("return table.foreachi({5, 6, 7}, function(k, v) if v == 6 then return k end end)", "2"),
        ("local s = '' for w in string.gfind('a b', '%a') do s = s .. w end return s", "ab"),
    ]) func `the rest of the library is there`(_ source: String, _ expected: String) {
        #expect(result(source) == expected)
    }
}
