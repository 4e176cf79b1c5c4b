import KVBase
import Testing

@testable import KVClient

struct LeaderCacheTests {
    private let slot = Slot(rawValue: 12_000)

    /// The reply of `node` to `KV.LEADERS`, in which two nodes each lead half of the slots.
    private func reply(of node: String, _ low: String, _ high: String) -> RESPValue {
        let rows = [(0, 8_191, low), (8_192, 16_383, high)].map { first, last, leader in
            RESPValue.array([.integer(Int64(first)), .integer(Int64(last)), .bulk(bytes(leader))])
        }
        return .array([.bulk(bytes(node)), .array(rows)])
    }

    @Test func `a request goes to the endpoint that says it is the slot's leader`() {
        let cache = LeaderCache(endpoints: 3, isUsed: true)
        #expect(cache.endpoint(for: slot) == nil)
        cache.learned(0, reply(of: "n1", "n1", "n3"))
        cache.learned(2, reply(of: "n3", "n1", "n3"))
        #expect(cache.endpoint(for: slot) == 2)
        #expect(cache.endpoint(for: Slot(rawValue: 0)) == 0)
        cache.learned(0, reply(of: "n1", "n1", "n1"))
        #expect(cache.endpoint(for: slot) == 0)
    }

    @Test func `an endpoint that failed is left aside until it answers or time has passed`() {
        let cache = LeaderCache(endpoints: 2, isUsed: true)
        let now = ContinuousClock.now
        cache.learned(1, reply(of: "n2", "n2", "n2"))
        cache.failed(1, now: now)
        #expect(cache.endpoint(for: slot, now: now + .seconds(1)) == nil)
        #expect(cache.endpoint(for: slot, now: now + LeaderCache.lifetime) == 1)
        cache.failed(1, now: now)
        cache.learned(1, .array([.bulk(bytes("n2")), .array([])]))
        #expect(cache.endpoint(for: slot, now: now) == 1)
    }

    @Test func `while the leader is none of the known endpoints, one request in eight looks for it`() {
        let cache = LeaderCache(endpoints: 2, isUsed: true)
        cache.learned(0, reply(of: "n1", "n2", "n2"))
        let tried = (0..<16).map { _ in cache.endpoint(for: slot) }
        #expect(tried.count { $0 == 1 } == 2)
        #expect(tried.allSatisfy { $0 == nil || $0 == 1 })
    }

    @Test func `the cache refreshes once per lifetime, per new endpoint, and after a failure`() {
        let cache = LeaderCache(endpoints: 2, isUsed: true)
        let now = ContinuousClock.now
        #expect(cache.shouldAsk(0, now: now))
        #expect(!cache.shouldAsk(0, now: now))
        #expect(cache.shouldAsk(1, now: now))
        cache.learned(0, reply(of: "n1", "n1", "n1"))
        #expect(!cache.shouldAsk(0, now: now + .seconds(1)))
        #expect(cache.shouldAsk(0, now: now + LeaderCache.lifetime))
        cache.failed(1, now: now)
        // Refreshes are rate-limited, however many requests fail.
        #expect(!cache.shouldAsk(0, now: now + LeaderCache.lifetime))
        #expect(cache.shouldAsk(0, now: now + LeaderCache.lifetime + LeaderCache.questionInterval))
        #expect(!cache.shouldAsk(0, now: now + LeaderCache.lifetime + LeaderCache.questionInterval))
    }

    @Test(arguments: [
        RESPValue.null, .array([]), .array([.integer(1)]),
        .array([.bulk(bytes("n1")), .array([.array([.integer(0), .integer(99_999), .bulk(bytes("n2"))])])]),
        .error(code: "ERR", message: "no"),
    ])
    func `an answer that makes no sense changes nothing`(_ answer: RESPValue) {
        let cache = LeaderCache(endpoints: 2, isUsed: true)
        cache.learned(0, reply(of: "n1", "n1", "n1"))
        cache.learned(0, answer)
        #expect(cache.endpoint(for: slot) == 0)
    }

    @Test func `an endpoint that gave no id is asked again later, because it may have been upgraded`() {
        let cache = LeaderCache(endpoints: 2, isUsed: true)
        let now = ContinuousClock.now
        cache.learned(0, reply(of: "n1", "n2", "n2"))
        #expect(cache.shouldAsk(1, now: now))
        cache.learned(1, .error(code: "ERR", message: "unknown command 'KV.LEADERS'"))
        #expect((0..<8).allSatisfy { _ in cache.endpoint(for: slot, now: now) == nil })
        #expect((0..<8).contains { _ in cache.endpoint(for: slot, now: now + LeaderCache.lifetime) == 1 })
        #expect(cache.shouldAsk(1, now: now + LeaderCache.lifetime))
    }

    @Test func `with one endpoint, or if it is switched off, nothing is asked`() {
        for cache in [LeaderCache(endpoints: 1, isUsed: true), LeaderCache(endpoints: 3, isUsed: false)] {
            #expect(!cache.shouldAsk(0))
            #expect(cache.endpoint(for: slot) == nil)
        }
    }

    @Test func `a client learns the leader from one node and sends the next requests there`() async throws {
        let ranges = "*1\r\n*3\r\n:0\r\n:16383\r\n$2\r\nn2\r\n"
        let script = { (name: String) -> FakeServer.Script in
            { words, _ in
                switch words {
                case ["KV.LEADERS"]: .reply("*2\r\n$2\r\n\(name)\r\n" + ranges)
                default: .reply("$1\r\nv\r\n")
                }
            }
        }
        let first = try await FakeServer.start(script("n1"))
        let second = try await FakeServer.start(script("n2"))
        let endpoints = [first.endpoint, second.endpoint]
        let client = KVClient(.init(endpoints: endpoints, requestTimeout: .seconds(600), connectTimeout: .seconds(300)))
        let start = ContinuousClock.now
        // The question precedes a connection's first request, so the cache is filled when that request returns.
        for _ in 0..<40 { _ = try await client.get("a") }
        #expect(second.requests.count { $0 == ["GET", "a"] } >= 30)
        // On a busy machine the cache may expire.
        let refreshes = Int(start.duration(to: .now) / LeaderCache.lifetime)
        let questions = first.requests.count { $0[0] == "KV.LEADERS" }
        #expect(questions >= 1 && questions <= 1 + refreshes)
        await client.shutdown()
        try await first.stop()
        try await second.stop()
    }
}
