package import NIOCore

private final class Relay: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    let stream: FakeStream

    init(_ channel: any Channel) {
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

extension Channel {
    /// The stream whose other end a test plays through this embedded channel.
    package func fakeStream() throws -> FakeStream {
        if let relay = try? pipeline.syncOperations.handler(type: Relay.self) { return relay.stream }
        let relay = Relay(self)
        try pipeline.syncOperations.addHandler(relay)
        return relay.stream
    }
}
