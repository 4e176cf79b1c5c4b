import NIOCore
import NIOEmbedded
import NIOHTTP1
import Testing

@testable import KVHTTP

/// All tests use a stall timeout of ten seconds.
@Suite struct StalledReaderTests {
    /// The bytes that the socket has not yet taken.
    private final class Waiting {
        var bytes = 0
    }

    private let waiting = Waiting()

    private func connection() throws -> EmbeddedChannel {
        let channel = EmbeddedChannel(handler: StalledReader(timeout: .seconds(10)) { [waiting] _ in waiting.bytes })
        try channel.connect(to: SocketAddress(ipAddress: "127.0.0.1", port: 1)).wait()
        return channel
    }

    private func write(_ count: Int, _ channel: EmbeddedChannel) {
        channel.write(HTTPServerResponsePart.body(.byteBuffer(ByteBuffer(repeating: 0, count: count))), promise: nil)
        waiting.bytes += count
    }

    @Test func `a client that does not read its answer is let go`() throws {
        let channel = try connection()
        channel.write(HTTPServerResponsePart.head(HTTPResponseHead(version: .http1_1, status: .ok)), promise: nil)
        waiting.bytes = 100
        write(10, channel)
        channel.embeddedEventLoop.advanceTime(by: .seconds(9))
        #expect(channel.isActive)
        // Queuing more bytes does not extend the deadline.
        write(1_000, channel)
        channel.embeddedEventLoop.advanceTime(by: .seconds(4))
        #expect(!channel.isActive)
    }

    @Test func `a client that takes long for one part is let go only when it reads no more`() throws {
        let channel = try connection()
        write(1_000, channel)
        for _ in 0..<5 {
            waiting.bytes -= 100
            channel.embeddedEventLoop.advanceTime(by: .seconds(10))
            #expect(channel.isActive)
        }
        channel.embeddedEventLoop.advanceTime(by: .seconds(3))
        #expect(!channel.isActive)
    }

    @Test func `a client that reads while more is written stays, whatever waits`() throws {
        let channel = try connection()
        write(5_000, channel)
        for _ in 0..<20 {
            channel.embeddedEventLoop.advanceTime(by: .seconds(9))
            waiting.bytes -= 100
            write(200, channel)
        }
        #expect(channel.isActive)
    }

    @Test func `a client that has read all may be silent for as long as it likes`() throws {
        let channel = try connection()
        write(100, channel)
        channel.embeddedEventLoop.advanceTime(by: .seconds(9))
        waiting.bytes = 0
        channel.embeddedEventLoop.advanceTime(by: .hours(1))
        #expect(channel.isActive)
        // The next response gets a fresh deadline.
        write(100, channel)
        channel.embeddedEventLoop.advanceTime(by: .seconds(9))
        #expect(channel.isActive)
        _ = try? channel.finish()
    }
}
