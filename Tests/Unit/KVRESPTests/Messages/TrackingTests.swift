import KVBase
import KVFakeService
import KVRequests
import NIOCore
import NIOEmbedded
import Testing

@testable import KVRESP
@testable import KVRedisCommands

@Suite struct TrackingTests {
    private let harness: RESPHarness

    init() throws { harness = try RESPHarness { $0.trackedBytesMax = 2_000 } }

    private func tracking(_ options: String = "") throws -> WordClient {
        try WordClient(harness, "HELLO 3", "CLIENT TRACKING ON \(options)")
    }

    @Test func `a key that was read is invalidated once, by its name in any database`() throws {
        let client = try tracking()
        try client.ask("SELECT 2; MGET a b; SET c 1")
        harness.report(.set, "a", "a", "c", in: try #require(Database(2)))
        #expect(try client.heard() == ">2 invalidate *1 a")
        try client.ask("CLIENT TRACKING OFF")
        #expect(!harness.hub.wantsKeyEvents)
        #expect(try client.ask("INFO stats").contains("tracking_total_keys:0"))
    }

    @Test func `an invalidation does not overtake the value that it is about`() throws {
        let client = try tracking()
        harness.service.hold()
        try client.ask("GET a")
        harness.report(.set, "a")
        #expect(try client.heard() == "")
        harness.service.release()
        #expect(try client.heard() == "_ >2 invalidate *1 a")
    }

    @Test func `a redirected invalidation waits for the reply too, and a broken redirection is reported`() throws {
        let target = try WordClient(harness, "SUBSCRIBE __redis__:invalidate")
        let id = try target.connection.session.info.id
        let client = try tracking("REDIRECT \(id)")
        harness.service.hold()
        try client.ask("MGET a b")
        harness.report(.set, "a")
        #expect(try client.heard() + target.heard() == "")
        harness.service.release()
        #expect(try client.heard() == "*2 _ _")
        #expect(try target.heard() == "*3 message __redis__:invalidate *1 a")
        try target.channel.close().wait()
        harness.report(.set, "b")
        #expect(try client.heard() == ">2 tracking-redir-broken :\(id)")
    }

    @Test func `too many waiting redirections become one for all keys`() throws {
        let target = try WordClient(harness, "HELLO 3")
        let client = try tracking("BCAST REDIRECT \(try target.connection.session.info.id)")
        harness.service.hold()
        try client.ask("GET a")
        let connection = try client.connection
        let many = Array(repeating: Invalidation.keys([[1]]), count: InvalidationDelivery.waitingMax + 1)
        let tracker = try #require(connection.session.tracking.tracker)
        InvalidationDelivery(session: connection.session, tracker: tracker).send(many)
        harness.service.release()
        _ = try client.heard()
        #expect(try target.heard() == ">2 invalidate _")
    }

    @Test func `reads wait until the peers know that keys are tracked`() throws {
        let peer = harness.hub.attach(isPeer: true) {}
        let client = try WordClient(harness, "HELLO 3")
        #expect(try client.ask("CLIENT TRACKING ON; GET a") == "")
        #expect(harness.service.counts.requests == 0)
        harness.hub.settle(peer, through: try #require(harness.hub.take(from: peer)).end)
        #expect(try client.heard() == "+OK _")
    }

    @Test func `a flush and a lost peer invalidate everything, once`() throws {
        let client = try tracking()
        try client.ask("GET a")
        harness.report(.flush, "xx", "xx")
        #expect(try client.heard() == ">2 invalidate _")
        try client.ask("GET a")
        harness.hub.detach(harness.hub.attach(isPeer: true) {})
        #expect(try client.heard() == ">2 invalidate _")
    }

    @Test func `OPTIN covers the next command or transaction only`() throws {
        let client = try tracking("OPTIN")
        try client.ask("GET a; CLIENT CACHING YES; MULTI; PTTL b; GET b; EXEC; GET c")
        harness.report(.set, "a", "b", "c")
        #expect(try client.heard() == ">2 invalidate *1 b")
    }

    @Test func `a queued read is tracked from EXEC on`() throws {
        let client = try tracking()
        try client.ask("MULTI; GET a")
        harness.report(.set, "a")
        #expect(try client.ask("EXEC") == "*1 _")
        harness.report(.set, "a")
        #expect(try client.heard() == ">2 invalidate *1 a")
    }

    @Test func `BCAST sends the changed keys of each prefix together`() throws {
        let client = try tracking("BCAST PREFIX a PREFIX b")
        harness.report(.set, "b1", "a2", "c", "a1", "a1")
        #expect(try client.heard() == ">2 invalidate *2 a1 a2 >2 invalidate *1 b1")
        #expect(try client.ask("CLIENT TRACKING ON BCAST PREFIX ab").contains("overlaps"))
        let prefixes = (0..<TrackingOptions.prefixesMax).map { "PREFIX p\($0):" }.joined(separator: " ")
        #expect(try client.ask("CLIENT TRACKING ON BCAST \(prefixes)").contains("at most 128 prefixes"))
    }

    @Test func `NOLOOP skips the client's own write, but not another's`() throws {
        let (client, other) = (try tracking("NOLOOP"), try tracking("NOLOOP"))
        try client.ask("GET a")
        harness.report(.set, "a", by: client)
        #expect(try client.heard() == "")
        harness.report(.set, "a", by: other)
        #expect(try client.heard() == ">2 invalidate *1 a")
    }

    @Test func `the reply to a write brings its invalidation, although that waits for a later command`() throws {
        let client = try tracking()
        try client.ask("GET a")
        harness.service.hold()
        try client.ask("SET a 1; GET a")
        harness.report(.set, "a")
        #expect(try client.heard() == "")
        harness.service.release()
        harness.service.hold()
        #expect(try client.heard() == "+OK >2 invalidate *1 a")
        harness.service.release()
        #expect(try client.heard() == "1 >2 invalidate *1 a")
    }

    @Test func `keys beyond the limits are invalidated and forgotten`() throws {
        let client = try tracking()
        // Tracking each of these keys costs 147 bytes, so only 13 fit in the table.
        let keys = (10..<30).map { "k\($0)" }.joined(separator: " ")
        #expect(try client.ask("MGET \(keys)").matches(of: /invalidate/).count == 7)
        #expect(try client.ask("CONFIG SET tracking-table-max-keys 3").matches(of: /invalidate/).count == 10)
        #expect(try client.ask("INFO stats").contains("tracking_total_keys:3"))
    }

    @Test func `a user hears only of its own keys, and cannot redirect to another user`() throws {
        let guarded = try GuardedHarness()
        let (root, app) = (try guarded.client("root"), try guarded.client("app"))
        #expect(try app.ask("CLIENT TRACKING ON REDIRECT \(try root.connection.session.info.id)").hasPrefix("-ERR "))
        try app.ask("HELLO 3; CLIENT TRACKING ON BCAST")
        guarded.harness.report(.set, "other", "news")
        #expect(try app.heard() == ">2 invalidate *1 news")
    }
}
