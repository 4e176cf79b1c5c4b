import Testing

/// The expected values come from redis-server 7.0.15.
@Suite struct `the library of scripts` {
    @Test(arguments: [
        (
            "return tonumber('0x10'), tonumber(' 5 '), tonumber('z', 36), tonumber('abc'), tonumber(''), tonumber(nil)",
            "16|5|35|nil|nil|nil"
        ),
        ("return tonumber('8', 8), tonumber('ff', 16), tonumber('1e2'), tonumber('1 2')", "nil|255|100|nil"),
        (
            "return tostring(-2^63), tostring(2^63), tonumber('-9223372036854775808')",
            "-9.2233720368548e+18|9.2233720368548e+18|-9.2233720368548e+18"
        ),
        (
            "return tostring(nil), tostring(true), tostring(12), type({}), type(type), type(nil)",
            "nil|true|12|table|function|nil"
        ),
        ("return unpack({1, 2, 3}), select(2, 'a', 'b', 'c')", "1|b|c"), ("return unpack({1, 2, 3}, 2)", "2|3"),
        ("return select(-1, 'a', 'b')", "b"), ("return rawget({5}, 1), rawequal(1, 1), next({})", "5|true|nil"),
    ]) func `has the basic functions`(_ source: String, _ expected: String) {
        #expect(result(source) == expected)
    }

    @Test(arguments: [
        (
            "return ('hello'):sub(2, 3), ('hello'):sub(-3), ('hello'):sub(2), ('hello'):sub(9), ('hello'):sub(0, 1)",
            "el|llo|ello||h"
        ),
        (
            "return ('a,b'):upper(), ('AbC'):lower(), ('abc'):reverse(), ('ab'):rep(3), ('x'):rep(-1)",
            "A,B|abc|cba|ababab|"
        ),
        ("return ('abc'):byte(), ('abc'):byte(2, 3), string.char(72, 105)", "97|98|Hi"),
        (
            "return ('hello world'):find('o w'), ('hello'):find('l+'), ('a.b'):find('.', 1, true), ('x'):find('y')",
            "5|3|2|nil"
        ),
        ("return ('hello'):find('(l)(l)')", "3|4|l|l"), ("return ('hello'):find('', 10)", "6|5"),
        ("return ('hello'):find('')", "1|0"),
        ("return ('key:123:x'):match('^(%a+):(%d+)')", "key|123"),
        ("return ('  trim '):match('^%s*(.-)%s*$') .. '|'", "trim|"),
        ("return ('a1b22'):gsub('%d+', '<%0>')", "a<1>b<22>|2"),
        ("return ('hello world'):gsub('o', '0', 1)", "hell0 world|1"),
        ("return ('abc'):gsub('', '-')", "-a-b-c-|4"), ("return ('$x $y'):gsub('%$(%w+)', {x = 1})", "1 $y|2"),
        ("return ('ab'):gsub('.', function(c) return c .. c end)", "aabb|2"),
        ("return ('abc'):gsub('^a', 'x')", "xbc|1"),
        ("local s = '' for k, v in ('a=1, b=2'):gmatch('(%w+)=(%w+)') do s = s .. k .. v end return s", "a1b2"),
        ("return ('f(a(b)c)d'):match('%b()'), ('THE (quick) fox'):find('%f[%a]%a+%f[%A]')", "(a(b)c)|1|3"),
        (
            "return ('[x]'):match('[[](.)[]]'), ('a-z'):match('[a%-z]+'), ('x=x'):match('(.)=%1'), ('ab'):match('()b')",
            "x|a-z|x|2"
        ),
        ("return ('x^y'):match('[^^]'), ('5'):match('[%d]'), ('q'):match('[a-f]'), ('Q'):match('%u')", "x|5|nil|Q"),
        (
            #"return string.format('%5.2f|%d|%s|%q|%x|%5s|%-5s|%05d|%g|%%', 3.14159, 42, 'x', 'a"b', 255, 'a', 'b', 42, 0.1)"#,
            #" 3.14|42|x|"a\"b"|ff|    a|b    |00042|0.1|%"#
        ),
        ("return string.format('%.3s|%c|%i|%e', 'abcdef', 65, -3.9, 1000)", "abc|A|-3|1.000000e+03"),
    ]) func `has the functions of strings`(_ source: String, _ expected: String) {
        #expect(result(source) == expected)
    }

    @Test(arguments: [
        ("local t = {3, 1, 2} table.sort(t) return t", "{1,2,3}"),
        ("local t = {3, 1, 2} table.sort(t, function(a, b) return a > b end) return t", "{3,2,1}"),
        ("local t = {'b', 'a'} table.insert(t, 'c') table.insert(t, 1, 'z') return t", "{z,b,a,c}"),
        ("local t = {1, 2, 3} return table.remove(t), table.remove(t, 1), #t, table.remove({})", "3|1|1"),
        ("return table.concat({1, 2, 'x'}, ', '), table.concat({}), table.concat({1, 2, 3}, '', 2, 3)", "1, 2, x||23"),
        ("return table.maxn({1, [7] = 2}), table.getn({1, 2})", "7|2"),
        (
            "return math.floor(-1.5), math.ceil(1.2), math.max(1, 3, 2), math.min(4, 2), math.abs(-3), math.huge",
            "-2|2|3|2|3|inf"
        ),
        ("return math.fmod(-7, 3), math.sqrt(16), math.pow(2, 10), math.modf(-3.5)", "-1|4|1024|-3|-0.5"),
        ("local n = math.random(5) return n >= 1 and n <= 5, math.random() < 1", "true|true"),
    ]) func `has the functions of tables and numbers`(_ source: String, _ expected: String) {
        #expect(result(source) == expected)
    }

    @Test(
        arguments: [
            ("return ('a'):find('%')", "malformed pattern (ends with '%')"),
            ("return ('a'):find('[a')", "malformed pattern (missing ']')"),
            ("return ('a'):find('(a')", "unfinished capture"), ("return ('a'):find('(a))')", "invalid pattern capture"),
            ("return ('a'):find('%1')", "invalid capture index"), ("return ('a'):rep(1, 2):format('%y')", nil),
            ("return string.format('%y', 1)", "invalid option '%y' to 'format'"),
            ("return string.format('%123d', 1)", "invalid format (width or precision too long)"),
            ("return table.concat({{}})", "invalid value (table) at index 1 in table for 'concat'"),
            ("return string.char(256)", "bad argument #1 to 'char' (invalid value)"),
        ] as [(String, String?)]
    ) func `names what does not fit`(_ source: String, _ expected: String?) {
        #expect(result(source) == (expected.map { "error: user_script:1: \($0)" } ?? "a"))
    }
}
