import KVAccess
import KVBase
import KVRequests
import KVService
import Testing

/// A few commands with the categories that Redis gives them.
let sampleCatalog = CommandCatalog(
    [
        .init("get", categories: ["read", "string"]), .init("set", categories: ["write", "string"]),
        .init("del", categories: ["write", "keyspace"]), .init("scan", categories: ["read", "keyspace"]),
        .init("hset", categories: ["write", "hash"]), .init("select", categories: ["connection"]),
        .init("config", categories: []), .init("config|get", categories: ["admin"]),
        .init("kv.changes", categories: ["read"]), .init("kv.session", categories: [], isImplied: true),
    ],
    absent: ["debug"]
)

extension AccessState {
    /// Applies a line such as `app on >secret +get`.
    @discardableResult
    mutating func set(_ line: String, isLoginDemanded: Bool = false) throws -> Outcome {
        let words = line.split(separator: " ")
        let edit = try UserEdit.parse(String(words[0]), words: words.dropFirst().map { Array($0.utf8) }, sampleCatalog)
        return apply(.setUsers([edit], isLoginDemanded: isLoginDemanded))
    }

    func text(_ name: String) -> String? {
        users[name].map { String(decoding: $0.ruleText(withPasswords: true), as: UTF8.self) }
    }
}

extension AccessState.Outcome {
    fileprivate var refusal: String { if case .refused(let error) = self { error.message } else { "" } }
}

@Suite struct ACLRuleTests {
    private static let digestOfPassword = "5e884898da28047151d0e56f8dc6292773603d0d6aabbdd62a11ef721d1542d8"

    private func message(_ body: () throws -> Void) -> String {
        do { try body() } catch { return (error as? ServiceError)?.message ?? "" }
        return ""
    }

    // The expected lines follow ACL LIST of Redis 8.8.
    @Test(arguments: [
        ("", "off sanitize-payload resetchannels -@all"),
        ("ON >password >password", "on sanitize-payload #\(digestOfPassword) resetchannels -@all"),
        ("#\(digestOfPassword) <password nopass", "off nopass sanitize-payload resetchannels -@all"),
        ("~a %R~a %W~b %RW~c %R~d %W~d &x &x", "off sanitize-payload ~a %W~b ~c ~d resetchannels &x -@all"),
        ("+get +@read -GET +config|get +config", "off sanitize-payload resetchannels -@all +@read -get +config"),
        ("~a allkeys &b allchannels -get allcommands -debug alldbs", "off sanitize-payload ~* &* +@all -debug"),
        ("(+set) clearselectors (~y +get)", "off sanitize-payload resetchannels -@all (~y resetchannels -@all +get)"),
        ("on nopass ~a +get (+set) skip-sanitize-payload reset", "off sanitize-payload resetchannels -@all"),
    ])
    func `rules are shown as Redis shows them, and read back the same`(_ rules: String, _ shown: String) throws {
        var state = AccessState()
        #expect(try state.set("a \(rules)") == .applied)
        #expect(state.text("a") == shown)
        #expect(try state.set("a reset \(shown)") == .unchanged)
    }

    @Test(arguments: [
        ("foo", "Syntax error"), ("%~x", "Syntax error"), ("%X~x", "Syntax error"), ("(on)", "Syntax error"),
        ("+nope", "Unknown command"), ("+@nope", "Unknown command"), ("+config|nope", "Unknown command"),
        ("(+nope)", "Unknown command"), ("+", "Unknown command"), ("#abc", "exactly 64 characters"),
        ("(+get", "Unmatched parenthesis"), ("+select|0", "first argument"), ("db=1", "databases"),
        ("resetdbs", "databases"), (">kv1.secret", "like a token"), ("-select|0", "first argument"),
        ("-@dangerus", "Unknown command"),
        ("~" + String(repeating: "a", count: 1_025), "at most 1024 bytes"),
    ])
    func `a rule that is malformed or cannot be enforced is refused`(_ rule: String, _ reason: String) {
        var state = AccessState()
        #expect(message { try state.set("a on \(rule)") }.contains(reason))
    }

    @Test(arguments: ["<absent", "allkeys ~x", "allchannels &x", (0..<1_100).map { "~\($0)" }.joined(separator: " ")])
    func `a rule that does not fit the user undoes the whole command`(_ rules: String) throws {
        var state = AccessState()
        try state.set("a on +get")
        let before = state
        let refusal = try state.set("a +set \(rules)").refusal
        #expect(!refusal.isEmpty && !refusal.contains("absent") && state == before)
    }

    @Test(arguments: ["-hotkeys", "-config|newer", "-debug|sleep", "-json.set", "-@search", "-@array"])
    func `a rule that forbids what kv lacks is kept and reported`(_ rule: String) throws {
        var state = AccessState()
        #expect(try state.set("a +@all -del \(rule) (+get \(rule))") == .applied)
        #expect(sampleCatalog.unknownRules(of: try #require(state.users["a"])) == [rule, rule])
    }

    @Test func `only an unrestricted selector makes an administrator`() throws {
        var state = AccessState()
        for (rules, expected) in [
            ("~* &* +@all", true), ("~* +@all", false), ("~* &* +@all -del", false), ("%R~* &* +@all", false),
            ("(~* &* +@all)", true),
        ] {
            try state.set("a reset \(rules)")
            #expect(state.users["a"]?.isAdministrator == expected, "\(rules)")
        }
    }

    @Test func `the last administrator cannot be removed, turned off or restricted`() throws {
        var state = AccessState()
        try state.set("root on >password ~* &* +@all")
        try state.set("app on")
        #expect(state.apply(.enable(true)) == .applied)
        let before = state
        for rule in ["off", "-del", "resetpass", "nopass", "reset", "resetchannels"] {
            #expect(try state.set("root \(rule)").refusal.contains("lock everyone out"), "\(rule)")
        }
        #expect(state.apply(.removeUsers(["app", "root"])).refusal.contains("lock everyone out"))
        #expect(state == before)
    }

    @Test func `a password for default requires logins, and nopass ends that`() throws {
        var state = AccessState()
        #expect(try state.set("default on nopass ~* &* +@all") == .unchanged)
        #expect(try state.set("default off").refusal.contains("lock everyone out"))
        #expect(try state.set("default -del").refusal.contains("lock everyone out"))
        try state.set("default >password")
        #expect(state.requiresLogin && state.hasAdministrator)
        #expect(state.apply(.removeUser("default")).refusal.contains("cannot be removed"))
        try state.set("default nopass")
        #expect(!state.requiresLogin && state.users.isEmpty)
    }

    @Test func `default cannot open a cluster that requires logins`() throws {
        var state = AccessState()
        try state.set("root on >password ~* &* +@all")
        #expect(try state.set("default on nopass", isLoginDemanded: true).refusal.contains("requires logins"))
        try state.set("default on >password", isLoginDemanded: true)
        #expect(state.text("default")?.hasSuffix(" resetchannels -@all") == true)
        try state.set("default nopass")
        #expect(state.apply(.enable(true)).refusal.contains("accepts any password"))
    }

    @Test func `recovering default as an administrator keeps logins required`() throws {
        var state = AccessState()
        try state.set("root on >password ~* &* +@all")
        try state.set("default reset")
        _ = state.apply(.bootstrap("default", hash: "h", isRecovery: true))
        #expect(state.requiresLogin && state.text("default") == "on sanitize-payload ~* &* +@all")
    }

    @Test func `grants stay until a rule changes permissions, and then allow no more than before`() throws {
        var state = AccessState()
        let grants = [AccessGrant(.read, prefix: Array("a".utf8)), AccessGrant(.write, prefix: Array("a[".utf8))]
        _ = state.apply(.addUser("app", isAdministrator: false, passwordHash: "h", grants: grants))
        #expect(try state.set("app on") == .unchanged)
        try state.set("app >password")
        #expect(state.users["app"]?.grants == grants && state.users["app"]?.passwordHash == "h")
        try state.set("app -del")
        let text = try #require(state.text("app"))
        #expect(text.contains(#" %R~a* ~a\[* resetchannels &a\[* +@all -@admin -flushall -flushdb "#))
        #expect(text.hasSuffix(" -dbsize -del") && state.users["app"]?.grants == [])
    }

    @Test func `grants next to one for all keys are shown as rules that can be imported`() throws {
        var state = AccessState()
        let grants = [AccessGrant(.all, prefix: []), AccessGrant(.read, prefix: Array("x:".utf8))]
        _ = state.apply(.addUser("app", isAdministrator: false, passwordHash: "h", grants: grants))
        #expect(state.text("app")?.hasPrefix("on ~* &* +@all -@admin ") == true)
        try state.set("merged %R~* ~a %W~*")
        #expect(state.text("merged") == "off sanitize-payload ~* resetchannels -@all")
    }

    @Test func `grant, revoke and passwd change a user with rules`() throws {
        var state = AccessState()
        try state.set("app on >password ~old* +get")
        _ = state.apply(.grant("app", [AccessGrant(.read, prefix: Array("new".utf8))]))
        _ = state.apply(.revoke("app", prefixes: [Array("old".utf8)]))
        _ = state.apply(.setPassword("app", hash: "h"))
        #expect(state.text("app") == "on sanitize-payload %R~new* resetchannels -@all +get")
    }

    @Test func `rotating a password ends no login, but turning the user off does`() throws {
        var state = AccessState()
        try state.set("app on >one")
        let version = state.users["app"]?.credentialVersion
        try state.set("app >two <one")
        #expect(state.users["app"]?.credentialVersion == version)
        try state.set("app off")
        #expect(state.users["app"]?.credentialVersion != version)
    }

    // MARK: Files

    @Test func `a file is read as people save it, and replaces only its own users`() throws {
        var state = AccessState()
        try state.set("app on ~old +set")
        try state.set("other on")
        let file = "\u{feff}# users\r\n\r\n  user app on\t~new (+get ~x) \r\n\t# gone\r\nuser idle"
        let edits = try UserEdit.parse(file: Array(file.utf8), sampleCatalog)
        #expect(state.apply(.setUsers(edits, isLoginDemanded: false)) == .applied)
        #expect(state.text("app") == "on sanitize-payload ~new resetchannels -@all (~x resetchannels -@all +get)")
        #expect(Set(state.users.keys) == ["app", "idle", "other"])
    }

    @Test(arguments: [
        ("user a\n\nuser b +nope", "line 3: Error in ACL SETUSER modifier '+nope'"),
        ("user a\nuser a", "line 2: the user 'a' appears twice"), ("requirepass x", "line 1: expected 'user NAME"),
        ("user a%b", "line 1: a user name must"), ("# nothing", "the file has no line"),
    ])
    func `a bad file is refused with its line`(_ file: String, _ start: String) {
        #expect(message { _ = try UserEdit.parse(file: Array(file.utf8), sampleCatalog) }.hasPrefix(start))
    }

    // MARK: Format

    @Test func `users without rules keep the bytes of version 1`() throws {
        let old: [UInt8] = [1, 0, 1, 1, 1, 0x61, 0, 1, 0x68, 1, 1, 1, 0x70, 3, 0]
        var state = try old.withUnsafeBytes { try AccessState($0) }
        #expect(state.users["a"]?.grants == [AccessGrant(.all, prefix: [0x70])] && state.encoded == old)
        try state.set("b on")
        #expect(state.encoded.first == 2)
        _ = state.apply(.removeUsers(["b"]))
        #expect(state.encoded == [1, 0, 3] + old.dropFirst(3))
    }

    @Test func `rules survive encoding, without their passwords`() throws {
        let line = "on >secret-word %R~a?* &c +@read -get (~z +set)"
        let edit = try UserEdit.parse("a", text: Array(line.utf8), sampleCatalog)
        var state = AccessState()
        for command in [AccessCommand.setUsers([edit], isLoginDemanded: true), .removeUsers(["x", "y"])] {
            #expect(try command.encoded.withUnsafeBytes { try AccessCommand($0) } == command)
            #expect(!String(decoding: command.encoded, as: UTF8.self).contains("secret"))
            _ = state.apply(command)
        }
        #expect(edit.redacted == "a on >(hidden) %R~a?* &c +@read -get (~z +set)")
        let bytes = state.encoded
        #expect(try bytes.withUnsafeBytes { try AccessState($0) } == state)
        for count in bytes.indices {
            #expect(throws: (any Error).self) { try Array(bytes[..<count]).withUnsafeBytes { _ = try AccessState($0) } }
        }
    }
}
