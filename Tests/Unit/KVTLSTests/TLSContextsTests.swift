import Foundation
import KVFakeStream
import KVSockets
import Logging
import NIOCore
import NIOPosix
import NIOSSL
import Testing

@testable import KVTLS

private let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }

struct StreamedLog: LogHandler {
    let lines: AsyncStream<String>.Continuation
    var metadata: Logger.Metadata = [:]
    var logLevel = Logger.Level.notice

    subscript(metadataKey key: String) -> Logger.Metadata.Value? {
        get { metadata[key] }
        set { metadata[key] = newValue }
    }

    func log(event: LogEvent) { lines.yield("\(event.message)") }
}

private final class Echo: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer
    func channelRead(context: ChannelHandlerContext, data: NIOAny) { context.writeAndFlush(data, promise: nil) }
}

/// Echoes once, and closes while the socket is still being flushed.
private final class LastEcho: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer
    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        context.writeAndFlush(data).assumeIsolated().whenComplete { _ in context.close(promise: nil) }
    }
}

private final class StreamEcho: ByteStreamOwner {
    private let stream: any ByteStream

    init(_ stream: any ByteStream) { self.stream = stream }

    func streamReceived(_ bytes: ByteBuffer) { stream.send(bytes) }
    func streamInputEnded() { stream.close() }
    func streamQueueChanged() {}
    func streamClosed() {}
}

/// Sends `hello`, and records the reply or the error.
private final class Caller: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer
    private let promise: EventLoopPromise<String>

    init(_ promise: EventLoopPromise<String>) { self.promise = promise }

    func channelActive(context: ChannelHandlerContext) {
        context.writeAndFlush(wrapOutboundOut(ByteBuffer(string: "hello")), promise: nil)
    }
    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        promise.succeed(String(buffer: unwrapInboundIn(data)))
        context.close(promise: nil)
    }
    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        promise.fail(error)
        context.close(promise: nil)
    }
    func channelInactive(context: ChannelHandlerContext) { promise.fail(ChannelError.eof) }
}

@Suite(.enabled(if: Certificates.canBeMade, "openssl is not installed"), .timeLimit(.minutes(5)))
struct TLSContextsTests {
    private let group = MultiThreadedEventLoopGroup.singleton

    private func listen(
        _ secure: @escaping @Sendable (any Channel) throws -> Void
    ) async throws -> any Channel {
        try await ServerBootstrap(group: group)
            .childChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    try secure(channel)
                    try channel.pipeline.syncOperations.addHandler(Echo())
                }
            }
            .bind(host: "127.0.0.1", port: 0).get()
    }

    /// Echoes on streams, as Redis and peer connections use them.
    private func listenWithStreams(
        _ secure: @escaping @Sendable (any ByteStream) -> any ByteStream
    ) async throws -> any Channel {
        try await listen { channel in
            let stream = secure(try channel.fakeStream())
            stream.open(for: StreamEcho(stream))
        }
    }

    private func listenForClients(_ contexts: TLSContexts, onStreams: Bool) async throws -> any Channel {
        try await onStreams ? listenWithStreams(contexts.secureClient) : listen(contexts.secureClients)
    }

    private func call(
        _ server: any Channel,
        _ secure: @escaping @Sendable (any Channel) throws -> Void
    ) async throws -> String {
        let loop = group.next()
        let promise = loop.makePromise(of: String.self)
        ClientBootstrap(group: loop)
            .connectTimeout(.minutes(5))
            .channelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    try secure(channel)
                    try channel.pipeline.syncOperations.addHandler(Caller(promise))
                }
            }
            .connect(host: server.localAddress?.ipAddress ?? "", port: server.localAddress?.port ?? 0)
            .cascadeFailure(to: promise)
        return try await promise.futureResult.get()
    }

    /// A client that trusts the CA and uses the given TLS version.
    private func client(
        _ certificates: Certificates,
        _ version: TLSVersion = .tlsv13,
        presenting own: TLSFiles? = nil
    ) throws -> @Sendable (any Channel) throws -> Void {
        var configuration = TLSConfiguration.makeClientConfiguration()
        configuration.trustRoots = .file(certificates.path("ca.pem"))
        if let own {
            configuration.certificateChain = try NIOSSLCertificate.fromPEMFile(own.certificate).map { .certificate($0) }
            configuration.privateKey = .privateKey(try NIOSSLPrivateKey(file: own.key, format: .pem))
        }
        configuration.minimumTLSVersion = version
        configuration.maximumTLSVersion = version
        let context = try NIOSSLContext(configuration: configuration)
        return { try $0.pipeline.syncOperations.addHandler(NIOSSLClientHandler(context: context, serverHostname: nil)) }
    }

    @Test func `an etcd client needs a certificate of the clients' CA, which must not be the nodes' CA`() async throws {
        let (nodes, clients) = (try await Certificates(["n1"]), try await Certificates(["n2"]))
        defer { for certificates in [nodes, clients] { certificates.remove() } }
        var files = nodes.files("n1")
        for refused in ["ca.pem", "n1.pem"] {
            files.clientAuthority = nodes.path(refused)
            #expect(throws: TLSError.self) { try TLSContexts(files, logger: logger) }
        }
        files.clientAuthority = clients.path("ca.pem")
        let node = try TLSContexts(files, logger: logger)
        let server = try await listen { try node.secureEtcdClients($0) }
        #expect(try await call(server, client(nodes, presenting: clients.files("n2"))) == "hello")
        await #expect(throws: (any Error).self) { try await call(server, client(nodes, presenting: files)) }
        await #expect(throws: (any Error).self) { try await call(server, client(nodes)) }
        try await server.close()
        #expect(try NIOSSLCertificate.fromPEMFile(clients.path("n2.pem"))[0].onlyCommonName == "n2")
    }

    @Test func `each cause of a client's failed handshake is logged once`() async throws {
        let (nodes, clients) = (try await Certificates(["n1"]), try await Certificates(["--clients", "app"]))
        defer { for certificates in [nodes, clients] { certificates.remove() } }
        #expect(!FileManager.default.fileExists(atPath: clients.path("administrator")))
        var files = nodes.files("n1")
        files.clientAuthority = clients.path("ca.pem")
        let (stream, sink) = AsyncStream<String>.makeStream()
        let log = Logger(label: "test") { _ in StreamedLog(lines: sink) }
        let node = try TLSContexts(files, handshakeTimeout: .hours(1), logger: log)
        let server = try await listen { try node.secureEtcdClients($0) }
        let mistakes: [(String, @Sendable (any Channel) throws -> Void)] = [
            ("sent plaintext", { _ in }), ("sent no certificate", try client(nodes)),
            ("certificate was refused", try client(nodes, presenting: files)),
            ("this node's certificate", try client(clients)),
        ]
        var lines = stream.makeAsyncIterator()
        for (cause, secure) in mistakes {
            for _ in 0..<2 { _ = try? await call(server, secure) }
            let line = await lines.next() ?? ""
            #expect(line.contains(cause))
        }
        try await server.close()
    }

    @Test func `a stream logs why a client's handshake failed`() async throws {
        let (nodes, others) = (try await Certificates(["n1"]), try await Certificates(["n1"]))
        defer { for certificates in [nodes, others] { certificates.remove() } }
        let (stream, sink) = AsyncStream<String>.makeStream()
        let log = Logger(label: "test") { _ in StreamedLog(lines: sink) }
        let node = try TLSContexts(nodes.files("n1"), handshakeTimeout: .hours(1), logger: log)
        let server = try await listenWithStreams(node.secureClient)
        var lines = stream.makeAsyncIterator()
        for (cause, secure) in [
            ("sent plaintext", { _ in }), ("supports TLS 1.2 or 1.3", try client(nodes, .tlsv11)),
            ("refused this node's certificate", try client(others, .tlsv12)),
        ] as [(String, @Sendable (any Channel) throws -> Void)] {
            _ = try? await call(server, secure)
            let line = await lines.next() ?? ""
            #expect(line.contains(cause))
        }
        try await server.close()
    }

    @Test(arguments: [TLSVersion.tlsv12, .tlsv13])
    func `a peer that uses NIOSSL needs a certificate of the CA`(version: TLSVersion) async throws {
        let (nodes, others) = (try await Certificates(), try await Certificates(["n2"]))
        defer { for certificates in [nodes, others] { certificates.remove() } }
        let server = try await listenWithStreams(nodes.contexts("n1").secureAcceptedPeer)
        #expect(try await call(server, client(nodes, version, presenting: nodes.files("n2"))) == "hello")
        for own in [nil, others.files("n2")] {
            await #expect(throws: (any Error).self) { try await call(server, client(nodes, version, presenting: own)) }
        }
        try await server.close()
    }

    /// Sends plaintext to a TLS client port, and returns everything received until the connection closes.
    private func heard(_ text: String) async throws -> String {
        let certificates = try await Certificates(["n1"])
        defer { certificates.remove() }
        let contexts = try TLSContexts(certificates.files("n1"), logger: logger)
        let server = try await listen { try contexts.secureClients($0) }
        let all = try await answer(of: server, to: text) { _ in }
        try await server.close()
        return all
    }

    /// Returns everything that a client receives until the connection closes.
    private func answer(
        of server: any Channel,
        to text: String,
        _ secure: @escaping @Sendable (any Channel) throws -> Void
    ) async throws -> String {
        let channel = try await ClientBootstrap(group: group)
            .connect(host: "127.0.0.1", port: server.localAddress?.port ?? 0) { channel in
                channel.eventLoop.makeCompletedFuture {
                    try secure(channel)
                    return try NIOAsyncChannel<ByteBuffer, ByteBuffer>(wrappingChannelSynchronously: channel)
                }
            }
        return try await channel.executeThenClose { inbound, outbound in
            try await outbound.write(ByteBuffer(string: text))
            var all = ByteBuffer()
            for try await var part in inbound { all.writeBuffer(&part) }
            return String(buffer: all)
        }
    }

    @Test func `who speaks in the clear is told in its own protocol that the port speaks TLS`() async throws {
        let http = try await heard("GET /v1/kv/a HTTP/1.1\r\nHost: x\r\n\r\n")
        #expect(http.hasPrefix("HTTP/1.1 400 Bad Request\r\n") && http.contains("this port speaks TLS"), "\(http)")
        #expect(try await heard("*1\r\n$4\r\nPING\r\n").hasPrefix("-ERR this port speaks TLS"))
        #expect(try await heard("PING\r\n").hasPrefix("-ERR this port speaks TLS"))
        // After an HTTP/2 error, gRPC clients would reconnect without backoff, so the refusal uses HTTP/1.
        let grpc = try await heard("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")
        #expect(grpc.hasPrefix("HTTP/1.1 400 Bad Request\r\n") && grpc.contains("this port speaks TLS"), "\(grpc)")
    }

    @Test(arguments: [false, true]) func `clients are served from TLS 1_2 on`(onStreams: Bool) async throws {
        let certificates = try await Certificates()
        defer { certificates.remove() }
        let one = try TLSContexts(certificates.files("n1"), logger: logger)
        let server = try await listenForClients(one, onStreams: onStreams)
        for version in [TLSVersion.tlsv12, .tlsv13] {
            #expect(try await call(server, try client(certificates, version)) == "hello")
        }
        let old = try client(certificates, .tlsv11)
        await #expect(throws: (any Error).self) { _ = try await call(server, old) }
        try await server.close()
    }

    @Test func `a channel that closes after its answer ends TLS properly`() async throws {
        let certificates = try await Certificates(["n1"])
        defer { certificates.remove() }
        let (node, secure) = (try certificates.contexts("n1"), try client(certificates))
        let server = try await listen { channel in
            try node.secureEtcdClients(channel)
            try channel.pipeline.syncOperations.addHandler(LastEcho())
        }
        // Without `close_notify`, the client's stream throws.
        #expect(try await answer(of: server, to: "hello", secure) == "hello")
        try await server.close()
    }

    @Test func `a handshake that does not come is ended`() async throws {
        let certificates = try await Certificates()
        defer { certificates.remove() }
        let one = try TLSContexts(certificates.files("n1"), handshakeTimeout: .milliseconds(50), logger: logger)
        let server = try await listen { try one.secureClients($0) }
        let silent = try await ClientBootstrap(group: group)
            .connect(host: "127.0.0.1", port: server.localAddress?.port ?? 0).get()
        // The client stays silent, so this returns only if the server closes the connection.
        try await silent.closeFuture.get()
        try await server.close()
    }

    @Test(arguments: [false, true])
    func `renewed files are taken over for new connections, broken ones are not`(onStreams: Bool) async throws {
        let certificates = try await Certificates(["n1"])
        let others = try await Certificates(["n1"])
        defer {
            certificates.remove()
            others.remove()
        }
        let contexts = try TLSContexts(certificates.files("n1"), logger: logger)
        let server = try await listenForClients(contexts, onStreams: onStreams)
        let before = try client(certificates)
        let after = try client(others)
        #expect(!contexts.reload())
        #expect(try await call(server, before) == "hello")

        try Data("nonsense".utf8).write(to: URL(filePath: certificates.path("n1.pem")))
        #expect(!contexts.reload())
        #expect(try await call(server, before) == "hello")

        // Simulate a half-finished renewal: the certificate is new, but the key is still the old one.
        try Data(contentsOf: URL(filePath: others.path("n1.pem"))).write(to: URL(filePath: certificates.path("n1.pem")))
        #expect(!contexts.reload())
        #expect(try await call(server, before) == "hello")

        try Data(contentsOf: URL(filePath: others.path("n1.key"))).write(to: URL(filePath: certificates.path("n1.key")))
        #expect(contexts.fault != nil)
        #expect(contexts.reload())
        #expect(contexts.fault == nil)
        #expect(try await call(server, after) == "hello")
        await #expect(throws: (any Error).self) { _ = try await call(server, before) }
        try await server.close()
    }

    @Test func `another node's certificate is not taken over`() async throws {
        let certificates = try await Certificates()
        defer { certificates.remove() }
        let contexts = try TLSContexts(certificates.files("n1"), node: 1, logger: logger)
        let own = try ["pem", "key"].map { try Data(contentsOf: URL(filePath: certificates.path("n1.\($0)"))) }
        func replace(_ contents: [Data]) throws {
            for (content, end) in zip(contents, ["pem", "key"]) {
                try content.write(to: URL(filePath: certificates.path("n1.\(end)")))
            }
        }
        try replace(["pem", "key"].map { try Data(contentsOf: URL(filePath: certificates.path("n2.\($0)"))) })
        #expect(!contexts.reload())
        #expect(contexts.fault?.contains("is the certificate of node 2, but this is node 1") == true)
        try replace(own)
        #expect(!contexts.reload())
        #expect(contexts.fault == nil)
    }

    @Test func `what cannot be used says which file`() async throws {
        let certificates = try await Certificates(["n1"])
        defer { certificates.remove() }
        for change: (inout TLSFiles) -> Void in [
            { $0.certificate += ".none" }, { $0.key += ".none" }, { $0.authority = "/none" },
            { $0.key = $0.certificate },
            { $0.certificate = $0.key },
        ] {
            var files = certificates.files("n1")
            change(&files)
            #expect(throws: TLSError.self) { _ = try TLSContexts(files, logger: logger) }
        }
    }
}
