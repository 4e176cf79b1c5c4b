import Hummingbird
import HummingbirdCore
import KVListening
import KVRequests
import Logging
import NIOCore
import NIOHTTP1
import NIOHTTPTypesHTTP1

/// Connections that speak HTTP: with TLS in front where the settings say so.
struct ClientChannel: ServerChildChannel {
    typealias Value = HTTP1Channel.Value

    private let edge: HTTPEdge
    /// Serves what `PlainRequestHandler` passes on.
    private let server: HTTP1Channel
    private let unexpectedTLS: UnexpectedTLS.Notice

    init(_ edge: HTTPEdge, _ responder: @escaping HTTP1Channel.Responder) {
        self.edge = edge
        server = HTTP1Channel(responder: responder)
        unexpectedTLS = UnexpectedTLS.Notice(edge.logger, "http.tls")
    }

    func setup(channel: any Channel, logger: Logger) -> EventLoopFuture<Value> {
        channel.eventLoop.makeCompletedFuture {
            try KeepAlive.start(on: channel, after: KeepAlive.usualDelay)
            if let budget = edge.settings.replies {
                let output = QueuedOutput(count: { _ = budget.unread.add($0) }, evicts: { budget.needsRoom })
                try channel.pipeline.syncOperations.addHandler(output)
            }
            if let secure = edge.settings.secure {
                try secure(channel)
            } else {
                try channel.pipeline.syncOperations.addHandler(UnexpectedTLS(unexpectedTLS))
            }
            try channel.pipeline.syncOperations.addHandlers(handlers(channel.eventLoop, logger))
            return try Value(
                wrappingChannelSynchronously: channel,
                configuration: .init(isOutboundHalfClosureEnabled: true)
            )
        }
    }

    /// What stands between the bytes and the server, in the order in which requests pass it.
    private func handlers(_ eventLoop: any EventLoop, _ logger: Logger) -> [any ChannelHandler] {
        let settings = edge.settings
        let stalledReader = StalledReader(timeout: TimeAmount(settings.writeTimeout))
        let idleConnection = IdleConnection(settings)
        let decoder = RequestDecoder(idleConnection)
        return [
            HTTPResponseEncoder(), ByteToMessageHandler(decoder),
            PlainRequestHandler(edge, on: eventLoop, decoder, stalledReader, idleConnection),
            stalledReader, ChangeConnection(on: eventLoop), idleConnection, ConnectionPersistence(), HostField(),
            HTTP1ToHTTPServerCodec(secure: false),
            ContinueHandler(bytesMax: edge.service.requestLimits.valueBytesMax),
            LingeringClose(patience: TimeAmount(settings.lingerTimeout)),
            ConnectionCounter(edge.registry), MalformedRequest(edge.metrics),
            HTTPConnectionStateHandler(logger: logger),
        ]
    }

    func handle(value: Value, logger: Logger) async { await server.handle(value: value, logger: logger) }
}
