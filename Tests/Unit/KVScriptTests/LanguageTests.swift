import Testing

/// The expected values come from redis-server 7.0.15.
@Suite struct `the language of scripts` {
    @Test(arguments: [
        ("return 1 + 2 * 3 ^ 2 - 4 / 2", "17"), ("return 2 ^ 3 ^ 2", "512"), ("return -2 ^ 2", "-4"),
        ("return 7 % 3, -7 % 3, 7 % -3, 5.5 % 2", "1|2|-2|1.5"), ("return 'a' .. 'b' .. 1 .. 2", "ab12"),
        ("return 1 == 1, 1 ~= 1, 'a' == 'a', 1 == '1'", "true|false|true|false"),
        ("return 1 < 2, 2 <= 2, 'a' < 'b', 'b' >= 'c', 3 > 4", "true|true|true|false|false"),
        ("return nil and 1, false or 2, 0 and 3, not nil, not 0", "nil|2|3|true|false"),
        ("return '10' + 5, '0x10' * 1, 10 .. ''", "15|16|10"), ("return #'abc', #{1, 2, 3}, #{}", "3|3|0"),
        ("return 0.1, 1e15, 1e100, -0, 100, 1/3", "0.1|1e+15|1e+100|-0|100|0.33333333333333"),
        ("return 1/0, -1/0", "inf|-inf"), ("return 0x10, .5, 3., 1e2, 5E-1", "16|0.5|3|100|0.5"),
        (#"return "a\tb\65\n\"", 'it\'s', [[long ]=] text]], [==[a]]b]==]"#, "a\tbA\n\"|it's|long ]=] text|a]]b"),
        ("--[[ a\n comment ]] return 1 -- and another", "1"), ("", ""), ("return", ""), ("return;", ""),
        ("local a, b, c = 1, 2 return a, b, c", "1|2|nil"), ("local a, b = 1, 2 a, b = b, a return a, b", "2|1"),
        ("local i, t = 1, {} i, t[i] = i + 1, 'x' return i, t[1], t[2]", "2|x|nil"),
        ("local t = {} t, t[1] = {}, 9 return t[1]", "nil"), ("return 1e2..'a', 0x10..'a'", "100a|16a"),
        (
            "local t = {1, 2, x = 5, ['y z'] = 6, [10] = 7; 3} return t[1], t[3], t.x, t['y z'], t[10], #t",
            "1|3|5|6|7|3"
        ),
        ("local t = {} t.a = {} t.a.b = 5 t.a['c'] = 6 return t.a.b + t.a.c", "11"),
        ("if false then return 1 elseif nil then return 2 else return 3 end", "3"),
        ("local n = 0 for i = 1, 10 do n = n + i end return n", "55"),
        ("local n = 0 for i = 10, 1, -3 do n = n + i end return n", "22"),
        ("for i = 1, 0 do return 1 end return 2", "2"),
        ("local n = 0 while true do n = n + 1 if n > 5 then break end end return n", "6"),
        ("local n = 0 repeat local m = n n = n + 1 until m >= 3 return n", "4"),
        ("local s = '' for k, v in ipairs({'a', 'b', nil, 'c'}) do s = s .. k .. v end return s", "1a2b"),
        ("local n = 0 for k, v in pairs({1, 2, x = 3, y = 4}) do n = n + v end return n", "10"),
        ("local t = {a = 1, b = 2, c = 3, 4, 5} for k in pairs(t) do t[k] = nil end return next(t)", "nil"),
        ("local function f(a, ...) return select('#', ...), ... end return f(1, 2, nil)", "2|2|nil"),
        ("local function f() return 1, 2, 3 end return f(), f()", "1|1|2|3"),
        ("local function f() return 1, 2 end return (f())", "1"),
        ("local function f(n) if n < 2 then return n end return f(n - 1) + f(n - 2) end return f(15)", "610"),
        ("local t = {n = 5} function t:add(m) self.n = self.n + m return self.n end return t:add(2)", "7"),
        ("local t = {} function t.f(a) return a * 2 end return t.f(4)", "8"),
        (
            "local made = {} for i = 1, 3 do made[i] = function() i = i + 1 return i end end made[1]() return made[1](), made[2]()",
            "3|3"
        ),
        ("local n = 0 local function count() n = n + 1 return n end count() count() return n", "2"),
        (
            "do local a = 1 end local a = a_missing == nil return 1",
            "error: user_script:1: Script attempted to access nonexistent global variable 'a_missing'"
        ),
    ]) func `does what Lua does`(_ source: String, _ expected: String) {
        #expect(result(source) == expected)
    }

    @Test(arguments: [
        ("retrun 1", "'=' expected near '1'"), ("return 1 +", "unexpected symbol near '<eof>'"),
        ("if x then", "'end' expected near '<eof>'"), ("return 'abc", "unfinished string near '<eof>'"),
        ("local 1", "'<name>' expected near '1'"), ("return 1 2", "'<eof>' expected near '2'"),
        ("break", "no loop to break near '<eof>'"), ("f(1", "')' expected near '<eof>'"),
        ("return $", "unexpected symbol near '$'"),
        ("return 1x", "malformed number near '1x'"),
    ]) func `says where a text is no script`(_ source: String, _ expected: String) {
        #expect(result(source) == "syntax: user_script:1: \(expected)")
    }

    @Test(arguments: [
        ("local a = nil; return a.b", "attempt to index local 'a' (a nil value)"),
        ("local x = {} ; return x.y.z", "attempt to index field 'y' (a nil value)"),
        ("return #5", "attempt to get length of a number value"),
        ("return {} .. 'a'", "attempt to concatenate a table value"),
        ("return {} < {}", "attempt to compare two table values"),
        ("return 1 < 'a'", "attempt to compare number with string"),
        ("return 'a' + 1", "attempt to perform arithmetic on a string value"),
        ("local f; f()", "attempt to call local 'f' (a nil value)"),
        ("string.foo()", "attempt to call field 'foo' (a nil value)"),
        ("local s='a'; return s:foo()", "attempt to call method 'foo' (a nil value)"),
        ("x = 1", "Attempt to modify a readonly table"), ("error('boom')", "boom"),
        ("local t = {} t[nil] = 1", "table index is nil"),
        ("return ('x'):rep()", "bad argument #1 to 'rep' (number expected, got no value)"),
        ("local t = {rep = string.rep} return t:rep(1)", "calling 'rep' on bad self (string expected, got table)"),
        ("local function f() return f() + 1 end return f()", "stack overflow"),
        ("for i = 'x', 1 do end", "'for' initial value must be a number"),
    ]) func `names what went wrong`(_ source: String, _ expected: String) {
        #expect(result(source) == "error: user_script:1: \(expected)")
    }

    @Test func `an error says its line`() {
        #expect(
            result("local x = 1\n\nreturn x.y.z") == "error: user_script:3: attempt to index local 'x' (a number value)"
        )
        #expect(result("local function f()\nerror('here', 2)\nend\nf()") == "error: user_script:4: here")
    }

    @Test(arguments: [
        ("return pcall(error, 'x')", "false|x"), ("return pcall(function() return 1, 2 end)", "true|1|2"),
        ("return pcall(function() error({1, 2}) end)", "false|{1,2}"),
        (
            "return pcall(function() local x = nil + 1 end)",
            "false|user_script:1: attempt to perform arithmetic on a nil value"
        ),
        ("return xpcall(function() error('x', 0) end, function(e) return e .. '!' end)", "false|x!"),
        ("return select(2, pcall(error))", "nil"), ("return assert(1, 2)", "1|2"),
        ("return pcall(assert, false, 'no')", "false|no"),
        ("return pcall(assert, nil)", "false|assertion failed!"),
    ]) func `errors can be caught`(_ source: String, _ expected: String) {
        #expect(result(source) == expected)
    }
}
