import Foundation
import KVTrust
import NIOSSL
import Testing

@testable import KVTLS

extension Certificates {
    /// Writes `name.pem`, a copy of `original.pem` with the same subject and key that lasts for another time.
    fileprivate func copy(_ original: String, as name: String, days: Int) async throws {
        let signer = original == "ca" ? "-key ca.key" : "-CA ca.pem -CAkey ca.key"
        let script = """
            cd \(folder.lastPathComponent) && exec 2>/dev/null
            echo basicConstraints=CA:TRUE > extensions
            openssl x509 -in \(original).pem -x509toreq -key \(original).key -out request
            openssl x509 -req -in request \(signer) -extfile extensions -days \(days) -out \(name).pem
            """
        try await run(URL(filePath: "/bin/sh"), ["-ec", script])
    }

    fileprivate func join(_ names: [String], as name: String) throws {
        let texts = try names.map { try Data(contentsOf: URL(filePath: path("\($0).pem"))) }
        try Data(texts.joined()).write(to: URL(filePath: path("\(name).pem")))
    }
}

@Suite(.enabled(if: Certificates.canBeMade, "openssl is not installed")) struct RenewedAuthorityTests {
    @Test(arguments: [["old", "ca"], ["ca", "old"], ["old"]])
    func `an expired copy of the CA does not hide the valid one`(_ names: [String]) async throws {
        let certificates = try await Certificates(["n1"])
        defer { certificates.remove() }
        try await certificates.copy("ca", as: "old", days: -1)
        try certificates.join(names, as: "ca")
        let (node, isValid) = (try certificates.contexts("n1"), names.count == 2)
        #expect(try (Wire(from: node, to: node).settle().texts == ["hello", "hello"]) == isValid)
        #expect((node.expiry.warning(at: Int64(time(nil))) == nil) == isValid)
        var client = TLSConfiguration.outgoing
        client.certificateVerification = .noHostnameVerification
        client.trust(try NIOSSLCertificate.fromPEMFile(certificates.path("ca.pem")))
        #expect(try Accepted(at: .http, of: node).hears(client) == isValid)
    }

    @Test func `an expired copy of an intermediate CA does not hide the valid one`() async throws {
        let certificates = try await Certificates(["n1"])
        defer { certificates.remove() }
        try await certificates.issue("middle", subject: "/CN=middle", ["basicConstraints=CA:TRUE"], days: 30)
        try await certificates.issue("leaf", days: 30, by: "middle")
        try await certificates.copy("middle", as: "old", days: -1)
        let leaf = try String(contentsOfFile: certificates.path("leaf.pem"), encoding: .utf8)
        let middle = try String(contentsOfFile: certificates.path("middle.pem"), encoding: .utf8)
        try leaf.replacing(middle, with: "").write(
            toFile: certificates.path("leaf.pem"),
            atomically: false,
            encoding: .utf8
        )
        try certificates.join(["leaf", "old", "middle"], as: "leaf")
        let node = try certificates.contexts("leaf")
        #expect(try Wire(from: node, to: node).settle().texts == ["hello", "hello"])
        #expect(node.expiry.warning(at: Int64(time(nil))) == nil)
    }

    @Test func `a client prefers the copy that lasts longest`() async throws {
        let certificates = try await Certificates(["n1"])
        defer { certificates.remove() }
        try await certificates.copy("ca", as: "ending", days: 1)
        let both = try ["ending.pem", "ca.pem"].flatMap { try NIOSSLCertificate.fromPEMFile(certificates.path($0)) }
        var client = TLSConfiguration.outgoing
        client.trust(both)
        #expect(client.trustRoots == .certificates(both.reversed()))
    }
}
