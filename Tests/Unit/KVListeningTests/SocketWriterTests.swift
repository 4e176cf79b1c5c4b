import Glibc
import KVListening
import NIOCore
import NIOEmbedded
import NIOPosix
import Testing

struct SocketWriterTests {
    /// A channel with its writer, and the other end of its socket.
    private struct Pair {
        let channel: any Channel
        let writer: NIOLoopBound<SocketWriter>
        let otherEnd: CInt

        init() async throws {
            var ends: [CInt] = [0, 0]
            try #require(socketpair(AF_UNIX, CInt(SOCK_STREAM.rawValue), 0, &ends) == 0)
            let bootstrap = ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            let channel = try await bootstrap.withConnectedSocket(ends[0]).get()
            self.channel = channel
            otherEnd = ends[1]
            writer = try await channel.eventLoop.submit {
                NIOLoopBound(try #require(SocketWriter(channel)), eventLoop: channel.eventLoop)
            }.get()
        }

        func onLoop<R: Sendable>(_ body: @escaping @Sendable (SocketWriter) -> R) async throws -> R {
            try await channel.eventLoop.submit { body(writer.value) }.get()
        }

        /// Waits for `count` bytes, or for the end of the stream.
        func receive(_ count: Int) -> [UInt8] {
            [UInt8](unsafeUninitializedCapacity: count) { bytes, received in
                received = max(0, recv(otherEnd, bytes.baseAddress, count, CInt(MSG_WAITALL)))
            }
        }

        func close() {
            channel.close(promise: nil)
            Glibc.close(otherEnd)
        }
    }

    @Test func `a write that the socket takes whole does not reach the channel`() async throws {
        let pair = try await Pair()
        defer { pair.close() }
        #expect(try await pair.onLoop { $0.write(ByteBuffer(string: "one")) == nil })
        #expect(pair.receive(3) == Array("one".utf8))
    }

    @Test func `a write does not overtake queued bytes, although the socket has room again`() async throws {
        let pair = try await Pair()
        defer { pair.close() }
        let long = (0..<(4 << 20)).map { UInt8(truncatingIfNeeded: $0 % 251) }
        // The channel cannot send anything while this job runs.
        let (start, queued) = try await pair.onLoop { writer in
            writer.write(ByteBuffer(bytes: long))
            var start = [UInt8](repeating: 0, count: long.count)
            start.removeLast(start.count - max(0, recv(pair.otherEnd, &start, long.count, CInt(MSG_DONTWAIT))))
            return (start, writer.write(ByteBuffer(string: "tail")))
        }
        try #require((1..<long.count).contains(start.count))
        let isInOrder = start + pair.receive(long.count + 4 - start.count) == long + Array("tail".utf8)
        #expect(isInOrder)
        try await #require(queued).get()
        #expect(try await pair.onLoop { $0.write(ByteBuffer(string: "direct again")) == nil })
    }

    @Test func `a write to a closed channel fails, and reaches no socket`() async throws {
        let closed = try await Pair()
        try await closed.channel.close()
        // The new socket pair will probably reuse the closed socket's descriptor number.
        let next = try await Pair()
        defer { for pair in [closed, next] { pair.close() } }
        let written = try #require(try await closed.onLoop { $0.write(ByteBuffer(string: "late")) })
        await #expect(throws: ChannelError.ioOnClosedChannel) { try await written.get() }
        _ = try await next.onLoop { $0.write(ByteBuffer(string: "mine")) }
        #expect(next.receive(4) == Array("mine".utf8))
    }

    @Test func `the channel reports a broken socket`() async throws {
        let pair = try await Pair()
        defer { pair.close() }
        shutdown(pair.otherEnd, CInt(SHUT_RD))
        let written = try #require(try await pair.onLoop { $0.write(ByteBuffer(string: "unread")) })
        await #expect(throws: IOError.self) { try await written.get() }
    }

    @Test func `a channel without a socket has no writer`() { #expect(SocketWriter(EmbeddedChannel()) == nil) }
}
