import KVBase
import KVNode
import KVNodeCore
import KVSimulation
import KVTransport
import Testing

@testable import KVClusterSimulation

/// Checks tracking and CLIENT commands on a cluster whose keys `b`, `c` and `d` are in groups with different leaders.
@Suite struct TrackingClientTests {
    private static let nodes = [NodeID(1), NodeID(2), NodeID(3)]
    /// Each changes the key `c`, which is a string or else absent before.
    private static let writes = [
        "SET c 2 KEEPTTL", "PEXPIRE c 900000", "DEL c", "RENAME c {c}other", "RENAME c d", "MSET b 1 c 2 d 3",
        "MULTI; INCR c; EXEC", "MULTI; INCR c; INCR d; EXEC", "INCR {c}n; GET {c}n; APPEND c 1; GET {c}n",
        "EVAL redis.call('GET',KEYS[1])redis.call('PEXPIRE',KEYS[1],900000)redis.call('GET',KEYS[1]) 1 c",
        "EVAL redis.call('INCR',KEYS[1])redis.call('INCR',ARGV[1]) 1 d c",
    ]

    private let redis: ScriptedRedis

    init() throws {
        redis = try ScriptedRedis(isDivided: true)
        for number in [2, 3] { try redis.placed.lead(GroupID(UInt32(number)), at: NodeID(UInt64(number))) }
        redis.shareClients()
        try redis.placed.run(for: .milliseconds(600))
    }

    private func cache(_ key: String, at client: WordConnection, after setup: String) throws {
        try redis.ask(setup.split(separator: ";").map(String.init), at: Self.nodes[0])
        _ = try client.heard()
        #expect(try client.ask("EXISTS \(key)") == ":1")
    }

    // MARK: Own writes

    @Test(arguments: nodes) func `a write is not answered before its invalidation`(node: NodeID) throws {
        let client = try WordConnection(redis, at: node, "CLIENT TRACKING ON")
        for write in Self.writes + ["FLUSHALL"] {
            try cache("c", at: client, after: "SET c 1")
            let seen = try client.ask("\(write); ECHO end") { $0.contains("end") }
            #expect(seen.contains(write == "FLUSHALL" ? "invalidate _" : "invalidate *1 c"), "\(write): \(seen)")
        }
    }

    @Test(arguments: ["SET c 2", "MSET c 2 d 2", "BLMOVE {c}list c LEFT LEFT 0"])
    func `the answer waits while the invalidation is delayed`(write: String) throws {
        let client = try WordConnection(redis, at: NodeID(3), "CLIENT TRACKING ON")
        try cache("c", at: client, after: "RPUSH c 1;RPUSH {c}list 2")
        redis.placed.hold { held in
            guard case .call(let call) = held.message else { return false }
            return held.from == NodeID(2) && call.topic == PeerTopic.messages.rawValue
        }
        client.post(write)
        #expect(try client.heard() == "")
        redis.placed.release()
        #expect(try client.heard().contains("invalidate *1 c"))
    }

    @Test func `a write that changes nothing invalidates nothing`() throws {
        let client = try WordConnection(redis, at: NodeID(1), "CLIENT TRACKING ON")
        try cache("c", at: client, after: "SET c 1")
        #expect(try client.ask("SETNX c 2") + client.heard() == ":0")
    }

    // MARK: NOLOOP

    @Test(arguments: nodes, ["", "BCAST"]) func `NOLOOP skips every kind of own write, and no other`(
        node: NodeID,
        mode: String
    ) throws {
        let client = try WordConnection(redis, at: node, "CLIENT TRACKING ON NOLOOP \(mode)")
        let cases = Self.writes.map { ("SET c 1", $0) } + [("DEL c;RPUSH c 1", "BLPOP c 0"), ("SADD c 1", "SPOP c")]
        for (setup, write) in cases {
            try cache("c", at: client, after: setup)
            client.post(write)
            let seen = try client.heard()
            #expect(!seen.isEmpty && !seen.contains("invalidate") && !seen.contains("-"), "\(write): \(seen)")
        }
        try redis.ask(["SET c 5"], at: node)
        #expect(try client.heard() == ">2 invalidate *1 c")
    }

    /// All three clients' writes reach the leader together, and the second of them changes nothing.
    @Test(arguments: ["%", "MULTI; %; INCR {c}n; EXEC", "MULTI; %; INCR d; EXEC"], ["SETNX c 1", "INCR c"])
    func `NOLOOP tells the writers of one commit apart`(form: String, other: String) throws {
        let client = try WordConnection(redis, at: NodeID(3), "CLIENT TRACKING ON NOLOOP")
        let others = [try WordConnection(redis, at: NodeID(3)), try WordConnection(redis, at: NodeID(3))]
        try cache("c", at: client, after: "SET c 1")
        for (writer, write) in zip(others + [client], ["INCR {c}first", other, "INCR c"]) {
            writer.post(form.replacing("%", with: write))
        }
        #expect(try client.heard().contains("invalidate *1 c") == (other == "INCR c"))
    }

    @Test func `NOLOOP reports the expiry of the client's own key`() throws {
        let client = try WordConnection(redis, at: NodeID(1), "CLIENT TRACKING ON NOLOOP", "SET c 1 PX 500", "GET c")
        #expect(try client.ask("") == ">2 invalidate *1 c")
    }

    // MARK: CLIENT commands

    @Test func `LIST, UNBLOCK and KILL reach the clients of other nodes`() throws {
        let clients = try Self.nodes.map { try WordConnection(redis, at: $0) }
        let (admin, blocked, last) = (clients[0], clients[1], clients[2])
        let list = try admin.ask("CLIENT LIST")
        for client in clients { #expect(list.matches(of: try Regex("id=\(client.id) ")).count == 1) }
        #expect(try admin.ask("CLIENT LIST ID \(last.id)").matches(of: /id=[0-9]+ addr/).count == 1)

        #expect(try admin.ask("CLIENT UNBLOCK \(blocked.id)") == ":0")
        blocked.post("BLPOP none 0")
        #expect(try blocked.heard() == "")
        #expect(try admin.ask("CLIENT UNBLOCK \(blocked.id) ERROR") == ":1")
        #expect(try blocked.heard().hasPrefix("-UNBLOCKED"))

        #expect(try admin.ask("CLIENT KILL ID \(last.id)") == ":1")
        #expect(try blocked.heard() == "" && blocked.isOpen && !last.isOpen)
        // `ScriptedRedis` has a connection to each node, and one of those nodes is down.
        redis.placed.crash(NodeID(3))
        try redis.placed.run(for: .seconds(2))
        #expect(try admin.ask("CLIENT KILL TYPE normal") == ":3")
        #expect(try admin.heard() == "" && admin.isOpen && !blocked.isOpen)
    }

    @Test func `a pause holds the writes of all nodes`() throws {
        let (admin, writer) = (try WordConnection(redis, at: NodeID(1)), try WordConnection(redis, at: NodeID(2)))
        #expect(try admin.ask("CLIENT PAUSE 60000 WRITE") == "+OK")
        writer.post("SET c 1")
        #expect(try writer.heard() == "")
        #expect(try admin.ask("CLIENT UNPAUSE") == "+OK")
        #expect(try writer.heard() == "+OK")
    }

    @Test func `a transaction refuses a command that needs other nodes`() throws {
        let (admin, other) = (try WordConnection(redis, at: NodeID(1)), try WordConnection(redis, at: NodeID(1)))
        admin.post("MULTI; CLIENT KILL TYPE normal; EXEC")
        #expect(try admin.heard().contains("not allowed inside MULTI") && other.isOpen)
    }

    @Test func `invalidations are redirected to another node, until their target has left`() throws {
        let target = try WordConnection(redis, at: NodeID(3))
        let client = try WordConnection(redis, at: NodeID(1), "CLIENT TRACKING ON REDIRECT \(target.id)", "MGET c d")
        try redis.ask(["SET c 1"], at: NodeID(2))
        #expect(try target.heard() == ">2 invalidate *1 c")
        _ = try target.ask("QUIT")
        _ = try target.heard()
        try redis.ask(["SET d 1"], at: NodeID(2))
        #expect(try client.heard() == ">2 tracking-redir-broken :\(target.id)")
        #expect(try client.ask("CLIENT TRACKING ON REDIRECT \(target.id)").hasSuffix("does not exist"))
    }

    @Test func `a client is disconnected if its redirected invalidation may be lost`() throws {
        let target = try WordConnection(redis, at: NodeID(3))
        let client = try WordConnection(redis, at: NodeID(1), "CLIENT TRACKING ON REDIRECT \(target.id)", "GET c")
        redis.placed.crash(NodeID(3))
        try redis.placed.run(for: .seconds(8))
        #expect(!client.isOpen)
    }
}
