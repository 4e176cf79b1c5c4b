import Foundation
import NIOSSL
import Testing

@testable import KVTLS

@Suite struct CertificateFactsTests {
    /// Makes a self-signed certificate with openssl.
    private func certificate(subject: String = "/CN=a", usages: String? = nil) async throws -> NIOSSLCertificate {
        let files = try await Certificates(["n1"])
        defer { files.remove() }
        try await files.run(
            URL(filePath: "/usr/bin/openssl"),
            ["req", "-x509", "-utf8", "-key", files.path("n1.key"), "-subj", subject, "-out", files.path("own.pem")]
                + (usages.map { ["-addext", "extendedKeyUsage=\($0)"] } ?? [])
        )
        return try NIOSSLCertificate.fromPEMFile(files.path("own.pem"))[0]
    }

    @Test(
        .enabled(if: Certificates.canBeMade, "openssl is not installed"),
        arguments: [
            (nil, []), ("serverAuth", ["clientAuth"]), ("critical,clientAuth", ["serverAuth"]),
            ("serverAuth,clientAuth", []), ("anyExtendedKeyUsage", ["serverAuth", "clientAuth"]),
            // The list is longer than 127 bytes, so its length takes two bytes.
            ((1...20).map { "1.3.6.1.4.1.99999.\($0)" }.joined(separator: ","), ["serverAuth", "clientAuth"]),
        ] as [(String?, [String])]
    )
    func `the purposes that a node needs are found, or missed`(usages: String?, missing: [String]) async throws {
        #expect(try await CertificateFacts(certificate(usages: usages)).missingUsages == missing)
    }

    @Test(
        .enabled(if: Certificates.canBeMade, "openssl is not installed"),
        arguments: [("/O=x/CN=zoë", "zoë"), ("/O=x", nil), ("/CN=root/CN=app", nil)] as [(String, String?)]
    )
    func `only a single common name names a client`(subject: String, name: String?) async throws {
        #expect(try await certificate(subject: subject).onlyCommonName == name)
    }

    @Test func `an operator hears what is wrong with which certificate`() {
        let good = CertificateFacts(begins: 100, ends: 200)
        let early = CertificateFacts(begins: 160, ends: 200)
        let serverOnly = CertificateFacts(begins: 100, ends: 200, missingUsages: ["clientAuth"])
        func text(_ name: String, _ own: CertificateFacts, _ other: CertificateFacts? = nil) -> String {
            CertificateFacts.explain(SessionError(code: name), own: own, other: other, at: 150)
        }
        #expect(
            text("CERTIFICATE_VERIFY_FAILED", good, early).contains("the other node's certificate is not valid before")
        )
        #expect(text("CERTIFICATE_VERIFY_FAILED", early).contains("this node's certificate is not valid before"))
        #expect(
            text("CERTIFICATE_VERIFY_FAILED", good, serverOnly).contains(
                "the other node's certificate lacks clientAuth"
            )
        )
        #expect(text("SSLV3_ALERT_BAD_CERTIFICATE", good).contains("compare the clocks"))
        #expect(
            text("CERTIFICATE_VERIFY_FAILED", good, good).contains("compare tls.certificate and tls.ca of both nodes")
        )
        #expect(text("WRONG_VERSION_NUMBER", good).contains("the other node does not use TLS"))
    }

    @Test func `a certificate that is not valid yet is warned of`() {
        let expiry = CertificateExpiry(path: "/x.pem", begins: 784_111_777, ends: 884_111_777)
        #expect(expiry.warning(at: 784_111_776)?.contains("is not valid before Sun, 06 Nov 1994 08:49:37 GMT") == true)
        #expect(expiry.warning(at: 784_111_777) == nil)
    }
}
