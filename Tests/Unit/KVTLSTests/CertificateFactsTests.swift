import Foundation
import NIOSSL
import Testing

@testable import KVTLS

@Suite struct CertificateFactsTests {
    /// Encodes an `extendedKeyUsage` extension: its object id, critical flag and purposes.
    private func usages(_ purposes: [[UInt8]], isCritical: Bool = false) -> [UInt8] {
        var list: [UInt8] = []
        for purpose in purposes { list += [0x06, UInt8(purpose.count)] + purpose }
        var bytes: [UInt8] = [1, 2, 3, 0x06, 0x03, 0x55, 0x1d, 0x25]
        if isCritical { bytes += [0x01, 0x01, 0xff] }
        bytes += [0x04, UInt8(list.count + 2), 0x30, UInt8(list.count)]
        return bytes + list
    }
    private let server: [UInt8] = [0x2b, 6, 1, 5, 5, 7, 3, 1]
    private let client: [UInt8] = [0x2b, 6, 1, 5, 5, 7, 3, 2]

    @Test func `the purposes that a node needs are found, or missed`() {
        for isCritical in [false, true] {
            #expect(CertificateFacts.missingUsages(usages([server], isCritical: isCritical)) == ["clientAuth"])
            #expect(CertificateFacts.missingUsages(usages([client], isCritical: isCritical)) == ["serverAuth"])
            #expect(CertificateFacts.missingUsages(usages([server, client], isCritical: isCritical)) == [])
        }
        #expect(CertificateFacts.missingUsages(usages([[0x55, 0x1d, 0x25, 0]])) == [])
        #expect(CertificateFacts.missingUsages([1, 2, 3]) == [])
        // Truncated input must not trap.
        let whole = usages([server, client])
        for count in 0..<whole.count { _ = CertificateFacts.missingUsages(Array(whole.prefix(count))) }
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
