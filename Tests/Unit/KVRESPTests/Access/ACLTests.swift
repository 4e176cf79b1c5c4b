import KVAccess
import KVBase
import KVFakeService
import KVRequests
import KVService
import NIOEmbedded
import Testing

@testable import KVRESP
@testable import KVRedisCommands

/// ACL rules on a node that requires no login.
@Suite struct ACLTests {
    private struct NoHasher: PasswordHashing {
        func hash(_ password: [UInt8]) -> String? { nil }
        func verify(_ password: [UInt8], against hash: String) -> Bool { false }
    }

    private static let keyDenied = "-NOPERM No permissions to access a key"
    private static let channelDenied = "-NOPERM No permissions to access a channel"

    private let harness: RESPHarness
    private let admin: WordClient

    init() throws {
        let control = AccessControl()
        let authenticator = Authenticator(control, hasher: NoHasher(), key: [1], now: { 0 }, pool: { $0() })
        harness = try RESPHarness(authenticator: authenticator) { settings in
            // Use a constant clock. ACL LOG reads the time during a script, when the fake service's clock cannot be
            // read.
            settings.now = { 1 }
            settings.changeUsers = { command, completion in
                var state = control.current
                let count = state.users.count
                if case .refused(let error) = state.apply(command) { return completion(.failure(error)) }
                control.update(state)
                completion(.success(max(0, count - state.users.count)))
            }
        }
        admin = try WordClient(harness)
    }

    private func user(_ rules: String) throws -> WordClient {
        try #require(try admin.ask("ACL SETUSER u reset on >secret \(rules)") == "+OK")
        return try WordClient(harness, "AUTH u secret")
    }

    private func eval(_ script: String, _ rest: String..., on client: WordClient) throws -> String {
        try harness.send(encode(["EVAL", script] + rest), on: client.channel)
    }

    private func commandDenied(_ name: String) -> String {
        "-NOPERM User u has no permissions to run the '\(name)' command"
    }

    @Test(arguments: ["SET b", "MSET a 1 b", "MSETEX 2 a 1 b", "KV.SESSION DO 1 1 1 SET b", "APPEND a"])
    func `a long value is refused before it arrives`(start: String) throws {
        let client = try user("~a +@all -append")
        #expect(try harness.send(announceLongValue(after: start), on: client.channel).hasPrefix("-NOPERM "))
        #expect(try harness.send([UInt8](repeating: 0x61, count: 600_000), on: client.channel) == "")
        #expect(harness.service.uploadCount == 0)
    }

    @Test(arguments: [("-select", "-NOPERM"), ("+select", "+OK")])
    func `stored keys of other databases need the right to select`(rule: String, expected: String) throws {
        let client = try user("~* +@read +@write \(rule)")
        try #require(try client.ask("KV.STOREDKEYS") == "+OK")
        let key = try #require(Database(1)).stored("k".utf8)
        #expect(try harness.send(encode(["SET", "%", "v"], with: key), on: client.channel).hasPrefix(expected))
    }

    @Test func `a closed connection holds only the keys that its user may write`() throws {
        let client = try user("~a +@all")
        harness.service.hold()
        try client.ask("GET a;DBSIZE;SET b old;SET a old")
        try client.channel.fakeStream().endInput()
        harness.service.serveWithoutHolding()
        #expect(try admin.ask("SET b new;SET a new") == "+OK")
        harness.service.release()
        _ = try client.heard()
        #expect(try admin.heard() == "+OK")
    }

    @Test func `a closed connection without a login holds no keys`() throws {
        try #require(try admin.ask("ACL SETUSER default >word") == "+OK")
        let stranger = try WordClient(harness)
        let session = try stranger.connection.session
        // Unread replies keep its commands from being refused.
        (session.backlog.isWritable, session.backlog.unreadBytes) = (false, 1 << 30)
        defer { session.backlog = OutputBacklog() }
        try stranger.ask("SET a old;AUTH wrong;FLUSHALL;SET a old")
        try stranger.channel.fakeStream().endInput()
        try #require(session.reader.isPaused)
        #expect(try admin.ask("SET a new") == "+OK")
    }

    @Test func `the last rule that covers a command decides`() throws {
        let client = try user("~* +@read -@hash +hlen +client -client|id +config|get")
        #expect(try client.ask("GET a;HLEN h;CLIENT GETNAME") == "$-1 :0 $-1")
        #expect(try client.ask("CONFIG GET maxclients").hasPrefix("*2 maxclients"))
        for (line, name) in [
            ("SET a 1", "set"), ("HGET h f", "hget"), ("CLIENT ID", "client|id"), ("CONFIG SET a b", "config|set"),
            ("ACL SETUSER u +@all", "acl|setuser"), ("KV.SESSION DO 1 1 1 DEL a", "del"),
        ] {
            #expect(try client.ask(line) == commandDenied(name))
        }
        #expect(try client.ask("SET a").hasPrefix("-ERR wrong number"))
    }

    // Redis 8.8 gives the same answers.
    @Test(arguments: [
        ("GET r1", true), ("GET w1", false), ("SET w1 1", true), ("SET r1 1", false), ("SET w1 1 GET", false),
        ("APPEND w1 x", true), ("INCR w1", false), ("INCR b1", true), ("EXISTS w1", true), ("EXISTS x", false),
        ("LPUSH w1 a", true), ("LPOP w1", false), ("LMOVE b1 w1 LEFT LEFT", true), ("LMOVE w1 b1 LEFT LEFT", false),
        ("COPY r1 w1", true), ("COPY w1 b1", false), ("SUNIONSTORE w1 r1 b1", true), ("SUNIONSTORE b1 r1 w1", false),
        ("MSET w1 x b1 x", true), ("MSET w1 1 r1 1", false), ("GET b12", false), ("XGROUP DESTROY r1 g", false),
        ("MSETEX 2 w1 x b1 x", true), ("MSETEX 2 w1 x r1 x", false), ("HGETDEL w1 FIELDS 1 f", false),
        ("OBJECT ENCODING x", false), ("BLPOP w1 1", false), ("XREAD STREAMS r1 w1 0 0", false),
        ("SET w1 v IFEQ v", false), ("SET w1 v IFDNE 0", false), ("SET b1 v IFNE v", true), ("DELIFEQ w1 v", false),
        ("MSETEX 2 w1 v b1 v EX 9", true), ("MSETEX 2 w1 v r1 v", false), ("HGETDEL w1 FIELDS 1 f", false),
        ("BITFIELD r1 GET u8 0", true), ("BITFIELD r1 OVERFLOW SAT GET u8 0", true), ("BITFIELD w1 GET u8 0", false),
        ("BITFIELD r1 GET u8 0 SET u8 0 1", false), ("BITFIELD r1 incrby u8 0 1", false), ("SORT r1", true),
        ("GEORADIUS r1 0 0 1 km", true), ("GETEX r1 PERSIST", false), ("HGETEX r1 PERSIST FIELDS 1 f", false),
    ])
    func `key patterns apply to each key as the command uses it`(_ line: String, _ isAllowed: Bool) throws {
        let client = try user("+@all %R~r* %W~w* ~b?")
        #expect((try admin.ask("ACL DRYRUN u \(line)") == "+OK") == isAllowed)
        for database in [0, 3] {
            try client.ask("SELECT \(database)")
            let reply = try client.ask(line)
            #expect(isAllowed ? !reply.hasPrefix("-") : reply == Self.keyDenied, "\(reply)")
        }
    }

    @Test func `GETEX and HGETEX without options need only read permission`() throws {
        #expect(try user("+@all %R~r*").ask("GETEX r1;HGETEX r1 FIELDS 1 f") == "$-1 *1 $-1")
    }

    @Test func `one selector must allow the command and all its keys`() throws {
        let client = try user("+get +mget ~a* (+set +mget ~b*)")
        #expect(try client.ask("GET a;SET b 1;MGET b") == "$-1 +OK *1 1")
        for line in ["GET b", "SET a 1", "MGET a b"] { #expect(try client.ask(line) == Self.keyDenied) }
    }

    @Test func `SORT reads only through patterns whose every key is readable`() throws {
        let client = try user("+@all ~{t}list %R~{t}w:* ~{t}x:?")
        try admin.ask("RPUSH {t}list 1;SET {t}w:1 one")
        #expect(try client.ask("SORT {t}list GET {t}w:*") == "*1 one")
        for options in ["BY {t}*", "GET {t}x:*", "STORE {t}w:2"] {
            #expect(try client.ask("SORT {t}list \(options)") == Self.keyDenied)
        }
    }

    @Test func `listings leave out the keys that no pattern lets the user read`() throws {
        let client = try user("+@all ~*:ok %W~w*")
        try admin.ask("MSET a:ok 1 a:no 1 w 1")
        #expect(try client.ask("KEYS *;SCAN 0;RANDOMKEY") == "*1 a:ok *2 0 *1 a:ok a:ok")
        #expect(try eval("return redis.call('KEYS', '*')", "0", on: client) == "*1\r\n$4\r\na:ok\r\n")
        #expect(try eval("return redis.call('DBSIZE')", "0", on: client) == ":3\r\n")
    }

    @Test func `a transaction is refused whole, also if the rules change before EXEC`() throws {
        let client = try user("+@all ~a*")
        #expect(try client.ask("MULTI;SET a 1;SET b 1;EXEC").contains("\(Self.keyDenied) -EXECABORT"))
        try client.ask("MULTI;SET a 1;INCR a")
        try admin.ask("ACL SETUSER u -incr")
        #expect(try client.ask("EXEC").hasPrefix("-EXECABORT Transaction discarded because of: NOPERM"))
        #expect(try admin.ask("GET a") == "$-1")
    }

    // A collection makes the script run at the leader.
    @Test(arguments: ["", "redis.call('SADD', 'a:set', 1) "])
    func `a script runs under its user's rules`(_ start: String) throws {
        let client = try user("+@all -del ~a* %W~w &news")
        for call in ["'DEL', 'a'", "'GET', 'b'", "'GET', 'w'", "'PUBLISH', 'other', 1", "'PUBSUB', 'nope'"] {
            let reply = try eval(start + "return redis.call(\(call))", "0", on: client)
            #expect(reply.hasPrefix("-ERR ACL failure in script: "), "\(call): \(reply)")
        }
        #expect(try eval(start + "return redis.call('APPEND', 'w', 'x')", "0", on: client) == ":1\r\n")
        #expect(try eval(start + "return redis.acl_check_cmd('DEL', 'a')", "0", on: client) == "$-1\r\n")
        #expect(try eval("return 1", "1", "w", on: client) == Self.keyDenied + "\r\n")
        #expect(try admin.ask("ACL LOG").contains("reason command context lua object del username u"))
        let entry = try admin.ask("HELLO 3;ACL LOG 1")
        #expect(entry.contains("%10 count :1 reason ") && entry.contains(" age-seconds ,0.0 client-info "))
    }

    @Test func `a blocked command ends when its user loses the command`() throws {
        let client = try user("+@all ~q")
        harness.service.hold()
        #expect(try client.ask("SELECT 2;XREAD BLOCK 0 STREAMS q 0") == "+OK")
        try admin.ask("ACL SETUSER u -get")
        #expect(try client.connection.session.blocking.isBlocked)
        try admin.ask("ACL SETUSER u -@blocking")
        #expect(try client.heard() == "")
        harness.service.release()
        #expect(try client.heard() == commandDenied("xread"))
    }

    @Test func `channels are separate from keys`() throws {
        let client = try user("+@all ~key* &news.*")
        for line in ["PUBLISH key 1", "SUBSCRIBE news.a key", "PSUBSCRIBE news.a*", "SSUBSCRIBE x", "SPUBLISH x 1"] {
            #expect(try client.ask(line) == Self.channelDenied)
        }
        #expect(try client.ask("PUBLISH news.a 1;PSUBSCRIBE news.*") == ":0 *3 psubscribe news.* :1")
        try admin.ask("ACL SETUSER u resetkeys;PUBLISH news.a hello")
        #expect(try client.heard() == "*4 pmessage news.* news.a hello")
        try admin.ask("ACL SETUSER u resetchannels")
        _ = try? client.heard()
        #expect(!client.channel.isActive)
    }

    @Test func `any of several passwords logs in, until it is removed or the user is off`() throws {
        let client = try user(">second +ping")
        #expect(try client.ask("AUTH u second") == "+OK")
        try admin.ask("ACL SETUSER u <second")
        #expect(try client.ask("AUTH u second;PING").hasSuffix("user is disabled. +PONG"))
        try admin.ask("ACL SETUSER u off")
        #expect(try client.ask("PING").hasPrefix("-NOAUTH"))
        #expect(try client.ask("AUTH u secret").hasPrefix("-WRONGPASS"))
        try admin.ask("ACL SETUSER u on nopass")
        #expect(try client.ask("AUTH u anything;PING") == "+OK +PONG")
    }

    @Test func `a deleted user's connection must log in again`() throws {
        let client = try user("+ping")
        #expect(try admin.ask("ACL DELUSER u u nobody;ACL DELUSER u;ACL SAVE") == ":1 :0 +OK")
        #expect(try client.ask("GET a").hasPrefix("-NOAUTH"))
        #expect(try client.ask("AUTH default any;GET a") == "+OK $-1")
    }

    @Test func `the rules of default apply to clients that have not logged in`() throws {
        let other = try WordClient(harness)
        #expect(try admin.ask("ACL SETUSER root on >secret ~* &* +@all;ACL SETUSER default -flushall") == "+OK +OK")
        #expect(
            try other.ask("FLUSHALL;PING")
                == "-NOPERM User default has no permissions to run the 'flushall' command +PONG"
        )
        #expect(try admin.ask("ACL SETUSER default >word;ACL WHOAMI") == "+OK default")
        #expect(try other.ask("PING;AUTH word;PING") == "-NOAUTH Authentication required. +OK +PONG")
        #expect(try other.ask("ACL DELUSER root").hasPrefix("-ERR this would lock everyone out"))
    }

    @Test func `MONITOR needs its rule, and never shows passwords`() throws {
        let monitor = try user("+monitor")
        try monitor.ask("MONITOR")
        try admin.ask("ACL SETUSER v >hidden-word;ECHO seen")
        let heard = try monitor.heard()
        #expect(heard.contains("seen") && !heard.contains("hidden-word"))
        try admin.ask("ACL SETUSER u -monitor")
        _ = try? monitor.heard()
        #expect(!monitor.channel.isActive)
    }

    @Test func `a refused SETUSER changes nothing`() throws {
        let reply = try admin.ask("ACL SETUSER v on +nope")
        #expect(reply == "-ERR Error in ACL SETUSER modifier '+nope': Unknown command or category name in ACL")
        #expect(try admin.ask("MULTI;ACL SETUSER v on;EXEC").contains("-ERR users cannot be changed inside MULTI"))
        #expect(try admin.ask("ACL USERS") == "*1 default")
    }

    @Test func `every command that uses a key says how`() {
        for command in commandTable.commands where command.keys.first > 0 || command.keys.areMovable {
            #expect(!command.keys.uses.isEmpty, "\(command.name)")
        }
    }
}
