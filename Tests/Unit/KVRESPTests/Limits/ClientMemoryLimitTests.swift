import NIOCore
import NIOEmbedded
import Testing

@testable import KVRedisCommands

struct ClientMemoryLimitTests {
    private let harness: RESPHarness

    init() throws {
        harness = try RESPHarness()
        #expect(try harness.call("CONFIG", "SET", "maxmemory-clients", "200k") == "+OK\r\n")
    }

    /// Connects a client that sends `count` bytes of a large command and never completes it.
    private func holder(of count: Int, after command: String = "PING") throws -> EmbeddedChannel {
        let channel = try WordClient(harness, command).channel
        _ = try harness.send(
            Array("*2\r\n$4\r\nECHO\r\n$999999\r\n".utf8) + Array(repeating: 0x78, count: count),
            on: channel
        )
        return channel
    }

    @Test func `the client that holds most is disconnected, not the one that passes the limit`() throws {
        let large = try holder(of: 150_000)
        #expect(large.isActive)
        let small = try holder(of: 60_000)
        large.embeddedEventLoop.run()
        #expect(!large.isActive && small.isActive)
    }

    @Test func `a client that has left no longer counts`() throws {
        try holder(of: 90_000).close().wait()
        #expect(try holder(of: 150_000).isActive)
    }

    @Test func `NO-EVICT exempts a client`() throws {
        #expect(try holder(of: 300_000, after: "CLIENT NO-EVICT ON").isActive)
    }

    @Test func `the limit is a size or a percentage`() throws {
        let client = try WordClient(harness)
        for value in ["101%", "-1", "%", "much"] {
            #expect(try client.ask("CONFIG SET maxmemory-clients \(value)").hasPrefix("-ERR CONFIG SET failed"))
        }
        #expect(try client.ask("CONFIG GET maxmemory-clients") == "*2 maxmemory-clients 200000")
        #expect(
            try client.ask("CONFIG SET maxmemory-clients 5%; CONFIG GET maxmemory-clients")
                == "+OK *2 maxmemory-clients 5%"
        )
    }
}
