import Foundation
import Logging
import NIOCore
import NIOPosix
import NIOSSL
import Testing

@testable import KVTLS

private let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }

private struct StreamedLog: LogHandler {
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
        at host: String = "127.0.0.1",
        _ secure: @escaping @Sendable (any Channel) throws -> Void
    ) async throws -> any Channel {
        try await ServerBootstrap(group: group)
            .childChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    try secure(channel)
                    try channel.pipeline.syncOperations.addHandler(Echo())
                }
            }
            .bind(host: host, port: 0).get()
    }

    private func call(
        _ server: any Channel,
        _ secure: @escaping @Sendable (any Channel) throws -> Void
    ) async throws -> String {
        let loop = group.next()
        let promise = loop.makePromise(of: String.self)
        _ = try await ClientBootstrap(group: loop)
            .channelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    try secure(channel)
                    try channel.pipeline.syncOperations.addHandler(Caller(promise))
                }
            }
            .connect(host: server.localAddress?.ipAddress ?? "", port: server.localAddress?.port ?? 0).get()
        return try await promise.futureResult.get()
    }

    /// A client that trusts the CA and uses the given TLS version.
    private func client(
        _ certificates: Certificates,
        _ version: TLSVersion = .tlsv13
    ) throws -> @Sendable (any Channel) throws -> Void {
        var configuration = TLSConfiguration.makeClientConfiguration()
        configuration.trustRoots = .file(certificates.path("ca.pem"))
        configuration.minimumTLSVersion = version
        configuration.maximumTLSVersion = version
        let context = try NIOSSLContext(configuration: configuration)
        return { try $0.pipeline.syncOperations.addHandler(NIOSSLClientHandler(context: context, serverHostname: nil)) }
    }

    @Test func `nodes of one authority believe each other`() async throws {
        let certificates = try await Certificates()
        defer { certificates.remove() }
        let one = try TLSContexts(certificates.files("n1"), logger: logger)
        let two = try TLSContexts(certificates.files("n2"), logger: logger)
        let server = try await listen { try one.secureAcceptedPeer($0) }
        #expect(try await call(server) { try two.secureDialedPeer($0, "127.0.0.1") } == "hello")
        #expect(try await call(server) { try two.secureDialedPeer($0, "localhost") } == "hello")
        try await server.close()
    }

    @Test func `an etcd client needs a certificate of the clients' CA, which must not be the nodes' CA`() async throws {
        let (nodes, clients) = (try await Certificates(["n1"]), try await Certificates(["n2"]))
        defer { for certificates in [nodes, clients] { certificates.remove() } }
        var (files, clientFiles) = (nodes.files("n1"), clients.files("n2"))
        for refused in ["ca.pem", "n1.pem"] {
            files.clientAuthority = nodes.path(refused)
            #expect(throws: TLSError.self) { try TLSContexts(files, logger: logger) }
        }
        (files.clientAuthority, clientFiles.authority) = (clients.path("ca.pem"), nodes.path("ca.pem"))
        let (node, user) = (try TLSContexts(files, logger: logger), try TLSContexts(clientFiles, logger: logger))
        let server = try await listen { try node.secureEtcdClients($0) }
        #expect(try await call(server) { try user.secureDialedPeer($0, "127.0.0.1") } == "hello")
        await #expect(throws: (any Error).self) {
            try await call(server) { try node.secureDialedPeer($0, "127.0.0.1") }
        }
        await #expect(throws: (any Error).self) { try await call(server, client(nodes)) }
        try await server.close()
        #expect(try CertificateSubject(NIOSSLCertificate.fromPEMFile(clients.path("n2.pem"))[0])?.commonName == "n2")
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
            ("certificate was refused", { try node.secureDialedPeer($0, "127.0.0.1") }),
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

    @Test func `a node under another name than was dialled is not believed`() async throws {
        let certificates = try await Certificates()
        defer { certificates.remove() }
        let one = try TLSContexts(certificates.files("n1"), logger: logger)
        // Listen on a loopback address that is not in any certificate.
        let server = try await listen(at: "127.0.0.2") { try one.secureAcceptedPeer($0) }
        #expect(try await call(server) { try one.secureDialedPeer($0, "localhost") } == "hello")
        for name in ["other.example", "127.0.0.2"] {
            await #expect(throws: (any Error).self) {
                _ = try await call(server) { try one.secureDialedPeer($0, name) }
            }
        }
        try await server.close()
    }

    @Test func `a node of another authority is not believed, in either direction`() async throws {
        let certificates = try await Certificates()
        let others = try await Certificates()
        defer {
            certificates.remove()
            others.remove()
        }
        let one = try TLSContexts(certificates.files("n1"), logger: logger)
        let unknownNode = try TLSContexts(others.files("n2"), logger: logger)
        // This peer trusts our CA, but presents a certificate from another.
        var half = others.files("n2")
        half.authority = certificates.path("ca.pem")
        let intruder = try TLSContexts(half, logger: logger)
        let server = try await listen { try one.secureAcceptedPeer($0) }
        for contexts in [unknownNode, intruder] {
            await #expect(throws: (any Error).self) {
                _ = try await call(server) { try contexts.secureDialedPeer($0, "127.0.0.1") }
            }
        }
        try await server.close()
    }

    @Test func `who shows no certificate, or speaks in the clear, is not let in as a peer`() async throws {
        let certificates = try await Certificates()
        defer { certificates.remove() }
        let one = try TLSContexts(certificates.files("n1"), logger: logger)
        let server = try await listen { try one.secureAcceptedPeer($0) }
        let bare = try client(certificates)
        await #expect(throws: (any Error).self) { _ = try await call(server, bare) }
        // A plaintext client gets at most a TLS alert.
        let heard = try? await call(server) { _ in }
        #expect(heard != "hello")
        try await server.close()
    }

    /// Sends plaintext to a TLS client port, and returns everything received until the connection closes.
    private func heard(_ text: String) async throws -> String {
        let certificates = try await Certificates(["n1"])
        defer { certificates.remove() }
        let contexts = try TLSContexts(certificates.files("n1"), logger: logger)
        let server = try await listen { try contexts.secureClients($0) }
        let channel = try await ClientBootstrap(group: group)
            .connect(host: "127.0.0.1", port: server.localAddress?.port ?? 0) { channel in
                channel.eventLoop.makeCompletedFuture {
                    try NIOAsyncChannel<ByteBuffer, ByteBuffer>(wrappingChannelSynchronously: channel)
                }
            }
        let all = try await channel.executeThenClose { inbound, outbound in
            try await outbound.write(ByteBuffer(string: text))
            var all = ByteBuffer()
            for try await var part in inbound { all.writeBuffer(&part) }
            return all
        }
        try await server.close()
        return String(buffer: all)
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

    /// Records the errors that reach the handlers after TLS.
    private final class Errors: ChannelInboundHandler {
        typealias InboundIn = ByteBuffer
        private let found: EventLoopPromise<[String]>
        private var errors: [String] = []

        init(_ found: EventLoopPromise<[String]>) { self.found = found }

        func errorCaught(context: ChannelHandlerContext, error: any Error) { errors.append("\(error)") }

        func channelInactive(context: ChannelHandlerContext) { found.succeed(errors) }
    }

    @Test func `a port check is no failed handshake, and a peer in the clear is named as one`() async throws {
        let certificates = try await Certificates(["n1"])
        defer { certificates.remove() }
        let contexts = try TLSContexts(certificates.files("n1"), logger: logger)
        for (text, errors) in [("", []), ("kvpeer", ["the other side sent plaintext, but this port requires TLS"])] {
            let found = group.next().makePromise(of: [String].self)
            let server = try await listen { channel in
                try contexts.secureAcceptedPeer(channel)
                try channel.pipeline.syncOperations.addHandler(Errors(found))
            }
            let client = try await ClientBootstrap(group: group)
                .connect(host: "127.0.0.1", port: server.localAddress?.port ?? 0).get()
            if !text.isEmpty { try await client.writeAndFlush(ByteBuffer(string: text)) }
            // The server may have closed already.
            try? await client.close()
            #expect(try await found.futureResult.get() == errors)
            try await server.close()
        }
    }

    @Test func `clients are served from TLS 1_2 on`() async throws {
        let certificates = try await Certificates()
        defer { certificates.remove() }
        let one = try TLSContexts(certificates.files("n1"), logger: logger)
        let server = try await listen { try one.secureClients($0) }
        for version in [TLSVersion.tlsv12, .tlsv13] {
            #expect(try await call(server, try client(certificates, version)) == "hello")
        }
        let old = try client(certificates, .tlsv11)
        await #expect(throws: (any Error).self) { _ = try await call(server, old) }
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

    @Test func `renewed files are taken over for new connections, broken ones are not`() async throws {
        let certificates = try await Certificates(["n1"])
        let others = try await Certificates(["n1"])
        defer {
            certificates.remove()
            others.remove()
        }
        let contexts = try TLSContexts(certificates.files("n1"), logger: logger)
        let server = try await listen { try contexts.secureClients($0) }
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
