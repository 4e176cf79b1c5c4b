import KVAccess
import KVFakeService
import KVService
import NIOCore
import Synchronization
import Testing

@testable import KVRedisCommands

/// A fake hasher that returns the password unchanged.
///
/// Password checks wait until the test calls `release`.
private final class HeldHasher: PasswordHashing {
    let jobs = Mutex<[@Sendable () -> Void]>([])
    func hash(_ password: [UInt8]) -> String? { String(decoding: password, as: UTF8.self) }
    func verify(_ password: [UInt8], against hash: String) -> Bool { self.hash(password) == hash }
    func release() {
        for job in jobs.withLock({ jobs in
            defer { jobs = [] }
            return jobs
        }) { job() }
    }
}

@Suite struct AuthenticationTests {
    private let hasher = HeldHasher()
    private let control = AccessControl(isDemanded: true)
    private let harness: RESPHarness

    init() throws {
        let (hasher, control) = (hasher, control)
        var state = AccessState()
        _ = state.apply(.bootstrap("root", hash: "rootroot", isRecovery: false))
        let grants = [AccessGrant(.all, prefix: Array("app".utf8)), AccessGrant(.read, prefix: Array("{app}r".utf8))]
        _ = state.apply(.addUser("app", isAdministrator: false, passwordHash: "appappapp", grants: grants))
        _ = state.apply(.addUser("default", isAdministrator: false, passwordHash: "somebody", grants: grants))
        control.update(state)
        let authenticator = Authenticator(
            control,
            hasher: hasher,
            key: [1],
            now: { 0 },
            pool: { job in hasher.jobs.withLock { $0.append(job) } }
        )
        harness = try RESPHarness(authenticator: authenticator)
    }

    @Test func `everybody calls functions with their own permissions, and only administrators change them`() throws {
        let library = "#!lua name=a\nredis.register_function('f', function(_, a) return redis.call('INCR', a[1]) end)"
        _ = try send("AUTH root rootroot")
        #expect(try harness.call("FUNCTION", "LOAD", library) == "$1\r\na\r\n")
        _ = try send("AUTH app appappapp")
        #expect(try harness.call("FCALL", "f", "0", "app:n") == ":1\r\n")
        #expect(try harness.call("FCALL", "f", "1", "app:n", "other").hasPrefix("-NOPERM "))
        #expect(try harness.call("FUNCTION", "LOAD", "REPLACE", library).hasPrefix("-NOPERM "))
        #expect(try harness.call("FUNCTION", "FLUSH").hasPrefix("-NOPERM "))
        // This user's keyless scripts get a low step limit, so that they cannot block a group for long.
        #expect(try harness.call("EVAL", "while true do end", "0").contains("limit of 2000000 steps"))
    }

    @Test(arguments: ["FUNCTION FLUSH", "FUNCTION FLUSH ASYNC"])
    func `only administrators may flush functions, even if there are none`(_ line: String) throws {
        _ = try send("AUTH app appappapp")
        #expect(try send(line) == "-NOPERM only administrators may change libraries\r\n")
        _ = try send("AUTH root rootroot")
        #expect(try send(line) == "+OK\r\n")
    }

    @Test func `a script finds out what its client may do`() throws {
        #expect(try send("AUTH app appappapp") == "+OK\r\n")
        let script =
            "local t = {} for i, k in ipairs(ARGV) do t[i] = redis.acl_check_cmd('DEL', k, k .. 2) and 1 or 0 end return t"
        #expect(try harness.call("EVAL", script, "0", "app:x", "{app}r", "other") == "*3\r\n:1\r\n:0\r\n:0\r\n")
        let admin = "return redis.acl_check_cmd('CONFIG', 'GET', '*')"
        #expect(try harness.call("EVAL", admin, "0") == "$-1\r\n")
    }

    @Test func `commands on collections need permission for each of their keys, also in scripts`() throws {
        #expect(try send("AUTH app appappapp") == "+OK\r\n")
        for line in ["SADD app{app} a", "SCARD {app}r", "SUNIONSTORE app{app} {app}r", "SORT_RO app{app} GET {app}r*"] {
            #expect(!(try send(line)).hasPrefix("-"), "\(line)")
        }
        let denied = [
            "SADD {app}r a", "SPOP {app}r", "SCARD other", "SUNION app{app} {app}secret", "SUNIONSTORE {app}r app{app}",
            "SORT app{app} STORE {app}r", "SORT_RO app{app} GET {app}*", "LMPOP 2 app{app} {app}r LEFT",
        ]
        for line in denied { #expect(try send(line).hasPrefix("-NOPERM "), "\(line)") }
        let script = "redis.call('SADD', KEYS[1], 'a') return redis.call('SCARD', ARGV[1])"
        #expect(try harness.call("EVAL", script, "1", "app{app}", "{app}r") == ":0\r\n")
        #expect(try harness.call("EVAL", script, "1", "app{app}", "{app}secret").hasPrefix("-NOPERM "))
    }

    private func send(_ line: String) throws -> String {
        let first = try harness.send(encode(line: line))
        hasher.release()
        return first + (try harness.received())
    }

    @Test func `a grant applies to the name in every database`() throws {
        _ = try send("AUTH root rootroot")
        _ = try harness.pipeline("SELECT 3", "SET other 1", "SET app1 1")
        _ = try send("AUTH app appappapp")
        #expect(try harness.pipeline("SET app2 1", "KEYS *", "MOVE app2 0") == "+OK *2 $4 app1 $4 app2 :1")
        for line in ["GET other", "MOVE other 0", "FLUSHDB", "MONITOR", "CLIENT PAUSE 1", "ACL LIST", "ACL LOG"] {
            #expect(try send(line).hasPrefix("-NOPERM "), "\(line)")
        }
    }

    @Test func `ACL shows users, their permissions and what they were denied`() throws {
        for line in ["AUTH app wrong", "AUTH app appappapp", "GET secret", "FLUSHALL"] { _ = try send(line) }
        #expect(try send("ACL WHOAMI") == "$3\r\napp\r\n")
        _ = try send("AUTH root rootroot")
        let (list, user) = (try send("ACL LIST"), try send("ACL GETUSER app"))
        #expect(list.contains("user app on ~app* %R~{app}r* ") && list.contains("user root on ~* &* +@all"))
        #expect(user.contains("+@all -@admin") && !(list + user).contains("appappapp"))
        let log = try harness.pipeline("ACL LOG")
        #expect(log.hasPrefix("*3 ") && !log.contains("secret"))
        for word in [" auth ", " key ", " flushall "] { #expect(log.contains(word)) }
        #expect(
            try harness.pipeline("ACL DRYRUN app SET app1 x", "ACL DRYRUN app GET {app}r", "DBSIZE") == "+OK +OK :0"
        )
        for line in ["SET {app}r x", "DEL app1 other", "CLIENT LIST", "FLUSHALL"] {
            #expect(try send("ACL DRYRUN app \(line)").contains("User app has no permissions"), "\(line)")
        }
    }

    @Test func `nothing but saying who one is is served before that`() throws {
        for line in ["GET app", "PING", "SCAN 0", "MULTI", "INFO", "CONFIG GET *", "DBSIZE", "FLUSHALL", "CLIENT LIST"]
        {
            #expect(try send(line) == "-NOAUTH Authentication required.\r\n", "\(line)")
        }
        #expect(try send("HELLO 3").hasPrefix("-NOAUTH HELLO must be called"))
        #expect(harness.service.counts.requests == 0)
    }

    @Test(arguments: ["AUTH app appappapp", "AUTH somebody", "HELLO 2 AUTH app appappapp SETNAME me"])
    func `a right password opens the connection`(line: String) throws {
        #expect(!(try send(line)).hasPrefix("-"))
        #expect(try send("SET app1 v") == "+OK\r\n")
    }

    @Test(arguments: ["AUTH app wrong", "AUTH nobody appappapp", "AUTH wrong", "HELLO 3 AUTH app wrong"])
    func `a wrong one does not, and does not say what is wrong`(line: String) throws {
        #expect(try send(line) == "-WRONGPASS invalid username-password pair or user is disabled.\r\n")
        #expect(try send("GET app1") == "-NOAUTH Authentication required.\r\n")
    }

    @Test func `commands behind AUTH wait until it is known who sends them`() throws {
        let burst = encode(line: "AUTH app appappapp") + encode(line: "SET app1 v") + encode(line: "GET app1")
        #expect(try harness.send(burst) == "")
        hasher.release()
        #expect(try harness.received() == "+OK\r\n+OK\r\n$1\r\nv\r\n")
    }

    @Test func `keys of others are refused by every way to them`() throws {
        _ = try send("AUTH app appappapp")
        let denied = "-NOPERM this user lacks permission for a key in the request\r\n"
        for line in [
            "GET other", "SET other v", "DEL other", "MGET app1 other", "MSET app1 v other v", "INCR other",
            "EXISTS other",
            "TTL other", "GETRANGE other 0 1", "APPEND other x", "SET {app}r v", "GETDEL {app}r",
            "RENAME app{app} {app}r",
        ] {
            #expect(try send(line) == denied, "\(line)")
        }
        #expect(harness.service.counts.requests == 0)
    }

    @Test func `a script cannot keep the permitted half of an MSET`() throws {
        _ = try send("AUTH app appappapp")
        #expect(try send("EVAL redis.pcall('MSET','app1',1,'other',1) 2 app1 app2") == "$-1\r\n")
        #expect(try send("EXISTS app1") == ":0\r\n")
    }

    @Test func `a transaction with one key of another is refused whole`() throws {
        _ = try send("AUTH app appappapp")
        _ = try send("MULTI")
        _ = try send("SET app{x} v")
        _ = try send("SET other{x} v")
        #expect(try send("EXEC").hasPrefix("-NOPERM"))
        #expect(try send("GET app{x}") == "$-1\r\n")
    }

    @Test func `listings show the keys that may be read`() throws {
        _ = try send("AUTH root rootroot")
        _ = try send("MSET app1 v app2 v other v zebra v")
        _ = try send("AUTH app appappapp")
        #expect(try send("KEYS *") == "*2\r\n$4\r\napp1\r\n$4\r\napp2\r\n")
        #expect(try send("SCAN 0 COUNT 100") == "*2\r\n$1\r\n0\r\n*2\r\n$4\r\napp1\r\n$4\r\napp2\r\n")
        #expect(try send("RANDOMKEY").contains("app"))
        #expect(try send("DBSIZE").hasPrefix("-NOPERM"))
    }

    @Test(arguments: ["FLUSHALL", "CONFIG GET *", "SLOWLOG GET", "CLIENT LIST", "CLIENT KILL ID 1"])
    func `administration is for administrators`(line: String) throws {
        _ = try send("AUTH app appappapp")
        #expect(try send(line).hasPrefix("-NOPERM"), "\(line)")
        _ = try send("AUTH root rootroot")
        #expect(!(try send(line)).hasPrefix("-NOPERM"), "\(line)")
    }

    @Test func `a right that is taken is gone for the next command`() throws {
        _ = try send("AUTH app appappapp")
        #expect(try send("SET app1 v") == "+OK\r\n")
        var state = control.current
        _ = state.apply(.revoke("app", prefixes: [Array("app".utf8)]))
        control.update(state)
        #expect(try send("SET app1 v").hasPrefix("-NOPERM"))
        _ = state.apply(.removeUser("app"))
        control.update(state)
        #expect(try send("SET app1 v").hasPrefix("-NOAUTH"))
    }

    @Test func `a session is its user's own, and for who may write`() throws {
        _ = try send("AUTH root rootroot")
        let number = try send("KV.SESSION OPEN").dropFirst().prefix { $0.isNumber }
        #expect(try send("KV.SESSION DO \(number) 1 1 SET app1 secret") == "+OK\r\n")
        #expect(try send("KV.SESSION KEEP \(number)") == ":1\r\n")
        _ = try send("AUTH app appappapp")
        #expect(try send("KV.SESSION KEEP \(number)") == ":0\r\n")
        #expect(try send("KV.SESSION DO \(number) 1 1 SET app1 mine GET").hasPrefix("-UNKNOWN"))
        #expect(try send("GET app1") == "$6\r\nsecret\r\n")
        let own = try send("KV.SESSION OPEN 60000 app1").filter(\.isNumber)
        #expect(try send("KV.SESSION DO \(own) 1 1 SET app1 mine") == "+OK\r\n")
        #expect(try send("KV.SESSION OPEN 60000 other").hasPrefix("-NOPERM"))
        var state = control.current
        _ = state.apply(.addUser("reader", isAdministrator: false, passwordHash: "readreader", grants: []))
        control.update(state)
        _ = try send("AUTH reader readreader")
        #expect(try send("KV.SESSION OPEN").hasPrefix("-NOPERM"))
    }

    @Test func `commands sent before RESET still run as the user`() throws {
        _ = try send("AUTH app appappapp")
        let burst =
            encode(line: "SET app1 v") + encode(line: "GET app1") + encode(line: "RESET") + encode(line: "GET app1")
        let answer = try harness.send(burst) + harness.received()
        #expect(answer == "+OK\r\n$1\r\nv\r\n+RESET\r\n-NOAUTH Authentication required.\r\n")
    }

    @Test func `RESET forgets who the client is`() throws {
        _ = try send("AUTH app appappapp")
        #expect(try send("RESET") == "+RESET\r\n")
        #expect(try send("GET app1").hasPrefix("-NOAUTH"))
    }

    @Test func `an unauthenticated client may not fill memory with a command that does not end`() throws {
        let begin = Array("*2\r\n$3\r\nGET\r\n$1000000\r\n".utf8)
        _ = try harness.send(begin)
        _ = try harness.send(Array(repeating: 0x61, count: 40 * 1024))
        let answer = try harness.send(Array(repeating: 0x61, count: 40 * 1024))
        #expect(answer.hasPrefix("-ERR Protocol error"))
        #expect(!harness.channel.isActive)
    }

    @Test func `a silent unauthenticated client is disconnected after ten seconds`() throws {
        harness.channel.embeddedEventLoop.advanceTime(by: .seconds(11))
        #expect(!harness.channel.isActive)
    }
}
