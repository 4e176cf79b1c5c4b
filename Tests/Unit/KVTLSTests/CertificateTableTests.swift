import Foundation
import KVTrust
import Logging
import NIOCore
import NIOEmbedded
import NIOSSL
import Testing

@testable import KVTLS

private let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }

/// A place at which a node accepts TLS.
enum Door: CaseIterable {
    case resp, http, grpc, etcd, peer

    /// Whether the other side needs a certificate here.
    var verifies: Bool { self == .etcd || self == .peer }
}

/// An accepted connection in memory; use it without suspending.
final class Accepted {
    private let channel = EmbeddedChannel()
    private var end: End?

    init(at door: Door, of node: TLSContexts) throws {
        switch door {
        case .resp: end = try End(on: channel.embeddedEventLoop, node.secureClient)
        case .peer: end = try End(on: channel.embeddedEventLoop, node.secureAcceptedPeer)
        case .http: try node.secureClients(channel)
        case .grpc: try node.secureHTTP2Clients(channel)
        case .etcd: try node.secureEtcdClients(channel)
        }
        try channel.connect(to: SocketAddress(ipAddress: "127.0.0.1", port: 1)).wait()
    }

    deinit {
        end?.stream.close()
        _ = try? channel.finish()
        channel.embeddedEventLoop.advanceTime(by: .hours(2))
    }

    func receive(_ records: ByteBuffer) {
        if let end { end.socket.receive(records) } else if channel.isActive { _ = try? channel.writeInbound(records) }
    }

    func send(_ text: String) {
        if let end { end.send(text) } else { channel.writeAndFlush(ByteBuffer(string: text), promise: nil) }
    }

    func takeRecords() throws -> ByteBuffer {
        var all = ByteBuffer(bytes: end?.takeRecords() ?? [])
        while var next = try channel.readOutbound(as: ByteBuffer.self) { all.writeBuffer(&next) }
        return all
    }

    /// Lets a client of NIOSSL send `hello`, and returns whether that has arrived.
    func hears(_ configuration: TLSConfiguration) throws -> Bool {
        let context = try NIOSSLContext(configuration: configuration)
        let client = EmbeddedChannel(handler: try NIOSSLClientHandler(context: context, serverHostname: nil))
        defer {
            client.pipeline.fireChannelInactive()
            _ = try? client.finish()
        }
        try client.connect(to: SocketAddress(ipAddress: "127.0.0.1", port: 1)).wait()
        client.writeAndFlush(ByteBuffer(string: "hello"), promise: nil)
        while let records = try client.readOutbound(as: ByteBuffer.self) {
            receive(records)
            let answer = try takeRecords()
            if answer.readableBytes > 0, (try? client.writeInbound(answer)) == nil { break }
        }
        return try (end?.text ?? channel.readInbound(as: ByteBuffer.self).map { String(buffer: $0) }) == "hello"
    }
}

/// Tries each kind of certificate at every listener, and between nodes.
@Suite(.enabled(if: Certificates.canBeMade, "openssl is not installed")) struct CertificateTableTests {
    private static let keys =
        ["P-256", "P-384", "P-521"].map { "ec -pkeyopt ec_paramgen_curve:\($0)" } + [
            "ed25519", "rsa:2048",
        ]
    private static let authority = ["basicConstraints=critical,CA:true"]

    /// A node that verifies the other side at `door` with the CAs in the file `trusted`.
    private func node(_ own: TLSFiles, trusting trusted: String, at door: Door) throws -> TLSContexts {
        var files = own
        (files.authority, files.clientAuthority) = door == .etcd ? (nil, trusted) : (trusted, nil)
        return try TLSContexts(files, logger: logger)
    }

    private func client(
        of certificates: Certificates,
        as name: String,
        _ version: TLSVersion
    ) throws -> TLSConfiguration {
        var configuration = TLSConfiguration.outgoing
        configuration.maximumTLSVersion = version
        configuration.curves = [.x25519, .secp256r1, .secp384r1, .secp521r1]
        configuration.trustRoots = .file(certificates.path("ca.pem"))
        let files = certificates.files(name)
        configuration.certificateChain = try NIOSSLCertificate.fromPEMFile(files.certificate).map { .certificate($0) }
        configuration.privateKey = .privateKey(try NIOSSLPrivateKey(file: files.key, format: .pem))
        return configuration
    }

    @Test(arguments: keys) func `each type of key works for nodes, clients and CAs`(key: String) async throws {
        let certificates = try await Certificates(["n1"])
        defer { certificates.remove() }
        try await certificates.issue("middle", subject: "/CN=middle", Self.authority, key: key)
        try await certificates.issue("leaf", key: key, by: "middle")
        for door in Door.allCases {
            let node = try node(certificates.files("leaf"), trusting: certificates.path("ca.pem"), at: door)
            for version in [TLSVersion.tlsv12, .tlsv13] {
                let isHeard = try Accepted(at: door, of: node).hears(client(of: certificates, as: "leaf", version))
                #expect(isHeard, "\(door), \(version)")
            }
        }
        let leaf = try certificates.contexts("leaf")
        #expect(try Wire(from: leaf, to: leaf).settle().texts == ["hello", "hello"])
    }

    @Test func `an intermediate CA admits its own valid certificates, and no others`() async throws {
        let certificates = try await Certificates(["n1"])
        defer { certificates.remove() }
        for name in ["middle", "sibling"] { try await certificates.issue(name, subject: "/CN=\(name)", Self.authority) }
        try await certificates.issue("own", by: "middle")
        try await certificates.issue("expired", days: -1, by: "middle")
        try await certificates.issue("cousin", by: "sibling")
        for name in ["own", "expired", "cousin", "n1"] {
            for door in Door.allCases where door.verifies {
                let node = try node(certificates.files("own"), trusting: certificates.path("middle.pem"), at: door)
                let isHeard = try Accepted(at: door, of: node).hears(client(of: certificates, as: name, .tlsv13))
                #expect(isHeard == (name == "own"), "\(name) at \(door)")
            }
            let dialer = try node(certificates.files("own"), trusting: certificates.path("middle.pem"), at: .peer)
            let texts = try Wire(from: dialer, to: certificates.contexts(name)).settle().texts
            #expect(texts.contains("hello") == (name == "own"), "\(name) is dialed")
        }
    }

    @Test func `a client with a certificate gets no ticket to resume its session`() async throws {
        let certificates = try await Certificates()
        defer { certificates.remove() }
        for door in Door.allCases {
            let node = try node(certificates.files("n1"), trusting: certificates.path("ca.pem"), at: door)
            let accepted = try Accepted(at: door, of: node)
            #expect(try accepted.hears(client(of: certificates, as: "n2", .tlsv13)))
            // Tickets precede the first answer, and a record of TLS 1.3 adds 22 bytes.
            accepted.send("x")
            #expect(try (accepted.takeRecords().readableBytes == 23) == door.verifies, "\(door)")
        }
    }

    @Test(arguments: [false, true])
    func `a cipher without forward secrecy is refused, or causes a warning`(isRequired: Bool) async throws {
        let certificates = try await Certificates(["n1"])
        defer { certificates.remove() }
        try await certificates.issue("rsa", key: "rsa:2048")
        let (stream, sink) = AsyncStream<String>.makeStream()
        let log = Logger(label: "test") { _ in StreamedLog(lines: sink) }
        let node = try TLSContexts(certificates.files("rsa"), requiresForwardSecrecy: isRequired, logger: log)
        var old = try client(of: certificates, as: "n1", .tlsv12)
        for door in Door.allCases { #expect(try Accepted(at: door, of: node).hears(old), "\(door)") }
        old.cipherSuites = "AES128-GCM-SHA256"
        for door in Door.allCases { #expect(try Accepted(at: door, of: node).hears(old) != isRequired, "\(door)") }
        sink.finish()
        let lines = await stream.reduce(into: []) { $0.append($1) }
        let expected = isRequired ? "the client offers no cipher" : "uses a cipher without forward secrecy"
        #expect(!lines.isEmpty && lines.allSatisfy { $0.contains(expected) }, "\(lines)")
    }
}
