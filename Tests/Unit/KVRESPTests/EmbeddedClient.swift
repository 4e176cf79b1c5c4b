import KVFakeStream
import NIOCore
import NIOEmbedded
import Testing

@testable import KVRESP

/// Lets a test play a client through an `EmbeddedChannel`.
private final class EmbeddedClient: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    let stream: FakeStream

    init(_ channel: EmbeddedChannel) {
        stream = FakeStream(on: channel.eventLoop)
        (stream.localAddress, stream.remoteAddress) = (channel.localAddress, channel.remoteAddress)
    }

    func handlerAdded(context: ChannelHandlerContext) {
        stream.onSend = { context.writeAndFlush(NIOAny($0), promise: nil) }
        stream.onClose = { context.close(promise: nil) }
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) { stream.receive(Self.unwrapInboundIn(data)) }

    func channelWritabilityChanged(context: ChannelHandlerContext) { stream.isWritable = context.channel.isWritable }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) { stream.endInput() }

    func channelInactive(context: ChannelHandlerContext) { stream.close() }
}

extension RESPServer {
    func adopt(_ channel: EmbeddedChannel) throws {
        let client = EmbeddedClient(channel)
        try channel.pipeline.syncOperations.addHandler(client)
        adopt(client.stream)
    }
}

extension EmbeddedChannel {
    func connection() throws -> RESPConnection {
        try #require(try pipeline.syncOperations.handler(type: EmbeddedClient.self).stream.owner as? RESPConnection)
    }
}
