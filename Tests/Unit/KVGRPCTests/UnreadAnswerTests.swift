import KVRequests
import NIOCore
import NIOEmbedded
import NIOHPACK
import NIOHTTP2
import Testing

@testable import KVGRPC

/// In these tests, flushing the channel simulates the client reading.
@Suite struct UnreadAnswerTests {
    private typealias Frame = HTTP2Frame.FramePayload

    private func call(_ all: ByteBudget, unfinished: ByteBudget? = nil) throws -> EmbeddedChannel {
        let channel = EmbeddedChannel()
        let watch = StreamWatch(
            StreamSweeper(),
            GRPCSettings(),
            unread: all,
            unfinished: unfinished ?? ByteBudget(bytesMax: 10_000),
            messageBytesMax: 1_000
        )
        try channel.pipeline.syncOperations.addHandler(watch)
        return channel
    }

    private func answer(_ channel: EmbeddedChannel, bytes: Int) {
        channel.write(Frame.headers(.init(headers: [":status": "200"])), promise: nil)
        channel.write(Frame.data(.init(data: .byteBuffer(ByteBuffer(repeating: 1, count: bytes)))), promise: nil)
        channel.write(Frame.headers(.init(headers: ["grpc-status": "0"], endStream: true)), promise: nil)
    }

    /// The status that the client sees, and how many bytes came before it.
    private func seen(_ channel: EmbeddedChannel) throws -> (status: String?, bytes: Int) {
        channel.flush()
        var (status, bytes) = (String?.none, 0)
        while let frame = try channel.readOutbound(as: Frame.self) {
            switch frame {
            case .headers(let headers): status = headers.headers.first(name: "grpc-status") ?? status
            case .data(let data): bytes += data.data.readableBytes
            default: Issue.record("\(frame)")
            }
        }
        return (status, bytes)
    }

    @Test func `answers that nobody reads are bounded over all calls, and there is room again once they are read`()
        throws
    {
        let all = ByteBudget(bytesMax: 100)
        let (first, second, third) = (try call(all), try call(all), try call(all))
        answer(first, bytes: 60)
        answer(second, bytes: 60)
        #expect(try seen(second) == ("8", 0))
        #expect(try seen(first) == ("0", 60))
        answer(third, bytes: 100)
        #expect(try seen(third) == ("0", 100))
    }

    @Test func `messages that are not whole are bounded over all calls, and there is room again once they are`() throws
    {
        let unfinished = ByteBudget(bytesMax: 100)
        func begin() throws -> EmbeddedChannel {
            let channel = try call(ByteBudget(bytesMax: 100), unfinished: unfinished)
            try channel.writeInbound(Frame.headers(.init(headers: [":path": "/kv.v1.KV/Put"])))
            // Declare an 80-byte message, but send only 55 bytes of it.
            let part = ByteBuffer(bytes: [0, 0, 0, 0, 80] + [UInt8](repeating: 1, count: 55))
            try channel.writeInbound(Frame.data(.init(data: .byteBuffer(part))))
            return channel
        }
        let (first, second) = (try begin(), try begin())
        #expect(try seen(first) == (nil, 0))
        #expect(try seen(second) == ("8", 0))
        _ = try? second.finish()
        try first.writeInbound(Frame.data(.init(data: .byteBuffer(ByteBuffer(repeating: 1, count: 25)))))
        #expect(try seen(try begin()) == (nil, 0))
    }

    @Test func `a pipeline that ends where it begins has its status at once`() throws {
        let channel = try call(ByteBudget(bytesMax: 100))
        try channel.writeInbound(Frame.headers(.init(headers: [":path": "/kv.v1.KV/Pipeline"], endStream: true)))
        #expect(try seen(channel) == ("0", 0))
        #expect(try channel.readInbound(as: Frame.self) == nil)
    }

    @Test func `a call has one status, whatever its client sends after it`() throws {
        let channel = try call(ByteBudget(bytesMax: 100))
        answer(channel, bytes: 10)
        #expect(try seen(channel) == ("0", 10))
        try channel.writeInbound(Frame.data(.init(data: .byteBuffer(ByteBuffer(bytes: [0, 0x7f, 0, 0, 0])))))
        #expect(try seen(channel) == (nil, 0))
    }

    @Test(arguments: [false, true])
    func `a status is not overtaken by a reset where the client is still sending`(isInputOver: Bool) throws {
        let channel = try call(ByteBudget(bytesMax: 100))
        try channel.connect(to: SocketAddress(ipAddress: "127.0.0.1", port: 1)).wait()
        let headers = Frame.headers(.init(headers: [":path": "/kv.v1.KV/Pipeline"]))
        try channel.writeInbound(headers)
        if isInputOver { try channel.writeInbound(Frame.data(.init(data: .byteBuffer(ByteBuffer()), endStream: true))) }
        answer(channel, bytes: 10)
        channel.close(promise: nil)
        #expect(channel.isActive != isInputOver)
        guard !isInputOver else { return }
        let watch = try channel.pipeline.syncOperations.handler(type: StreamWatch.self)
        watch.look(.now())
        #expect(channel.isActive)
        watch.look(.now() + StreamWatch.refusalGrace)
        #expect(!channel.isActive)
    }
}
