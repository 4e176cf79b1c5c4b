import KVBase
import KVRequests
import NIOCore
import NIOEmbedded
import Synchronization
import Testing

@testable import KVRESP
@testable import KVRedisCommands

/// Runs a script with keys and arguments and returns the answer.
func eval(
    _ harness: RESPHarness,
    _ script: String,
    _ keys: [String] = [],
    _ arguments: String...
) throws -> String {
    try harness.send(encode(["EVAL", script, "\(keys.count)"] + keys + arguments))
}

/// Whether the last request to the service was a script for the leader.
private func ranAtLeader(_ harness: RESPHarness) -> Bool { harness.service.lastItems.first?.operation == .program }

/// Discards replies.
private final class Nobody: ReplySink {
    func complete(_ tag: UInt64, _ reply: borrowing Reply) {}
}

@Suite struct `scripts` {
    /// The expected replies come from redis-server 7.0.15.
    @Test(arguments: [
        ("return 1", ":1\r\n"), ("return 'x'", "$1\r\nx\r\n"), ("return", "$-1\r\n"), ("return false", "$-1\r\n"),
        ("return true", ":1\r\n"), ("return 3.9, 2", ":3\r\n"), ("return -1.9", ":-1\r\n"),
        ("return 1/0", ":-9223372036854775808\r\n"),
        ("return {1, 'a', nil, 2}", "*2\r\n:1\r\n$1\r\na\r\n"),
        ("return {1, {2, {}}}", "*2\r\n:1\r\n*2\r\n:2\r\n*0\r\n"),
        ("return {ok = 'fine'}", "+fine\r\n"), ("return {err = 'MY way'}", "-MY way\r\n"),
        ("return redis.status_reply('a\\0b')", "+a\r\n"),
        ("return redis.status_reply('a\\r\\nb')", "+a  b\r\n"), ("return redis.error_reply('oops')", "-ERR oops\r\n"),
        ("return redis.error_reply('MY oops')", "-MY oops\r\n"),
        ("return redis.sha1hex('')", "$40\r\nda39a3ee5e6b4b0d3255bfef95601890afd80709\r\n"),
        ("return redis.call('PING')", "+PONG\r\n"), ("return redis.call('echo', 5)", "$1\r\n5\r\n"),
        ("#!lua flags=no-writes\nreturn 1", ":1\r\n"),
        ("#!js\nreturn 1", "-ERR Unexpected engine in script shebang: js\r\n"),
        ("return #KEYS + #ARGV", ":0\r\n"), ("return redis.replicate_commands()", ":1\r\n"),
    ]) func `the return value of a script becomes a reply`(_ script: String, _ answer: String) throws {
        #expect(try eval(RESPHarness(), script) == answer)
    }

    /// The expected replies come from redis-server 8.8.0.
    @Test(arguments: [
        ("19.99", "19.99"), ("-0.1 - 0.2", "-0.30000000000000004"), ("1798378320 * 1e9", "1798378320000000000"),
        ("2^62", "4611686018427387904"), ("2^62 + 1024", "4611686018427389000"), ("1e19", "1e+19"),
        ("1e-5", "0.00001"), ("1e-7", "1e-7"), ("0.0001234", "1.234e-4"), ("5e-324", "5e-324"), ("-1/0", "-inf"),
    ]) func `a number reaches a command in its shortest form`(_ number: String, _ text: String) throws {
        #expect(try eval(RESPHarness(), "return redis.call('ECHO', \(number))") == "$\(text.count)\r\n\(text)\r\n")
    }

    /// The expected replies come from redis-server 8.8.0.
    @Test(arguments: [
        ("return {double=3.5}", "$3\r\n3.5\r\n", ",3.5\r\n"),
        ("return {double=1/3}", "$18\r\n0.3333333333333333\r\n", ",0.3333333333333333\r\n"),
        ("return {double=1/0}", "$3\r\ninf\r\n", ",inf\r\n"),
        ("return {1, {double=3}}", "*2\r\n:1\r\n$1\r\n3\r\n", "*2\r\n:1\r\n,3\r\n"),
        ("return {map={a=1}}", "*2\r\n$1\r\na\r\n:1\r\n", "%1\r\n$1\r\na\r\n:1\r\n"),
        ("return {map={}}", "*0\r\n", "%0\r\n"), ("return {map=1}", "*0\r\n", "*0\r\n"),
        ("return {set={a=true}}", "*1\r\n$1\r\na\r\n", "~1\r\n$1\r\na\r\n"),
        ("return {big_number='1\\r\\n2'}", "$4\r\n1  2\r\n", "(1  2\r\n"),
        ("return {verbatim_string={format='tx', string='hi'}}", "$2\r\nhi\r\n", "=6\r\ntx :hi\r\n"),
    ]) func `tables stand for the types of RESP3`(_ script: String, _ two: String, _ three: String) throws {
        let harness = try RESPHarness()
        #expect(try eval(harness, script) == two)
        _ = try harness.call("HELLO", "3")
        #expect(try eval(harness, script) == three)
    }

    @Test(arguments: [
        ("return redis.call('GET', KEYS[1])", "$2\r\n10\r\n"),
        ("return redis.call('INCRBY', KEYS[1], ARGV[1])", ":15\r\n"),
        ("redis.call('SET', KEYS[1], 'v', 'EX', 100) return redis.call('TTL', KEYS[1])", ":100\r\n"),
        ("return redis.call('SET', KEYS[1], 'v', 'NX')", "$-1\r\n"),
        ("return redis.call('SET', KEYS[1], 'v', 'GET')", "$2\r\n10\r\n"),
        ("return redis.call('SET', KEYS[1], 'v')", "+OK\r\n"),
        ("return type(redis.call('SET', KEYS[1], 'v').ok)", "$6\r\nstring\r\n"),
        ("return {redis.call('GET', KEYS[2]) == false, redis.call('EXISTS', KEYS[1], KEYS[2])}", "*2\r\n:1\r\n:1\r\n"),
        ("return redis.call('MGET', KEYS[1], KEYS[2])", "*2\r\n$2\r\n10\r\n$-1\r\n"),
        (
            "redis.call('MSET', KEYS[1], 1, KEYS[2], 2) return redis.call('MGET', unpack(KEYS))",
            "*2\r\n$1\r\n1\r\n$1\r\n2\r\n"
        ),
        (
            "return {redis.call('MSETNX', KEYS[1], 1, KEYS[2], 2), redis.call('MSETNX', KEYS[2], 2)}",
            "*2\r\n:0\r\n:1\r\n"
        ),
        ("redis.call('APPEND', KEYS[1], 'x') return redis.call('GETRANGE', KEYS[1], -2, -1)", "$2\r\n0x\r\n"),
        ("redis.call('SETRANGE', KEYS[2], 2, 'x') return redis.call('STRLEN', KEYS[2])", ":3\r\n"),
        ("redis.call('RENAME', KEYS[1], KEYS[2]) return redis.call('MGET', unpack(KEYS))", "*2\r\n$-1\r\n$2\r\n10\r\n"),
        ("return redis.call('INCRBYFLOAT', KEYS[1], 0.5)", "$4\r\n10.5\r\n"),
        ("return redis.call('GETDEL', KEYS[1])", "$2\r\n10\r\n"),
        ("return {redis.call('DEL', KEYS[1], KEYS[2]), redis.call('TYPE', KEYS[1])}", "*2\r\n:1\r\n+none\r\n"),
        ("return redis.call('PEXPIRE', KEYS[1], 5000) + redis.call('PTTL', KEYS[1])", ":5001\r\n"),
        ("return redis.call('PTTL', KEYS[1]) + redis.call('PTTL', KEYS[2])", ":-3\r\n"),
    ]) func `commands see what those before them did`(_ script: String, _ answer: String) throws {
        let harness = try RESPHarness()
        _ = try harness.call("SET", "{k}a", "10")
        #expect(try eval(harness, script, ["{k}a", "{k}b"], "5") == answer)
    }

    @Test(arguments: [
        ("return redis.call('incr', KEYS[1])", "ERR value is not an integer or out of range"),
        ("return redis.call('foo')", "ERR Unknown Redis command called from script"),
        ("return redis.call()", "ERR Please specify at least one argument for this redis lib call"),
        ("return redis.call('get')", "ERR Wrong number of args calling Redis command from script"),
        ("return redis.call('get', {})", "ERR Lua redis lib command arguments must be strings or integers"),
        (
            "return redis.call('multi')",
            "ERR This Redis command is not allowed from script: a script is already a transaction"
        ),
        (
            "return redis.call('flushall')",
            "ERR This Redis command is not allowed from script: FLUSHALL works on all keys; send it on its own"
        ),
        (
            "return redis.call('eval', 'return 1', 0)",
            "ERR This Redis command is not allowed from script: scripts cannot run or manage other scripts"
        ),
        (
            "return redis.call('config', 'get', '*')",
            "ERR This Redis command is not allowed from script: it works on the connection or the node"
        ),
        ("redis.setresp(4)", "ERR RESP version must be 2 or 3."),
        ("redis.acl_check_cmd('nope')", "ERR Invalid command passed to redis.acl_check_cmd()"),
        ("redis.call = 1", "ERR user_script:1: Attempt to modify a readonly table"),
        ("error('boom')", "ERR user_script:1: boom"), ("error({err='WRONG boom'})", "WRONG boom"),
        ("error(5)", "ERR user_script:1: 5"),
        ("return nope", "ERR user_script:1: Script attempted to access nonexistent global variable 'nope'"),
    ]) func `an error names the script`(_ script: String, _ line: String) throws {
        let harness = try RESPHarness()
        _ = try harness.call("SET", "s", "abc")
        let whole = "redis.call('SET', KEYS[1], 'abc') redis.call('APPEND', KEYS[1], '') " + script
        let digest = ScriptCache.digest(Array(whole.utf8))
        #expect(try eval(harness, whole, ["s"]) == "-\(line) script: \(digest), on @user_script:1.\r\n")
        #expect(try harness.call("GET", "s") == "$3\r\nabc\r\n")
        let caught = try eval(harness, "return redis.pcall('incr', KEYS[1])", ["s"])
        #expect(caught == "-ERR value is not an integer or out of range\r\n")
    }

    /// The expected replies come from redis-server 7.0.15.
    @Test(arguments: [
        ("#!lua\nreturn 1", ":1\r\n"), ("#!lua flags=\nreturn 1", ":1\r\n"),
        ("#!lua flags=no-writes flags=allow-oom\nreturn 1", ":1\r\n"),
        ("#!lua flags=no-cluster,allow-oom,allow-stale,allow-cross-slot-keys\nreturn 1", ":1\r\n"),
        ("#!lua flags=foo\nreturn 1", "-ERR Unexpected flag in script shebang: foo\r\n"),
        ("#!lua flags=no-writes,foo\nreturn 1", "-ERR Unexpected flag in script shebang: foo\r\n"),
        ("#!lua flags=no-writes, allow-oom\nreturn 1", "-ERR Unexpected flag in script shebang: \r\n"),
        ("#!lua name=x\nreturn 1", "-ERR Unknown lua shebang option: name=x\r\n"),
        ("#!lua", "-ERR Invalid script shebang\r\n"),
        ("#! lua\nreturn 1", "-ERR Unexpected engine in script shebang: #!\r\n"),
    ]) func `a first line says what there is to say, and nothing else`(_ script: String, _ answer: String) throws {
        #expect(try eval(RESPHarness(), script) == answer)
        #expect(try RESPHarness().call("SCRIPT", "LOAD", script).hasPrefix(answer.prefix(1) == ":" ? "$40" : answer))
    }

    @Test func `a script that is not for clusters does not run for clients of Redis Cluster`() throws {
        let harness = try RESPHarness { $0.role = .cluster }
        let answer = try eval(harness, "#!lua flags=no-cluster\nreturn 1")
        #expect(answer == "-ERR Can not run script on cluster, 'no-cluster' flag is set.\r\n")
    }

    @Test(arguments: [
        ("return redis.REDIS_VERSION_NUM", ":459776\r\n"), ("return redis.REPL_ALL + redis.REPL_SLAVE", ":5\r\n"),
        ("return _G.redis == redis", ":1\r\n"), ("return redis.breakpoint()", "$-1\r\n"),
        ("redis.setresp(3) return type(redis.call('get', KEYS[1]))", "$3\r\nnil\r\n"),
        ("redis.setresp(3) redis.setresp(2) return type(redis.call('get', KEYS[1]))", "$7\r\nboolean\r\n"),
        ("return {redis.acl_check_cmd('set', 'x', 'y'), redis.acl_check_cmd('get')}", "*2\r\n:1\r\n:1\r\n"),
        ("return redis.acl_check_cmd('migrate', 'a', 'b')", "$-1\r\n"),
        ("return redis.call('WAIT', 1, 0)", ":0\r\n"),
        ("return redis.error_reply(1)", "-ERR wrong number or type of arguments\r\n"),
    ]) func `redis has what scripts ask of it`(_ script: String, _ answer: String) throws {
        #expect(try eval(RESPHarness(), script, ["none"]) == answer)
    }

    /// A long script must not block the event loop, which also handles heartbeats.
    @Test func `a long script without keys moves to the leader`() throws {
        let harness = try RESPHarness()
        let script = "for i = 1, ARGV[1] do for j = 1, 1000 do end end return ARGV[1]"
        #expect(try eval(harness, script, [], "100") == "$3\r\n100\r\n")
        #expect(harness.service.counts.requests == 0)
        #expect(try eval(harness, script, [], "3000") == "$4\r\n3000\r\n")
        #expect(ranAtLeader(harness))
    }

    @Test func `commands after a script in one burst wait for it`() throws {
        let harness = try RESPHarness()
        let script = "redis.call('SET', KEYS[1], 'by script') return 1"
        let burst =
            encode(["SET", "a", "1"]) + encode(["EVAL", script, "1", "a"]) + encode(["GETSET", "a", "last"])
            + encode(["GET", "a"])
        #expect(try harness.send(burst) == "+OK\r\n:1\r\n$9\r\nby script\r\n$4\r\nlast\r\n")
    }

    @Test(arguments: ["INCR", "STRLEN"]) func `a script with keys costs one request`(command: String) throws {
        let harness = try RESPHarness()
        for count in 1...2 {
            #expect(try eval(harness, "return redis.call('\(command)', KEYS[1])", ["n"]).hasPrefix(":"))
            #expect(harness.service.counts.requests == count && ranAtLeader(harness))
        }
    }

    @Test func `a script that writes nothing may not write`() throws {
        let harness = try RESPHarness()
        let set = try harness.call("EVAL_RO", "return redis.call('SET', KEYS[1], 1)", "1", "a")
        #expect(set.hasPrefix("-ERR Write commands are not allowed from read-only scripts. script: "))
        #expect(try harness.call("EVAL_RO", "return redis.call('GET', KEYS[1])", "1", "a") == "$-1\r\n")
    }

    @Test func `a script whose first line says that it writes nothing may not, also by its digest`() throws {
        let harness = try RESPHarness()
        let script = "#!lua flags=allow-stale,no-writes\nreturn redis.call('SET', KEYS[1], 1)"
        let refusal = "-ERR Write commands are not allowed from read-only scripts. script: "
        #expect(try eval(harness, script, ["a"]).hasPrefix(refusal))
        let digest = try harness.call("SCRIPT", "LOAD", script).split(separator: "\r\n").last.map(String.init)
        #expect(try harness.call("EVALSHA", #require(digest), "1", "a").hasPrefix(refusal))
        #expect(try harness.call("GET", "a") == "$-1\r\n")
    }

    @Test func `an error that pcall catches is a text`() throws {
        let harness = try RESPHarness()
        _ = try harness.call("SET", "a", "abc")
        let script = "local ok, e = pcall(redis.call, 'INCR', KEYS[1]) return 'failed: ' .. e"
        #expect(try eval(harness, script, ["a"]).hasSuffix("failed: ERR value is not an integer or out of range\r\n"))
    }

    @Test func `scripts are known by their digests`() throws {
        let harness = try RESPHarness()
        let digest = "e0e1f9fabfc9d4800c877a703b823ac0578ff8db"
        let unknown = "-NOSCRIPT No matching script. Please use EVAL.\r\n"
        #expect(try harness.call("EVALSHA", digest, "0") == unknown)
        #expect(try harness.call("SCRIPT", "LOAD", "return 1") == "$40\r\n\(digest)\r\n")
        #expect(try harness.call("EVALSHA", digest.uppercased(), "0") == ":1\r\n")
        #expect(try harness.call("EVALSHA_RO", digest, "0") == ":1\r\n")
        #expect(try harness.call("SCRIPT", "EXISTS", digest, "abc") == "*2\r\n:1\r\n:0\r\n")
        #expect(try harness.call("SCRIPT", "FLUSH", "foo").hasPrefix("-ERR SCRIPT FLUSH only support"))
        #expect(try harness.call("SCRIPT", "FLUSH") == "+OK\r\n")
        #expect(try harness.call("EVALSHA", digest, "0") == unknown)
        #expect(
            try harness.call("SCRIPT", "LOAD", "return 1 +")
                == "-ERR Error compiling script (new function): user_script:1: unexpected symbol near '<eof>'\r\n"
        )
    }

    @Test(arguments: [
        ("-1", "-ERR Number of keys can't be negative\r\n"), ("a", "-ERR value is not an integer or out of range\r\n"),
        ("2", "-ERR Number of keys can't be greater than number of args\r\n"),
        ("9223372036854775807", "-ERR Number of keys can't be greater than number of args\r\n"),
    ]) func `the number of keys is what it can be`(_ count: String, _ answer: String) throws {
        #expect(try RESPHarness().call("EVAL", "return 1", count, "k") == answer)
        #expect(try RESPHarness().call("COMMAND", "GETKEYS", "EVAL", "return 1", count, "k") == answer)
    }

    @Test func `the keys of a script can be asked for`() throws {
        let harness = try RESPHarness()
        #expect(
            try harness.call("COMMAND", "GETKEYS", "EVAL", "return 1", "2", "a", "b", "c")
                == "*2\r\n$1\r\na\r\n$1\r\nb\r\n"
        )
        #expect(try harness.call("COMMAND", "INFO", "evalsha").contains("+movablekeys\r\n"))
    }

    @Test func `a script without end ends, and the connection goes on`() throws {
        let harness = try RESPHarness()
        #expect(try eval(harness, "while true do end").hasPrefix("-ERR the script exceeded the limit of "))
        let hoard = "local s = ('x'):rep(2 ^ 23) while true do redis.call('SET', KEYS[1], s) end"
        #expect(try eval(harness, hoard, ["a"]).hasPrefix("-ERR the script exceeded the limit of "))
        #expect(try harness.call("GET", "a") == "$-1\r\n")
    }

    @Test func `the newest scripts are kept`() throws {
        let cache = ScriptCache(scriptsMax: 2, bytesMax: 100)
        for source in ["return 1", "return 2", "return 3"] {
            let bytes = Array(source.utf8)
            _ = try cache.compile(bytes)
        }
        #expect(cache.find(ScriptCache.digest(Array("return 1".utf8))) == nil)
        #expect(cache.find(ScriptCache.digest(Array("return 3".utf8))) != nil)
        let long = Array("return '\(String(repeating: "x", count: 90))'".utf8)
        _ = try cache.compile(long)
        #expect(cache.find(ScriptCache.digest(Array("return 3".utf8))) == nil)
    }
}

/// Runs scripts copied verbatim from client libraries.
@Suite struct `scripts of libraries` {
    private static let release = """
        local token = redis.call('get', KEYS[1])
        if not token or token ~= ARGV[1] then
            return 0
        end
        redis.call('del', KEYS[1])
        return 1
        """
    private static let extend = """
        local token = redis.call('get', KEYS[1])
        if not token or token ~= ARGV[1] then
            return 0
        end
        local expiration = redis.call('pttl', KEYS[1])
        if not expiration then
            expiration = 0
        end
        if expiration < 0 then
            return 0
        end

        local newttl = ARGV[2]
        if ARGV[3] == "0" then
            newttl = ARGV[2] + expiration
        end
        redis.call('pexpire', KEYS[1], newttl)
        return 1
        """

    @Test func `a lock of redis-py is extended and released by who holds it`() throws {
        let harness = try RESPHarness()
        #expect(try harness.call("SET", "lock", "token", "NX", "PX", "10000") == "+OK\r\n")
        #expect(try eval(harness, Self.extend, ["lock"], "other", "5000", "0") == ":0\r\n")
        #expect(try eval(harness, Self.extend, ["lock"], "token", "5000", "0") == ":1\r\n")
        #expect(try harness.call("PTTL", "lock") == ":15000\r\n")
        #expect(try eval(harness, Self.release, ["lock"], "other") == ":0\r\n")
        #expect(try eval(harness, Self.release, ["lock"], "token") == ":1\r\n")
        #expect(try harness.call("EXISTS", "lock") == ":0\r\n")
    }

    @Test func `a limiter counts in a window`() throws {
        let harness = try RESPHarness()
        let script = """
            local current
            local amount = tonumber(ARGV[2])
            current = redis.call("incrby", KEYS[1], amount)

            if tonumber(current) == amount then
                redis.call("expire", KEYS[1], ARGV[1])
            end

            return current
            """
        #expect(try eval(harness, script, ["hits"], "60", "1") == ":1\r\n")
        #expect(try eval(harness, script, ["hits"], "60", "1") == ":2\r\n")
        #expect(try harness.call("TTL", "hits") == ":60\r\n")
    }
}
