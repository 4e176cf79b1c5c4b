import Hummingbird
import HummingbirdCore
import KVListening
import KVRequests
import Logging
import NIOCore
import NIOHTTP1
import NIOHTTPTypesHTTP1

/// Sets up HTTP connections, with TLS if it is configured.
struct ClientChannel: ServerChildChannel {
    typealias Value = HTTP1Channel.Value

    private let server: HTTPServerContext
    private let bound: ConnectionBound
    /// Serves the requests that `PlainRequestHandler` passes on.
    private let http: HTTP1Channel
    private let unexpectedTLS: UnexpectedTLS.Notice

    init(_ server: HTTPServerContext, _ bound: ConnectionBound, _ responder: @escaping HTTP1Channel.Responder) {
        (self.server, self.bound) = (server, bound)
        http = HTTP1Channel(responder: responder)
        unexpectedTLS = UnexpectedTLS.Notice(server.logger, "http.tls")
    }

    func setup(channel: any Channel, logger: Logger) -> EventLoopFuture<Value> {
        channel.eventLoop.makeCompletedFuture {
            try KeepAlive.start(on: channel, after: KeepAlive.usualDelay)
            try channel.pipeline.syncOperations.addHandler(FairInput())
            if let budget = server.settings.replies {
                let output = QueuedOutput(count: { _ = budget.unread.add($0) }, evicts: { budget.needsRoom })
                try channel.pipeline.syncOperations.addHandler(output)
            }
            if let secure = server.settings.secure {
                try secure(channel)
            } else {
                try channel.pipeline.syncOperations.addHandler(UnexpectedTLS(unexpectedTLS))
            }
            try channel.pipeline.syncOperations.addHandlers(handlers(channel, logger))
            try bound.add(channel, server.metrics)
            return try Value(
                wrappingChannelSynchronously: channel,
                configuration: .init(isOutboundHalfClosureEnabled: true)
            )
        }
    }

    /// The channel handlers, in the order in which a request passes them.
    private func handlers(_ channel: any Channel, _ logger: Logger) -> [any ChannelHandler] {
        let settings = server.settings
        let stalledReader = StalledReader(timeout: TimeAmount(settings.writeTimeout))
        let idleConnection = IdleConnection(settings)
        let decoder = RequestDecoder(idleConnection, keyBytesMax: server.service.requestLimits.keyBytesMax)
        return [
            HTTPResponseEncoder(), ByteToMessageHandler(decoder),
            PlainRequestHandler(server, on: channel, decoder, stalledReader, idleConnection),
            stalledReader, ChangeConnection(on: channel.eventLoop), idleConnection, ConnectionPersistence(),
            HostField(),
            HTTP1ToHTTPServerCodec(secure: false),
            ContinueHandler(server.service.requestLimits),
            LingeringClose(patience: TimeAmount(settings.lingerTimeout)),
            ConnectionCounter(server.registry), MalformedRequest(server.metrics, headBytesMax: decoder.headBytesMax),
            HTTPConnectionStateHandler(logger: logger),
        ]
    }

    func handle(value: Value, logger: Logger) async { await http.handle(value: value, logger: logger) }
}
