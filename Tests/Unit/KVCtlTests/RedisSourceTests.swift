import KVBase
import KVClient
import KVRedisFormat
import Testing

@testable import kvctl

/// Finding the masters of a Redis source, and reading what they say.
struct RedisSourceTests {
    /// The view of node `myself`, in a cluster whose nodes a, b and c have these slots; r is a replica.
    private static func view(of myself: String, _ slots: [String], epoch: Int = 1) throws -> RedisClusterLayout {
        let masters = zip(["a", "b", "c"], slots).map { id, slots in
            "\(id) \(id).test:7000@17000 \(id == myself ? "myself," : "")master - 0 0 \(epoch) connected \(slots)\n"
        }
        return try #require(RedisClusterLayout(masters.joined() + "r r.test:7000@17000 slave a 0 0 1 connected\n"))
    }

    /// The layout if node a sees `slots`, and node b sees `second` or else the same.
    private static func layout(_ slots: [String], second: [String]? = nil, epoch: Int = 1) throws -> SourceLayout {
        let views = [try view(of: "a", slots), try view(of: "b", second ?? slots, epoch: epoch)]
        return SourceLayout(views[0], ownViews: views) { Endpoint(host: $0.address.host, port: $0.address.port) }
    }

    private static let halves = ["0-8191", "8192-16383", ""]

    @Test func `the masters are the nodes that own slots`() throws {
        let layout = try Self.layout(Self.halves)
        #expect(layout.masters.map(\.endpoint.description) == ["a.test:7000", "b.test:7000"] && layout.isAtRest)
        // The keys bar and foo are in the slots 5061 and 12182.
        #expect(["bar", "foo"].map { layout.owner(of: Array($0.utf8))?.id } == ["a", "b"])
        #expect(layout.slots(of: layout.masters[1]) == Array(8_192...16_383))
    }

    @Test func `an empty master counts as soon as keys migrate to it`() throws {
        let layout = try Self.layout(Self.halves, second: ["0-8191", "8192-16383 [9000->-c]", ""])
        #expect(layout.masters.map(\.id) == ["a", "b", "c"])
        #expect(layout.isAgreed && !layout.isAtRest && layout.owner(ofSlot: 9_000)?.id == "b")
        #expect(layout.slots(of: layout.masters[2]) == [9_000])
    }

    @Test func `masters disagree while one of them knows of a move`() throws {
        #expect(try !Self.layout(Self.halves, second: ["0-8191", "8193-16383", "8192"]).isAgreed)
    }

    @Test func `a slot that moved away and back changes the layout`() throws {
        #expect(try Self.layout(Self.halves) == Self.layout(Self.halves))
        #expect(try Self.layout(Self.halves) != Self.layout(Self.halves, epoch: 3))
    }

    @Test func `only slots that a known master took over count as moved`() throws {
        let (before, after) = (try Self.layout(Self.halves), try Self.layout(["2-8191", "0 8192-16383", "1"]))
        #expect(after.slotsMoved(since: before) == [0])
        #expect(before.slotsMoved(since: after) == [0, 1])
        #expect(before.slotsMoved(since: before).isEmpty)
    }

    @Test func `a node has an address and may have a name`() throws {
        let line = "a ::1:7000@17000,one.test,shard-id=5 myself,master - 0 0 4 connected 1 3-5 [2-<-b]"
        let node = try #require(RedisClusterLayout(line)).myself
        #expect(node.address.host == "::1" && node.address.port == 7_000 && node.hostname == "one.test")
        #expect(node.epoch == 4 && node.slots == [1...1, 3...5] && node.migrations.isEmpty)
    }

    @Test(arguments: ["", "a h:1@2 master - 0 0 1 connected", "a h:1@2 myself - 0 0 1 connected 5-16384", "a h myself"])
    func `a malformed view is refused`(text: String) { #expect(RedisClusterLayout(text) == nil) }

    @Test func `only ASK needs ASKING`() {
        #expect(
            ["MOVED", "ASK", "ERR"].map { Redirection(code: $0, message: "5 :7000")?.needsAsking } == [
                false, true, nil,
            ]
        )
    }

    @Test func `a sentinel's master is the named one or the only one`() throws {
        #expect(try SentinelLocator.choose(nil, from: ["a"]) == "a")
        #expect(try SentinelLocator.choose("b", from: ["a", "b"]) == "b")
        let unknown = #expect(throws: CtlFailure.self) { try SentinelLocator.choose("c", from: ["b", "a"]) }
        #expect(unknown?.exit == .notFound && unknown?.message.contains("monitors a, b") == true)
        let unchosen = #expect(throws: CtlFailure.self) { try SentinelLocator.choose(nil, from: ["a", "b"]) }
        #expect(unchosen?.exit == .usage)
    }

    @Test func `PSYNC starts over or continues`() {
        let replies = ["FULLRESYNC id 7", "CONTINUE id", "CONTINUE", "FULLRESYNC id -1"].map {
            SyncReply(Array($0.utf8))
        }
        #expect(replies == [.full(id: "id", offset: 7), .continues(id: "id"), .continues(id: nil), nil])
    }

    @Test func `INFO names the databases, and the commands that have run`() {
        let info = ServerInfo(
            "# Keyspace\r\ndb0:keys=1\r\ndb12:keys=2\r\ncmdstat_acl|log:calls=3,usec=1\r\ncmdstat_x:calls=0\r\n"
        )
        #expect(info.databases == [0, 12] && info.commandCalls == ["acl|log": 3])
    }

    @Test(arguments: [("__keyevent@3__:set", "a__:b"), ("__keyspace@3__:a__:b", "set")])
    func `both kinds of notification name a key`(channel: String, message: String) {
        let change = KeyspaceNotification(channel: Array(channel.utf8), message: Array(message.utf8))
        #expect(change?.database == 3 && change?.key == Array("a__:b".utf8))
    }

    @Test(arguments: [("__keyevent@3__:keymiss", "a"), ("__keyspace@3__:a", "keymiss"), ("news", "a")])
    func `a read of an absent key is not a change`(channel: String, message: String) {
        #expect(KeyspaceNotification(channel: Array(channel.utf8), message: Array(message.utf8)) == nil)
    }

    @Test func `notifications suffice only if they cover every type`() {
        let patterns = ["AE", "KA", "g$lshzxetdE", "xE", "A", ""].map { KeyspaceNotification.pattern(setting: $0) }
        #expect(patterns == ["__keyevent@*__:*", "__keyspace@*__:*", "__keyevent@*__:*", nil, nil, nil])
    }

    @Test func `a master that never lets the import catch up ends it`() throws {
        let master = SourceLayout(single: Endpoint(host: "a.test", port: 1)).masters[0]
        var attempts = CopyAttempts()
        for _ in 0..<5 { try attempts.begin(at: master) }
        attempts.noteCaughtUp()
        for _ in 0..<5 { try attempts.begin(at: master) }
        #expect(throws: CtlFailure.self) { try attempts.begin(at: master) }
    }
}
