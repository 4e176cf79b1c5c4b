import Foundation
import Logging
import NIOCore
import NIOEmbedded
import NIOSSL
import Testing

@testable import KVTLS

extension Certificates {
    func contexts(_ node: String, trusting others: Certificates? = nil) throws -> TLSContexts {
        var files = files(node)
        files.authority = (others ?? self).path("ca.pem")
        return try TLSContexts(files, logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() })
    }

    /// Issues `name.pem` with extensions in the syntax of openssl, and appends the issuer unless that is the CA.
    func issue(
        _ name: String,
        subject: String = "/CN=node",
        _ extensions: [String] = ["subjectAltName=IP:127.0.0.1"],
        key: String = "ec -pkeyopt ec_paramgen_curve:P-256",
        days: Int = 1,
        by issuer: String = "ca"
    ) async throws {
        try Data(extensions.joined(separator: "\n").utf8).write(to: URL(filePath: path("extensions")))
        let script = """
            cd \(folder.lastPathComponent) && exec 2>/dev/null
            openssl req -new -newkey \(key) -nodes -subj '\(subject)' -keyout \(name).key -out request
            openssl x509 -req -in request -CA \(issuer).pem -CAkey \(issuer).key -days \(days) -extfile extensions \
            -out \(name).pem
            [ \(issuer) = ca ] || cat \(issuer).pem >> \(name).pem
            """
        try await run(URL(filePath: "/bin/sh"), ["-ec", script])
    }
}

@Suite(.enabled(if: Certificates.canBeMade, "openssl is not installed")) struct PeerTrustTests {
    private static let address = "subjectAltName=IP:127.0.0.1"

    @Test func `nodes of one CA accept each other, and learn each other's ids`() async throws {
        let certificates = try await Certificates()
        defer { certificates.remove() }
        let (one, two) = (try certificates.contexts("n1"), try certificates.contexts("n2"))
        let wire = try Wire(from: two, to: one).settle()
        #expect(wire.texts == ["hello", "hello"])
        #expect(one.certifiedNodes(wire.acceptor.stream) == [2] && two.certifiedNodes(wire.dialer.stream) == [1])
    }

    @Test func `a node of another CA is refused in both directions`() async throws {
        let (certificates, others) = (try await Certificates(["n1"]), try await Certificates(["n2"]))
        defer { for made in [certificates, others] { made.remove() } }
        let (one, stranger) = (try certificates.contexts("n1"), try others.contexts("n2", trusting: certificates))
        let (inward, outward) = (try Wire(from: stranger, to: one).settle(), try Wire(from: one, to: stranger).settle())
        #expect(inward.texts + outward.texts == ["", "", "", ""])
        for end in [inward.acceptor, inward.dialer, outward.acceptor, outward.dialer] {
            #expect(end.isClosed && end.failure?.contains("compare tls.certificate and tls.ca of both nodes") == true)
        }
    }

    @Test func `without a CA, no node is accepted`() async throws {
        let certificates = try await Certificates(["n1"])
        defer { certificates.remove() }
        let files = TLSFiles(certificate: certificates.path("n1.pem"), key: certificates.path("n1.key"))
        let (bare, one) = (try TLSContexts(files, logger: Logger(label: "test")), try certificates.contexts("n1"))
        #expect(
            try Wire(from: one, to: bare).settle().texts + Wire(from: bare, to: one).settle().texts == ["", "", "", ""]
        )
    }

    @Test func `an expired certificate is refused, and named as the cause`() async throws {
        let certificates = try await Certificates(["n1"])
        defer { certificates.remove() }
        try await certificates.issue("old", days: -1)
        let (one, old) = (try certificates.contexts("n1"), try certificates.contexts("old"))
        let (inward, outward) = (try Wire(from: old, to: one).settle(), try Wire(from: one, to: old).settle())
        #expect(inward.texts + outward.texts == ["", "", "", ""])
        for end in [inward.acceptor, outward.dialer] {
            #expect(end.failure == "TLS: the other node's certificate has expired: renew it")
        }
    }

    @Test(arguments: [
        ("extendedKeyUsage=serverAuth", false, true), ("extendedKeyUsage=clientAuth", true, false),
        ("keyUsage=digitalSignature", true, true),
    ])
    func `a certificate serves only for its usages`(usage: String, mayDial: Bool, mayAccept: Bool) async throws {
        let certificates = try await Certificates(["n1"])
        defer { certificates.remove() }
        try await certificates.issue("other", [Self.address, usage])
        let (one, other) = (try certificates.contexts("n1"), try certificates.contexts("other"))
        #expect(try Wire(from: other, to: one).settle().texts.contains("hello") == mayDial)
        #expect(try Wire(from: one, to: other).settle().texts.contains("hello") == mayAccept)
    }

    @Test(arguments: [true, false])
    func `a chain counts only if its issuer is a CA`(isAuthority: Bool) async throws {
        let certificates = try await Certificates(["n1"])
        defer { certificates.remove() }
        try await certificates.issue("middle", subject: "/CN=middle", ["basicConstraints=CA:\(isAuthority)"])
        try await certificates.issue("leaf", key: "rsa:2048", by: "middle")
        let (one, leaf) = (try certificates.contexts("n1"), try certificates.contexts("leaf"))
        #expect(try Wire(from: leaf, to: one).settle().texts.contains("hello") == isAuthority)
        #expect(try Wire(from: one, to: leaf).settle().texts.contains("hello") == isAuthority)
    }

    /// Whether NIOSSL, which older nodes use, accepts the node that it has dialed.
    private func olderNodeAccepts(
        _ node: TLSContexts,
        _ host: String,
        _ address: String,
        _ authority: String
    ) throws -> Bool {
        var configuration = TLSConfiguration.makeClientConfiguration()
        configuration.trustRoots = .file(authority)
        let context = try NIOSSLContext(configuration: configuration)
        let channel = EmbeddedChannel(
            handler: try NIOSSLClientHandler(context: context, serverHostname: DialedHost(host).name)
        )
        let server = try End(on: channel.embeddedEventLoop, node.secureClient)
        defer {
            server.stream.close()
            channel.pipeline.fireChannelInactive()
            _ = try? channel.finish()
        }
        try channel.connect(to: SocketAddress(ipAddress: address, port: 1)).wait()
        channel.writeAndFlush(ByteBuffer(string: "hello"), promise: nil)
        while let records = try channel.readOutbound(as: ByteBuffer.self) {
            server.socket.receive(records)
            guard !server.records.isEmpty else { continue }
            guard (try? channel.writeInbound(ByteBuffer(bytes: server.takeRecords()))) != nil else { break }
        }
        return server.text == "hello"
    }

    /// Each host is reached at 192.0.2.1, unless it is an address itself.
    @Test(
        arguments: [
            (
                "/CN=b.net", "DNS:A.net,DNS:c.net.", ["a.net", "A.NET.", "c.net"],
                ["b.net", "x.a.net", "a.ne", "192.0.2.1"]
            ),
            (
                "/CN=x", "DNS:*.a.net", ["x.a.net"],
                ["a.net", ".a.net", "x.y.a.net", "xn--x.a.net", "x_y.a.net", "*.a.net"]
            ),
            ("/CN=x", "DNS:kv*v.net", ["kv1v.net", "kv12v.net"], ["kvv.net", "kv1.net", "k1v.net", "kv1v.org"]),
            ("/CN=x", "DNS:a.*.net,DNS:**.org,DNS:xn--*.com", [], ["a.b.net", "ab.org", "xn--a.com"]),
            ("/CN=x", "IP:192.0.2.1,IP:::1", ["192.0.2.1", "::1", "any.net"], ["192.0.2.2", "::2", "a_b.net"]),
            ("/CN=x", "DNS:192.0.2.1", [], ["192.0.2.1"]),
            ("/CN=a.net", "email:x@a.net", [], ["a.net"]),
            ("/CN=a.net/CN=*.b.net", "", ["x.b.net"], ["a.net", "b.net"]),
            ("/CN=192.0.2.1", "", [], ["192.0.2.1"]),
            ("/O=a.net", "", [], ["a.net"]),
        ] as [(String, String, [String], [String])]
    )
    func `hosts are checked as older nodes check them`(
        subject: String,
        names: String,
        accepted: [String],
        refused: [String]
    ) async throws {
        let certificates = try await Certificates(["n1"])
        defer { certificates.remove() }
        let extensions = [names.isEmpty ? "basicConstraints=CA:false" : "subjectAltName=\(names)"]
        try await certificates.issue("other", subject: subject, extensions)
        let (one, other) = (try certificates.contexts("n1"), try certificates.contexts("other"))
        for host in accepted + refused {
            let (address, isAccepted) = (DialedHost(host).name == nil ? host : "192.0.2.1", accepted.contains(host))
            let wire = try Wire(from: one, to: other, host: host, address: address).settle()
            #expect(wire.texts == (isAccepted ? ["hello", "hello"] : ["", ""]), "\(host)")
            let cause = host.contains { "_*".contains($0) } ? "no certificate can cover" : "certificate lacks"
            #expect(isAccepted || wire.dialer.failure?.contains("\(cause) \(host)") == true, "\(host)")
            #expect(try olderNodeAccepts(other, host, address, certificates.path("ca.pem")) == isAccepted, "\(host)")
        }
    }
}
