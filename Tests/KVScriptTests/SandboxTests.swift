import KVScript
import Testing

/// What Redis's sandbox has beside Lua's basics.
///
/// The expected values are those of redis-server 7.0.15.
@Suite struct `the globals of scripts` {
    @Test(arguments: [
        (
            "local t = {} for name in pairs(_G) do t[#t + 1] = name end table.sort(t) return table.concat(t, ' ')",
            "_G _VERSION assert collectgarbage error gcinfo ipairs load loadstring math next pairs pcall rawequal rawget rawset select string"
                + " table tonumber tostring type unpack xpcall"
        ),
        ("return _G.math == math, _G._G == _G, rawget(_G, 'nope'), _G['tostring'](5)", "true|true|nil|5"),
        (
            "return _G.nope",
            "error: user_script:1: Script attempted to access nonexistent global variable 'nope'"
        ),
        ("_G.nope = 1", "error: user_script:1: Attempt to modify a readonly table"),
        ("string.x = 1", "error: user_script:1: Attempt to modify a readonly table"),
        ("rawset(math, 'x', 1)", "error: Attempt to modify a readonly table"),
        (
            "return cjson",
            "error: user_script:1: Script attempted to access nonexistent global variable 'cjson', which this server does not have"
        ),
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
        // Functions of both texts call each other, and know their own variables.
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

    @Test func `what is loaded counts for the limits`() {
        var limits = ScriptRun.Limits()
        limits.steps = 10_000
        for source in [
            "loadstring('while true do end')()", "while true do loadstring('return 1') end",
            "local f f = loadstring('local f = ... for i = 1, 1e9 do f() end') f(function() end)",
        ] {
            #expect(result(source, limits: limits).hasPrefix("end: the script exceeded the limit of"), "\(source)")
        }
        #expect(result("local s = 'return loadstring(...)(...)' return loadstring(s)(s)").contains("stack overflow"))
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
            "local function f(n) if n == 0 then return 0 end return (f(n - 1)) end return f(20000)",
            "error: user_script:1: stack overflow"
        ),
        // What a call took the place of has no line.
        ("local function g()\nerror('x', 2)\nend\nlocal function f()\nreturn g()\nend\nf()", "error: x"),
        ("local function g()\nerror('x', 3)\nend\nlocal function f()\nreturn g()\nend\nf()", "error: user_script:7: x"),
        ("local function f()\nreturn error('x')\nend\nf()", "error: user_script:2: x"),
    ]) func `a call that is given back takes no stack`(_ source: String, _ expected: String) {
        #expect(result(source) == expected)
    }

    @Test func `every run draws other numbers, unless the script chooses them`() {
        let tokens = Set((0..<20).map { _ in result("return math.random(2 ^ 50) .. '-' .. math.random(2 ^ 50)") })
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
