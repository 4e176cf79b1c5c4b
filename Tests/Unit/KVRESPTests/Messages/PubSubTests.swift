import KVBase
import KVFakeService
import KVRequests
import NIOCore
import NIOEmbedded
import Testing

@testable import KVRESP
@testable import KVRedisCommands

@Suite struct PubSubTests {
    private let harness: RESPHarness
    private let publisher: WordClient

    init() throws {
        harness = try RESPHarness { $0.pushBytesMax = 100_000 }
        publisher = try WordClient(harness)
    }

    @Test func `a message reaches the channel's subscribers and those of matching patterns`() throws {
        let (first, second) = (try WordClient(harness), try WordClient(harness, "HELLO 3"))
        #expect(try first.ask("SUBSCRIBE a b a") == "*3 subscribe a :1 *3 subscribe b :2 *3 subscribe a :2")
        #expect(try second.ask("PSUBSCRIBE a*; SSUBSCRIBE a") == ">3 psubscribe a* :1 >3 ssubscribe a :1")
        #expect(try publisher.ask("PUBLISH a 1; SPUBLISH a 2; PUBLISH c 3") == ":2 :1 :0")
        #expect(try first.heard() == "*3 message a 1")
        #expect(try second.heard() == ">4 pmessage a* a 1 >3 smessage a 2")
        #expect(try publisher.ask("PUBSUB CHANNELS; PUBSUB NUMSUB a c; PUBSUB NUMPAT") == "*2 a b *4 a :1 c :0 :1")
        #expect(try publisher.ask("CLIENT LIST TYPE pubsub").matches(of: /flags=P db=0 sub=2 psub=0 ssub=0/).count == 1)
        #expect(try publisher.ask("INFO").contains("pubsub_clients:2"))
    }

    @Test func `a burst that takes several slices reaches each subscriber once and in order`() throws {
        let clients = try (0..<10).map { _ in try WordClient(harness, "SUBSCRIBE a b") }
        let messages = (0..<600).map { "\($0 % 2 == 0 ? "a" : "b") \($0)" }
        try publisher.ask(messages.map { "PUBLISH \($0)" }.joined(separator: "; "))
        let expected = messages.map { "*3 message \($0)" }.joined(separator: " ")
        for client in clients { #expect(try client.heard() == expected) }
    }

    @Test func `a burst keeps its order over channels and patterns, in both versions of the protocol`() throws {
        let (old, new) = (try WordClient(harness, "SUBSCRIBE a"), try WordClient(harness, "HELLO 3", "SUBSCRIBE a"))
        try publisher.ask("PUBLISH a 1; PUBLISH a 2")
        #expect(try old.heard() == "*3 message a 1 *3 message a 2")
        #expect(try new.heard() == ">3 message a 1 >3 message a 2")
        try new.ask("PSUBSCRIBE *")
        try publisher.ask("PUBLISH b 3; PUBLISH a 4; PUBLISH a 5")
        #expect(
            try new.heard() == ">4 pmessage * b 3 >3 message a 4 >4 pmessage * a 4 >3 message a 5 >4 pmessage * a 5"
        )
    }

    @Test func `a RESP2 subscriber may only subscribe, ping and reset`() throws {
        let client = try WordClient(harness, "SUBSCRIBE a")
        #expect(try client.ask("GET k").hasPrefix("-ERR Can't execute 'get'"))
        #expect(try client.ask("PING x; RESET; PING") == "*2 pong x +RESET +PONG")
        #expect(try publisher.ask("PUBLISH a 1") == ":0")
    }

    @Test func `a message that was counted arrives before UNSUBSCRIBE is confirmed`() throws {
        let client = try WordClient(harness, "SUBSCRIBE a")
        #expect(try publisher.ask("PUBLISH a 1") == ":1")
        #expect(
            try client.ask("UNSUBSCRIBE; UNSUBSCRIBE") == "*3 message a 1 *3 unsubscribe a :0 *3 unsubscribe $-1 :0"
        )
    }

    @Test func `a closed connection has no subscriptions`() throws {
        let client = try WordClient(harness, "SUBSCRIBE a", "PSUBSCRIBE *")
        try client.channel.close().wait()
        #expect(try publisher.ask("PUBLISH a 1") == ":0")
        #expect(harness.hub.statistics.subscriptions.values.allSatisfy { $0 == 0 })
    }

    @Test func `SUBSCRIBE is confirmed only when a peer knows of it, and before its first message`() throws {
        let peer = harness.hub.attach(isPeer: true) {}
        let client = try WordClient(harness)
        #expect(try client.ask("SUBSCRIBE a") == "")
        try publisher.ask("PUBLISH a 1")
        #expect(try client.heard() == "")
        harness.hub.settle(peer, through: try #require(harness.hub.take(from: peer)).end)
        #expect(try client.heard() == "*3 subscribe a :1 *3 message a 1")
    }

    @Test func `PUBLISH waits for the connection's earlier writes`() throws {
        let client = try WordClient(harness, "SUBSCRIBE a")
        for commands in ["SET k v; PUBLISH a 1", "SET k v; MULTI; PUBLISH a 1; EXEC"] {
            harness.service.hold()
            try publisher.ask(commands)
            #expect(try client.heard() == "", "\(commands)")
            harness.service.release()
            #expect(try publisher.heard().hasSuffix(":1"), "\(commands)")
            #expect(try client.heard() == "*3 message a 1", "\(commands)")
        }
    }

    @Test func `a transaction cannot both subscribe and use keys`() throws {
        #expect(try publisher.ask("MULTI; SET k v; SUBSCRIBE a; EXEC").contains("-EXECABORT"))
        #expect(try publisher.ask("GET k; PUBSUB NUMSUB a") == "$-1 *2 a :0")
    }

    @Test func `an aborted transaction neither publishes nor subscribes`() throws {
        let client = try WordClient(harness, "SUBSCRIBE a")
        let aborted = try WordClient(harness, "WATCH k")
        try publisher.ask("SET k v")
        #expect(try aborted.ask("MULTI; PUBLISH a 1; SUBSCRIBE b; EXEC").hasSuffix("*-1"))
        #expect(try client.heard() == "")
        #expect(try publisher.ask("PUBSUB CHANNELS") == "*1 a")
    }

    @Test func `a script publishes, but cannot subscribe`() throws {
        let client = try WordClient(harness, "SUBSCRIBE a")
        #expect(try harness.call("EVAL", "return redis.call('PUBLISH', 'a', 'x')", "0") == ":1\r\n")
        #expect(try client.heard() == "*3 message a x")
        #expect(
            try harness.call("EVAL", "return redis.call('SUBSCRIBE', 'a')", "0").contains("not allowed from script")
        )
    }

    @Test func `a push waits for the end of a reply in parts`() throws {
        let client = try WordClient(harness, "HELLO 3", "SUBSCRIBE a")
        let elements = (0..<40).map { "element\($0)" }.joined(separator: " ")
        try client.ask("RPUSH list \(elements)")
        harness.service.answer(inPartsOf: 64)
        harness.service.hold()
        var heard = [try client.ask("LRANGE list 0 -1")]
        harness.service.release(keepHolding: true)
        heard.append(try client.heard())
        try #require(heard[1].hasPrefix("*40") && !heard[1].contains("element39"))
        try publisher.ask("PUBLISH a 1; PUBLISH a 2")
        heard.append(try client.heard())
        harness.service.release()
        heard.append(try client.heard())
        #expect(heard.filter { !$0.isEmpty }.joined(separator: " ") == "*40 \(elements) >3 message a 1 >3 message a 2")
    }

    @Test func `a subscriber that does not read is disconnected at the limit, and others go on`() throws {
        let (slow, quick) = (try WordClient(harness, "SUBSCRIBE a"), try WordClient(harness, "SUBSCRIBE a"))
        // A silent peer keeps SUBSCRIBE from completing, so messages queue up for the client as if its socket were
        // full.
        _ = harness.hub.attach(isPeer: true) {}
        try slow.ask("SUBSCRIBE b")
        let payload = String(repeating: "x", count: 30_000)
        for round in 1...5 {
            try publisher.ask("PUBLISH a \(payload)")
            #expect(try quick.heard().hasSuffix(payload))
            #expect(try slow.heard() == "")
            #expect(slow.channel.isActive == (round < 5))
        }
        #expect(try publisher.ask("PUBLISH a 1") == ":1")
    }

    @Test func `a subscriber is never idle`() throws {
        let limits = ClientTimeouts(RESPSettings(node: NodeID(1), softwareVersion: "") { 0 })
        let later = NIODeadline.now().uptimeNanoseconds + 2 * limits.idle
        #expect(try WordClient(harness, "SUBSCRIBE a").connection.exceededTimeout(limits, now: later) == nil)
        #expect(
            try WordClient(harness, "SUBSCRIBE a", "UNSUBSCRIBE").connection.exceededTimeout(limits, now: later)
                == "idle"
        )
    }

    @Test func `too many patterns are refused as a whole`() throws {
        let client = try WordClient(harness)
        let patterns = (0...harness.hub.limits.patternsMax).map { "p\($0)*" }
        #expect(
            try client.ask("PSUBSCRIBE \(patterns.joined(separator: " "))").hasPrefix("-ERR a node holds at most 10000")
        )
        #expect(try client.ask("PUBSUB NUMPAT") == ":0")
    }

    @Test func `notifications name the database and the key, and hide the cluster's own keys`() throws {
        let client = try WordClient(harness, "PSUBSCRIBE __key*")
        #expect(!harness.hub.wantsKeyEvents)
        #expect(try publisher.ask("CONFIG SET notify-keyspace-events EKl") == "+OK")
        harness.report(.lpush, "k", in: try #require(Database(3)))
        harness.report(.lpush, "secret", in: .system)
        harness.report(.del, "k")
        #expect(
            try client.heard() == "*4 pmessage __key* __keyspace@3__:k lpush *4 pmessage __key* __keyevent@3__:lpush k"
        )
        #expect(try publisher.ask("CONFIG GET notify-keyspace-events") == "*2 notify-keyspace-events lKE")
        #expect(try publisher.ask("CONFIG SET notify-keyspace-events Q").contains("Invalid event class"))
    }

    @Test func `channels follow the user's grants`() throws {
        let guarded = try GuardedHarness()
        let (root, app) = (try guarded.client("root"), try guarded.client("app"))
        for line in ["PUBLISH news 1", "SUBSCRIBE app other", "PSUBSCRIBE other*", "SUBSCRIBE __keyspace@0__:other"] {
            #expect(try app.ask(line).hasPrefix("-NOPERM"), "\(line)")
        }
        try guarded.client("root").ask("SUBSCRIBE news other")
        #expect(try app.ask("PUBLISH app 1; PUBSUB CHANNELS; PUBSUB NUMSUB other") == ":0 *1 news *2 other :0")
        try app.ask("PSUBSCRIBE *")
        try root.ask("PUBLISH other 1; PUBLISH news 2")
        #expect(try app.heard() == "*4 pmessage * news 2")
        guarded.harness.hub.setKeyspaceFlags(try #require(KeyspaceFlags(letters: "KEA")), now: 1)
        guarded.harness.report(.del, "other", "app")
        #expect(try app.heard() == "*4 pmessage * __keyspace@0__:app del *4 pmessage * __keyevent@0__:del app")
        guarded.harness.hub.setKeyspaceFlags(try #require(KeyspaceFlags(letters: "EA")), now: 2)
        guarded.harness.report(.del, "app", "other", "news")
        #expect(try app.heard() == "*4 pmessage * __keyevent@0__:del app *4 pmessage * __keyevent@0__:del news")
        guarded.removeApp()
        guarded.harness.report(.del, "app")
        #expect(try app.heard() == "")
        #expect(!app.channel.isActive)
    }
}
