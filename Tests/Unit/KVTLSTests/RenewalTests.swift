import Foundation
import Logging
import Testing

@testable import KVTLS

@Suite(.enabled(if: Certificates.canBeMade, "openssl is not installed"))
struct RenewalTests {
    private static let node = "n1=kv1.example.net,192.0.2.1"

    private func load(_ certificates: Certificates) throws -> TLSContexts {
        try TLSContexts(
            certificates.files("n1"),
            node: 1,
            use: CertificateUse(clientHosts: ["192.0.2.1", "::1"], peerHost: "KV1.example.net."),
            logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
        )
    }

    @Test(arguments: [
        (["n1.pem", "n1.hosts"], "n1", "lacks 192.0.2.1", true),
        (["n1.pem"], "n1=kv1.example.net", "lacks 192.0.2.1", false),
        (["n1.pem"], "n1=192.0.2.1", "lacks KV1.example.net", false),
        (["n1.pem", "ca.pem"], node, "was not issued by a CA", true),
    ])
    func `a renewal that others would refuse is refused`(
        removed: [String],
        name: String,
        reason: String,
        isolates: Bool
    ) async throws {
        let certificates = try await Certificates([Self.node])
        defer { certificates.remove() }
        let contexts = try load(certificates)
        #expect(contexts.defects == [])
        let authority = try Data(contentsOf: URL(filePath: certificates.path("ca.pem")))
        for file in removed { try FileManager.default.removeItem(atPath: certificates.path(file)) }
        try await certificates.make([name])
        try authority.write(to: URL(filePath: certificates.path("ca.pem")))
        #expect(!contexts.reload())
        #expect(contexts.fault?.contains(reason) == true)
        #expect(try load(certificates).defects.contains { $0.isolatesNode } == isolates)
    }

    @Test(arguments: [("n1.hosts", "--renew"), ("n1.pem", "n1"), ("n1.hosts", "n1=more.example.net")])
    func `the script keeps the hosts when it renews`(removed: String, argument: String) async throws {
        let certificates = try await Certificates([Self.node])
        defer { certificates.remove() }
        let contexts = try load(certificates)
        try await certificates.make([Self.node])
        #expect(!contexts.reload())
        try FileManager.default.removeItem(atPath: certificates.path(removed))
        try await certificates.make([argument])
        #expect(contexts.reload())
    }

    @Test func `a wildcard stands for one label`() {
        let names = CertificateNames(names: ["*.example.net"])
        #expect(names.covers("a.example.net") && !names.covers("a.b.example.net") && !names.covers("example.net"))
    }

    @Test func `only a node that dials with TLS needs clientAuth`() {
        let (names, facts) = (
            CertificateNames(names: ["a"]), CertificateFacts(begins: 0, ends: 1, missingUsages: ["clientAuth"])
        )
        #expect(CertificateUse(clientHosts: ["a"]).defects(names, facts, path: "").isEmpty)
        #expect(CertificateUse(peerHost: "a").defects(names, facts, path: "").map(\.isolatesNode) == [true])
    }
}
