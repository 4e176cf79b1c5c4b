import Glibc
import KVDialing
public import NIOCore
import NIOPosix
import NIOSSL
import Synchronization

/// A pipelined Redis protocol connection to one node.
///
/// Replies are matched to requests by order, so one timeout closes the connection. All unanswered requests then fail
/// with `.unknownOutcome`, even reads, because this type cannot tell reads from writes.
///
/// The connection is thread-safe, and calls from one thread keep their order.
public final class RESPConnection: Sendable {
    /// The limits and security settings of one connection.
    public struct Options: Sendable {
        /// How long a connection may take to come up.
        public var connectTimeout: Duration
        /// How long a request may wait for its reply.
        ///
        /// A request of over 4 MiB adds a second for each 2 MiB. A reply of over 4 MiB only needs to keep arriving.
        public var requestTimeout: Duration
        /// The maximum number of requests in flight; further requests fail immediately with `.tooManyInFlight`.
        public var inFlightMax: Int
        /// The credentials; nil if the node does not require authentication.
        public var credentials: Credentials?
        /// The TLS settings; nil for plaintext.
        public var tls: ClientTLS?
        /// Whether a key may start with the prefix of a database, as the keys of a listing do.
        package var usesStoredKeys = false

        /// Options with these values.
        public init(
            connectTimeout: Duration = .seconds(1),
            requestTimeout: Duration = .seconds(5),
            inFlightMax: Int = 16_384,
            credentials: Credentials? = nil,
            tls: ClientTLS? = nil
        ) {
            self.credentials = credentials
            self.tls = tls
            self.connectTimeout = connectTimeout
            self.requestTimeout = requestTimeout
            self.inFlightMax = inFlightMax
        }
    }

    /// The address that was dialled.
    public let endpoint: Endpoint
    private let channel: any Channel
    private let handler: RESPClientHandler
    /// When the node last responded to a liveness check.
    private let provedAt = Mutex(ContinuousClock.now)

    private init(endpoint: Endpoint, channel: any Channel, handler: RESPClientHandler) {
        self.endpoint = endpoint
        self.channel = channel
        self.handler = handler
    }

    /// Connects and waits for a first reply, because even a frozen machine accepts connections.
    ///
    /// - Throws: `.cannotConnect`.
    public static func connect(
        to endpoint: Endpoint,
        options: Options = Options(),
        on group: (any EventLoopGroup)? = nil
    ) async throws(ClientError) -> RESPConnection {
        do {
            return try await start(to: endpoint, options: options, on: group ?? MultiThreadedEventLoopGroup.singleton)
                .get()
        } catch let error as ClientError {
            throw error
        } catch {
            throw .cannotConnect("\(endpoint): \(reason(error))")
        }
    }

    /// Connects; the future fails with the error of `Dialer`.
    package static func start(
        to endpoint: Endpoint,
        options: Options,
        on group: any EventLoopGroup
    ) -> EventLoopFuture<RESPConnection> {
        let timeout = TimeAmount(options.connectTimeout)
        return Dialer.connect(host: endpoint.host, port: endpoint.port, timeout: timeout, on: group.next()) {
            $0.channelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    if let tls = options.tls {
                        try channel.pipeline.syncOperations.addHandler(tls.handler(for: endpoint.host))
                    }
                    try channel.pipeline.syncOperations.addHandler(
                        RESPClientHandler(options: options, channel: channel)
                    )
                }
            }
        }
        .flatMap { channel in
            channel.pipeline.handler(type: RESPClientHandler.self).map {
                RESPConnection(endpoint: endpoint, channel: channel, handler: $0)
            }
        }
        .flatMap { connection in connection.introduce(options) }
    }

    /// Logs in, or fails with the node's error.
    ///
    /// Even without credentials, this waits for one reply. Otherwise a frozen node or a late TLS failure would leave
    /// the outcome of the first request unknown.
    private func introduce(_ options: Options) -> EventLoopFuture<RESPConnection> {
        let promise = channel.eventLoop.makePromise(of: RESPConnection.self)
        promise.completeWithTask {
            let reply: RESPValue
            do throws(ClientError) {
                let greeting = [Array((options.usesStoredKeys ? "KV.STOREDKEYS" : "PING").utf8)]
                reply = try await self.send(options.credentials?.respWords ?? greeting)
                // If the node refuses this command, its error for such a key names the cause.
                if options.credentials != nil, options.usesStoredKeys { _ = try await self.send(greeting) }
            } catch {
                self.close()
                // Only the handshake was sent, so this is a connection failure.
                guard case .unknownOutcome(let text) = error else { throw error }
                throw ClientError.cannotConnect("\(self.endpoint): \(text)")
            }
            // Without credentials, ignore an error here: a secured node will refuse each later request.
            guard options.credentials != nil, case .error(let code, let message) = reply else { return self }
            self.close()
            guard ReplyCode(code, message) == .final else {
                throw ClientError.cannotConnect("\(self.endpoint): \(code) \(message)")
            }
            throw ClientError.rejected(code: code, message: message)
        }
        return promise.futureResult
    }

    /// Pings the node, unless it was checked very recently.
    ///
    /// Call this before a request that cannot be retried, so that the request is not sent to a hung node.
    ///
    /// - Throws: `.cannotConnect` if the node does not respond.
    func prove() async throws(ClientError) {
        guard ContinuousClock.now - provedAt.withLock({ $0 }) > EndpointHealth.proofLifetime else { return }
        do throws(ClientError) {
            _ = try await send([Array("PING".utf8)])
        } catch {
            guard case .unknownOutcome(let text) = error else { throw error }
            throw .cannotConnect("\(endpoint): \(text)")
        }
        provedAt.withLock { $0 = .now }
    }

    /// Whether the connection is open.
    public var isActive: Bool { channel.isActive }

    var wasLostInTransfer: Bool { handler.wasLostInTransfer.load(ordering: .relaxed) }

    /// Completes once the connection is gone.
    public var closeFuture: EventLoopFuture<Void> { channel.closeFuture }

    /// Sends one request and returns its reply, which may be an error reply.
    ///
    /// - Throws: `.tooManyInFlight` or `.closed` if nothing was sent; `.unknownOutcome` if the request may have been
    ///   sent.
    public func send(_ words: [[UInt8]]) async throws(ClientError) -> RESPValue {
        try await send(request: RESPCommands(words))
    }

    /// Sends one encoded request, which may be a transaction, and waits for its reply.
    func send(request commands: RESPCommands) async throws(ClientError) -> RESPValue {
        let result: Result<RESPValue, ClientError> = await withCheckedContinuation { continuation in
            handler.submit(commands, to: .one(continuation))
        }
        return try result.get()
    }

    /// Sends requests in one write, numbered from `first`, and reports each reply or failure to `sink`.
    ///
    /// Unlike `send`, this needs no task or allocation per request.
    public func submit(_ commands: RESPCommands, numberedFrom first: UInt64, to sink: any RESPReplySink) {
        guard commands.count > 0 else { return }
        handler.submit(commands, to: .bulk(sink, next: first))
    }

    /// Closes the connection; requests in flight fail with `.unknownOutcome`.
    public func close() {
        channel.close(promise: nil)
    }

    /// A readable message for a NIO error, without its type names.
    package static func reason(_ error: any Error) -> String {
        switch error {
        case let error as NIOConnectionError:
            if let first = error.connectionErrors.first { return reason(first.error) }
            return NameError.unknownName.description
        case let error as IOError: return String(cString: strerror(error.errnoCode))
        case let error as ChannelError:
            if case .connectTimeout(let time) = error {
                return "no connection within \(time.nanoseconds / 1_000_000) ms"
            }
            return "\(error)"
        case let error as NIOSSLError:
            let text = "\(error)"
            if text.contains("CERTIFICATE_VERIFY_FAILED") {
                return
                    "the node's certificate is from an untrusted CA (kvctl: --ca FILE), is for another host name, or is not valid now (compare the clocks)"
            }
            if text.contains("WRONG_VERSION_NUMBER") {
                return "this port does not use TLS; connect without TLS (kvctl: omit --ca and --tls)"
            }
            return "the TLS handshake failed: \(text)"
        default: return "\(error)"
        }
    }
}
