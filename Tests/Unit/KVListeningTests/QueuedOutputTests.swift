import KVListening
import NIOCore
import NIOEmbedded
import Testing

struct QueuedOutputTests {
    private final class FullSocket: ChannelOutboundHandler {
        typealias OutboundIn = ByteBuffer
        var writes: [EventLoopPromise<Void>?] = []

        func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
            writes.append(promise)
        }
    }

    @Test func `a client is closed only if it has stopped reading and memory is needed`() throws {
        var (counted, isNeeded) = (0, true)
        let socket = FullSocket()
        let channel = EmbeddedChannel(handlers: [socket, QueuedOutput(count: { counted += $0 }, evicts: { isNeeded })])
        try channel.connect(to: SocketAddress(ipAddress: "127.0.0.1", port: 0)).wait()
        for _ in 0..<6 { channel.writeAndFlush(ByteBuffer(repeating: 0, count: 10_000), promise: nil) }
        for _ in 0..<5 {
            channel.embeddedEventLoop.advanceTime(by: .seconds(1))
            socket.writes.removeFirst()?.succeed()
        }
        isNeeded = false
        channel.embeddedEventLoop.advanceTime(by: .seconds(10))
        #expect(channel.isActive && counted == 10_000)
        isNeeded = true
        channel.embeddedEventLoop.advanceTime(by: .seconds(1))
        socket.writes.removeFirst()?.fail(ChannelError.ioOnClosedChannel)
        #expect(!channel.isActive && counted == 0)
    }
}
