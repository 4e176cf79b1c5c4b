import NIOCore
import NIOEmbedded
import NIOHTTP1
import Testing

@testable import KVHTTP

/// The tests use timeouts of 10 s between requests, 8 s before the first request, and 4 s during a request.
///
/// Flushing the channel simulates the client reading.
@Suite struct IdleConnectionTests {
    private func connection() throws -> EmbeddedChannel { try handled().channel }

    private func handled() throws -> (channel: EmbeddedChannel, handler: IdleConnection) {
        let channel = EmbeddedChannel()
        var settings = HTTPSettings()
        settings.idleTimeout = .seconds(10)
        settings.silenceTimeout = .seconds(8)
        settings.requestTimeout = .seconds(4)
        let handler = IdleConnection(settings)
        try channel.pipeline.syncOperations.addHandler(handler)
        try channel.connect(to: SocketAddress(ipAddress: "127.0.0.1", port: 1)).wait()
        return (channel, handler)
    }

    private func ask(_ channel: EmbeddedChannel) {
        let head = HTTPRequestHead(version: .http1_1, method: .GET, uri: "/")
        channel.pipeline.fireChannelRead(HTTPServerRequestPart.head(head))
        channel.pipeline.fireChannelRead(HTTPServerRequestPart.end(nil))
    }

    private func answer(_ channel: EmbeddedChannel) {
        channel.write(HTTPServerResponsePart.head(HTTPResponseHead(version: .http1_1, status: .ok)), promise: nil)
        channel.write(HTTPServerResponsePart.end(nil), promise: nil)
    }

    /// Advances time until the connection closes, and returns the elapsed seconds.
    private func life(of channel: EmbeddedChannel) -> Int {
        for second in 0..<100 {
            guard channel.isActive else { return second }
            channel.embeddedEventLoop.advanceTime(by: .seconds(1))
        }
        return 100
    }

    @Test func `a new connection on which nothing comes is closed`() throws {
        #expect(life(of: try connection()) == 8)
    }

    @Test func `a connection may be idle for longer than a request that has begun may pause`() throws {
        let idle = try connection()
        ask(idle)
        answer(idle)
        idle.flush()
        #expect(life(of: idle) == 10)

        let (withinHead, handler) = try handled()
        ask(withinHead)
        answer(withinHead)
        withinHead.flush()
        withinHead.embeddedEventLoop.advanceTime(by: .seconds(3))
        handler.headBegan()
        withinHead.embeddedEventLoop.advanceTime(by: .seconds(2))
        // More bytes of the same request head do not extend the deadline.
        handler.headBegan()
        #expect(life(of: withinHead) == 2)

        let withinBody = try connection()
        withinBody.embeddedEventLoop.advanceTime(by: .seconds(6))
        let head = HTTPRequestHead(version: .http1_1, method: .PUT, uri: "/")
        withinBody.pipeline.fireChannelRead(HTTPServerRequestPart.head(head))
        #expect(life(of: withinBody) == 4)
    }

    @Test func `no timeout is longer than the one for idle connections`() throws {
        var settings = HTTPSettings()
        settings.idleTimeout = .seconds(3)
        for hasBegun in [false, true] {
            let (channel, handler) = (EmbeddedChannel(), IdleConnection(settings))
            try channel.pipeline.syncOperations.addHandler(handler)
            try channel.connect(to: SocketAddress(ipAddress: "127.0.0.1", port: 1)).wait()
            if hasBegun { handler.headBegan() }
            #expect(life(of: channel) == 3)
        }
    }

    @Test func `who waits for an answer, or still reads it, stays`() throws {
        let channel = try connection()
        ask(channel)
        channel.embeddedEventLoop.advanceTime(by: .minutes(5))
        answer(channel)
        channel.embeddedEventLoop.advanceTime(by: .minutes(5))
        #expect(channel.isActive)
        channel.flush()
        channel.embeddedEventLoop.advanceTime(by: .seconds(9))
        #expect(channel.isActive)
        channel.embeddedEventLoop.advanceTime(by: .seconds(11))
        #expect(!channel.isActive)
    }

    @Test func `nobody closes before an answer has left`() throws {
        let channel = try connection()
        ask(channel)
        answer(channel)
        channel.close(promise: nil)
        #expect(channel.isActive)
        channel.flush()
        #expect(!channel.isActive)
    }
}
